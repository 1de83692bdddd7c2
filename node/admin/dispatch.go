package admin

import (
	"errors"
	"maps"
	"net/http"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// dispatch serves one route. It authorizes the caller before any of the body is read.
func (s *Server) dispatch(route Route, caller func(*http.Request) catalog.Principal) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r, badReason := withReason(r)
		v, r := beginVisit(route, r)
		permit, err := s.guard.Begin(caller(r), route.Action)
		if route.Action == Anyone || route.Action == SignedIn && permit.Who.Kind != catalog.PrincipalAnonymous {
			err = nil
		}
		if err != nil {
			permit.Patient = v.patient
			permit.End(r.Context(), err)
			if errors.Is(err, status.ErrResources) { // the audit log cannot be written
				err = withStatus(http.StatusServiceUnavailable, err)
			}
			writeAdminError(w, r, err)
			return
		}
		c := call{ctx: r.Context(), by: permit.Who, path: r.PathValue, query: r.URL.Query(), body: r.Body, request: r, header: w.Header(), visit: v, verdict: new(verdict.Verdict)}
		maps.DeleteFunc(c.query, func(name string, _ []string) bool { return !slices.Contains(route.Query, name) })
		if route.Guarded() {
			*c.verdict = s.standing()
		}
		out := &response{ResponseWriter: w, verdict: c.verdict}
		if err = badReason; err == nil {
			err = route.serve(out, c)
		}
		v.end(c, s.guard, err)
		switch {
		case err == nil:
		case out.started:
			panic(http.ErrAbortHandler) // a part must not pass for the whole
		case route.Answer.Format == FormatRedirect && isNavigation(r):
			returnToSignIn(w, r, err)
		default:
			if part, isPart := errors.AsType[verdict.Verdict](err); isPart {
				c.verdict.Add(part)
				err = withStatus(http.StatusServiceUnavailable, err)
			}
			out.warn()
			writeAdminError(w, r, err)
		}
	}
}
