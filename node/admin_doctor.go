package node

import (
	"context"
	"net/http"
)

func (n *Node) doctorRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/doctor", answer(func(r *http.Request) (any, error) { return n.Doctor(r.Context()), nil }))
}

// Doctor has the node examined. Errors: ErrRing when it does not run.
func (a *Admin) Doctor(ctx context.Context) (c Checkup, err error) {
	return c, a.call(ctx, "POST", "/v1/doctor", nil, &c)
}
