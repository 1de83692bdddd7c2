package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
)

func (n *Node) keyEpochRoutes(mux *http.ServeMux) {
	n.erasedRoutes(mux)
	mux.HandleFunc("POST /v1/keys/epoch", answer(func(r *http.Request) (any, error) {
		if err := n.awaitQuorum(r.Context()); err != nil {
			return nil, err
		}
		if since, err := n.cat.Uncovered(r.Context()); err != nil || since.IsZero() {
			return nil, errors.Join(err, fmt.Errorf("%w: nothing was erased since the keys were changed", ErrUsage))
		}
		return struct{}{}, n.BeginKeyEpoch(r.Context())
	}))
}

// BeginKeyEpoch has the ring begin to destroy the keys by which old copies could be read. Errors: ErrRing, and one while that goes on already.
func (a *Admin) BeginKeyEpoch(ctx context.Context) error {
	var none struct{}
	return a.call(ctx, "POST", "/v1/keys/epoch", nil, &none)
}
