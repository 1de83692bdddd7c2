package node

import (
	"context"
	"net/http"

	"osteon/dicomsvc"
)

func (n *Node) surviveRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/survive/rules", answer(func(r *http.Request) (any, error) { return n.survivePolicy(r.Context()) }))
	mux.HandleFunc("POST /v1/survive/rules", answerTo(1<<16, func(r *http.Request, rule dicomsvc.SurviveRule) (any, error) {
		if err := n.setSurvive(r.Context(), rule); err != nil {
			return nil, err
		}
		return n.survivePolicy(r.Context())
	}))
}

// SurvivePolicy returns what new packs shall survive.
func (a *Admin) SurvivePolicy(ctx context.Context) (p SurvivePolicy, err error) {
	return p, a.call(ctx, "GET", "/v1/survive/rules", nil, &p)
}

// SetSurvive sets what the ring shall survive, or those studies that the rule fits; SurviveAuto leaves it to the ring, and ends a rule. It
// returns the policy as it is then. Errors: ErrUsage, ErrRing, and others where the ring cannot meet it, which say what to add.
func (a *Admin) SetSurvive(ctx context.Context, rule dicomsvc.SurviveRule) (p SurvivePolicy, err error) {
	return p, a.call(ctx, "POST", "/v1/survive/rules", rule, &p)
}
