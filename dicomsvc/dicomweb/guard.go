package dicomweb

import (
	"mime"
	"net/http"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
)

// Guard returns a handler that passes on the requests of callers who may act, authenticated like those of the DICOMweb resources. What changes
// something has to be JSON, which no page of another origin can make a browser send unasked.
func (s *Server) Guard(act access.Action, next func(http.ResponseWriter, *http.Request, dicomsvc.Principal)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		v, audited := beginVisit(r)
		v.Operation, v.who.Door = "/admin", access.DoorAPI
		who, bad := s.authenticate(r)
		if bad == nil {
			v.who, v.action = who, act
			if err := s.archive.Authorize(audited.Context(), who, act); err != nil {
				bad = failure(err)
			}
		}
		if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); bad == nil && r.Method != http.MethodGet && media != "application/json" {
			bad = newProblem(http.StatusUnsupportedMediaType, "the body is not JSON", "send Content-Type: application/json")
		}
		if bad != nil {
			s.endVisit(audited.Context(), v, bad)
			bad.write(w, r, "the resource")
			return
		}
		next(w, r, who)
	})
}
