package admin

import (
	"maps"
	"net/http"
	"slices"

	"osteon/raft/catalog"
)

// dispatch serves one route. It authorizes the caller before any of the body is read.
func (s *Server) dispatch(route Route, caller func(*http.Request) catalog.Principal) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		permit, err := s.guard.Begin(caller(r), route.Action)
		if route.Action == Anyone || route.Action == SignedIn && permit.Who.Kind != catalog.PrincipalAnonymous {
			err = nil
		}
		if err != nil { // only a denial is recorded here: the services record their own calls
			permit.End(r.Context(), err)
			writeAdminError(w, r, err)
			return
		}
		c := call{ctx: r.Context(), by: permit.Who, path: r.PathValue, query: r.URL.Query(), body: r.Body, request: r, header: w.Header()}
		maps.DeleteFunc(c.query, func(name string, _ []string) bool { return !slices.Contains(route.Query, name) })
		out := &response{ResponseWriter: w}
		switch err := route.serve(out, c); {
		case err == nil:
		case out.started:
			panic(http.ErrAbortHandler) // a part must not pass for the whole
		default:
			writeAdminError(w, r, err)
		}
	}
}
