package admin

import (
	"context"
	"log/slog"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// RemovalRequest names what of a study is rejected, restored or deleted, and why.
type RemovalRequest struct {
	Series    string   `json:"series,omitempty"`    // empty: any
	Instances []string `json:"instances,omitempty"` // empty: all
	// Code is the title of a rejection note: 113001, 113037, 113038 or 113039 of DCM.
	Code string `json:"code,omitempty"`
	// Reason is for people; it is kept and names no patient.
	Reason string `json:"reason,omitempty"`
	// Force deletes what was not rejected before, too.
	Force bool `json:"force,omitempty"`
	// Hold is the ID of the hold to release; empty: all.
	Hold string `json:"hold,omitempty"`
}

func (r RemovalRequest) of(study string) curate.Removal {
	return curate.Removal{Study: study, Series: typedUID(r.Series), Instances: typedUIDs(r.Instances)}
}

// removalAPI serves rejection, deletion, retention and the requests that need two approvers.
type removalAPI struct {
	identities *identity.Service
	query      *query.Service
	member     *member.Member
	cat        *catalog.Catalog
	guard      *access.Guard
	policy     *safety.Policy
	backlog    *backlog.Queue
	curate     *curate.Service
	// uncopied returns the studies of a patient that a migration has only listed.
	uncopied func(context.Context, catalog.PatientKey) ([]string, error)
	now      func() time.Time
	log      *slog.Logger
}

// withQuorum runs act unless the ring has no quorum.
func (h *removalAPI) withQuorum(c call, act func() error) error {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return err
	}
	return act()
}

func (h *removalAPI) reject(c call, r RemovalRequest) (none, error) {
	return none{}, h.withQuorum(c, func() error { return h.curate.Reject(c.ctx, c.by, r.of(c.uid()), r.Code) })
}

func (h *removalAPI) restore(c call, r RemovalRequest) (none, error) {
	return none{}, h.withQuorum(c, func() error { return h.curate.Restore(c.ctx, c.by, r.of(c.uid())) })
}

func (h *removalAPI) delete(c call, r RemovalRequest) (none, error) {
	return none{}, h.withQuorum(c, func() error {
		return curate.Deletions{Service: h.curate}.Begin(c.ctx, c.by, r.of(c.uid()), r.Reason, r.Force)
	})
}

func (h *removalAPI) readmit(c call, r RemovalRequest) (none, error) {
	return none{}, h.withQuorum(c, func() error { return h.curate.Readmit(c.ctx, c.by, r.of(c.uid())) })
}

func (h *removalAPI) release(c call, r RemovalRequest) (none, error) {
	return none{}, h.withQuorum(c, func() error { return h.curate.Release(c.ctx, c.by, c.uid(), r.Hold) })
}

func (h *removalAPI) hold(c call, r RemovalRequest) (curate.Hold, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return curate.Hold{}, err
	}
	id, err := h.curate.Hold(c.ctx, c.by, c.uid(), r.Reason)
	return curate.Hold{ID: id, Reason: r.Reason}, err
}
