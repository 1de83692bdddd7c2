package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"osteon/dicomsvc/rescue"
	"osteon/raft/catalog"
)

func (n *Node) escrowRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/keys/escrow", answer(func(*http.Request) (any, error) { return n.escrow() }))
	mux.HandleFunc("PUT /v1/keys/escrow", answerTo(escrowMax, func(r *http.Request, e Escrow) (any, error) {
		if len(e.Recipients) > 0 {
			if _, err := rescue.Lock(io.Discard, e.Recipients, ""); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrUsage, err)
			}
		}
		if err := n.awaitQuorum(r.Context()); err != nil {
			return nil, err
		}
		if err := n.do(r.Context(), catalog.PutSetting{Key: settingEscrow, Value: []byte(strings.Join(e.Recipients, "\n"))}); err != nil {
			return nil, err
		}
		return n.escrow()
	}))
}

// Escrow returns who can open the key tables that the nodes keep.
func (a *Admin) Escrow(ctx context.Context) (e Escrow, err error) {
	return e, a.call(ctx, "GET", "/v1/keys/escrow", nil, &e)
}

// SetEscrow has every node keep a key table for recipients; none ends it. Errors: ErrUsage, ErrRing.
func (a *Admin) SetEscrow(ctx context.Context, recipients []string) (e Escrow, err error) {
	return e, a.call(ctx, "PUT", "/v1/keys/escrow", Escrow{Recipients: recipients}, &e)
}
