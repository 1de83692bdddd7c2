package node

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicomweb"
	"osteon/erasure/place"
)

// An adminServer serves the admin API of one node. It is safe for concurrent use.
type adminServer struct {
	guard  *dicomsvc.Archive
	routes []Route
}

// SocketCaller returns the principal of whoever opens the admin socket of a node.
func SocketCaller(node place.NodeID) dicomsvc.Principal {
	return dicomsvc.Principal{Kind: dicomsvc.PrincipalPerson, Name: "admin socket", Node: node}
}

// Routes returns the table of routes.
func (s *adminServer) Routes() []Route { return slices.Clone(s.routes) }

// Mount adds every route to mux. caller names the principal who sent a request.
func (s *adminServer) Mount(mux *http.ServeMux, caller func(*http.Request) dicomsvc.Principal) {
	for _, route := range s.routes {
		mux.Handle(route.Method+" "+route.Path, s.dispatch(route, caller))
	}
}

// Port returns the handler of /admin/ on the HTTP port. It serves the routes that are marked OnPort.
// web authenticates the caller, who needs the action admin as well as the action of the route.
func (s *adminServer) Port(web *dicomweb.Server) http.Handler {
	type callerKey struct{}
	caller := func(r *http.Request) dicomsvc.Principal { return r.Context().Value(callerKey{}).(dicomsvc.Principal) }
	mux := http.NewServeMux()
	for _, route := range s.routes {
		if route.OnPort {
			mux.Handle(route.Method+" "+route.Path, s.dispatch(route, caller))
		}
	}
	return web.Guard(dicomsvc.ActionAdmin, func(w http.ResponseWriter, r *http.Request, p dicomsvc.Principal) {
		http.StripPrefix("/admin", mux).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, p)))
	})
}

// dispatch is the only way to a handler. It authorizes the caller before any of the body is read.
func (s *adminServer) dispatch(route Route, caller func(*http.Request) dicomsvc.Principal) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c := call{ctx: r.Context(), by: caller(r), path: r.PathValue, query: r.URL.Query(), body: r.Body}
		maps.DeleteFunc(c.query, func(name string, _ []string) bool { return !slices.Contains(route.Query, name) })
		out := &response{ResponseWriter: w}
		err := s.guard.Authorize(c.ctx, c.by, route.Action)
		if err == nil {
			err = route.serve(out, c)
		}
		switch {
		case err == nil:
		case out.started:
			panic(http.ErrAbortHandler) // a part must not pass for the whole
		default:
			writeAdminError(w, err)
		}
	}
}
