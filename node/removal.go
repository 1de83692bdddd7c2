package node

import (
	"context"
	"net/http"
	"net/url"

	"osteon/dicomsvc"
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

const removalBytesMax = 1 << 20

func (n *Node) removalRoutes(mux *http.ServeMux) {
	route := func(name string, act func(ctx context.Context, study string, r RemovalRequest) (any, error)) {
		mux.HandleFunc("POST /v1/studies/{uid}/"+name, answerTo(removalBytesMax, func(r *http.Request, body RemovalRequest) (any, error) {
			if err := n.awaitQuorum(r.Context()); err != nil {
				return nil, err
			}
			return act(r.Context(), pathUID(r), body)
		}))
	}
	what := func(study string, r RemovalRequest) dicomsvc.Removal {
		return dicomsvc.Removal{Study: study, Series: typedUID(r.Series), Instances: typedUIDs(r.Instances)}
	}
	route("reject", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		return struct{}{}, n.archive.Reject(ctx, n.admin(), what(study, r), r.Code)
	})
	route("restore", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		return struct{}{}, n.archive.Restore(ctx, n.admin(), what(study, r))
	})
	route("delete", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		return struct{}{}, n.archive.Delete(ctx, n.admin(), what(study, r), r.Reason, r.Force)
	})
	route("readmit", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		return struct{}{}, n.archive.Readmit(ctx, n.admin(), what(study, r))
	})
	route("hold", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		id, err := n.archive.Hold(ctx, n.admin(), study, r.Reason)
		return dicomsvc.Hold{ID: id, Reason: r.Reason}, err
	})
	route("release", func(ctx context.Context, study string, r RemovalRequest) (any, error) {
		return struct{}{}, n.archive.Release(ctx, n.admin(), study, r.Hold)
	})
}

func (a *Admin) remove(ctx context.Context, study, act string, r RemovalRequest, into any) error {
	return a.call(ctx, "POST", "/v1/studies/"+url.PathEscape(study)+"/"+act, r, into)
}

// Reject hides instances of a study. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a *Admin) Reject(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "reject", r, &struct{}{})
}

// Restore ends every rejection of instances of a study. Errors: as of Reject.
func (a *Admin) Restore(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "restore", r, &struct{}{})
}

// Delete removes instances of a study for good. Errors: as of Reject, and others while the study is held or not rejected.
func (a *Admin) Delete(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "delete", r, &struct{}{})
}

// Readmit takes in what was sent again after it had been deleted. Errors: as of Reject.
func (a *Admin) Readmit(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "readmit", r, &struct{}{})
}

// Hold keeps a study from being deleted, and returns the ID of the hold. Errors: as of Reject.
func (a *Admin) Hold(ctx context.Context, study string, r RemovalRequest) (id string, err error) {
	var h dicomsvc.Hold
	err = a.remove(ctx, study, "hold", r, &h)
	return h.ID, err
}

// Release ends holds on a study. Errors: ErrNotFound when there is none, ErrUsage, ErrRing.
func (a *Admin) Release(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "release", r, &struct{}{})
}
