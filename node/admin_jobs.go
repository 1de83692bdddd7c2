package node

import (
	"context"
	"net/http"
)

func (n *Node) jobRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/jobs", answer(func(r *http.Request) (any, error) { return n.jobs(r.Context()) }))
}

// Jobs lists the long work that goes on in the ring.
func (a *Admin) Jobs(ctx context.Context) (list []Job, err error) {
	return list, a.call(ctx, "GET", "/v1/jobs", nil, &list)
}
