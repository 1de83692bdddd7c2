package node

import (
	"context"
	"net/http"
)

func (n *Node) upgradeRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/upgrade", answer(func(r *http.Request) (any, error) { return n.CheckUpgrade(r.Context()), nil }))
	mux.HandleFunc("POST /v1/upgrade", answer(func(r *http.Request) (any, error) { return n.FinalizeUpgrade(r.Context()) }))
}

// CheckUpgrade asks what the ring's nodes run.
func (a *Admin) CheckUpgrade(ctx context.Context) (u Upgrade, err error) {
	return u, a.call(ctx, "GET", "/v1/upgrade", nil, &u)
}

// FinalizeUpgrade lets the ring use what is new. Errors: ErrRing, and one that names a node that is not upgraded yet.
func (a *Admin) FinalizeUpgrade(ctx context.Context) (u Upgrade, err error) {
	return u, a.call(ctx, "POST", "/v1/upgrade", nil, &u)
}
