package node

import (
	"context"
	"net/http"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

func (n *Node) repairRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/repair", answer(func(*http.Request) (any, error) { return n.archive.RepairStatus(), nil }))
	pause := func(value []byte) http.HandlerFunc {
		return answer(func(r *http.Request) (any, error) {
			if err := n.awaitQuorum(r.Context()); err != nil {
				return nil, err
			}
			err := n.do(r.Context(), catalog.PutSetting{Key: settingRepairPaused, Value: value})
			return n.archive.RepairStatus(), err
		})
	}
	mux.HandleFunc("POST /v1/repair/pause", pause([]byte{1}))
	mux.HandleFunc("POST /v1/repair/resume", pause(nil))
}

// Repair reports what waits for repair, as the node sees it.
func (a *Admin) Repair(ctx context.Context) (s dicomsvc.RepairStatus, err error) {
	return s, a.call(ctx, "GET", "/v1/repair", nil, &s)
}

// PauseRepair stops repairs in the whole ring until ResumeRepair. Errors: ErrRing.
func (a *Admin) PauseRepair(ctx context.Context) (s dicomsvc.RepairStatus, err error) {
	return s, a.call(ctx, "POST", "/v1/repair/pause", nil, &s)
}

// ResumeRepair lets repairs go on. Errors: ErrRing.
func (a *Admin) ResumeRepair(ctx context.Context) (s dicomsvc.RepairStatus, err error) {
	return s, a.call(ctx, "POST", "/v1/repair/resume", nil, &s)
}
