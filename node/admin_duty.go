package node

import (
	"context"
	"net/http"
	"net/url"

	"osteon/erasure/place"
)

func (n *Node) dutyRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/nodes/{node}/{act}", answerTo(dutyBytesMax, func(r *http.Request, req DutyRequest) (any, error) {
		return n.ChangeNode(r.Context(), r.PathValue("node"), r.PathValue("act"), req)
	}))
	mux.HandleFunc("POST /v1/sites/{site}/{act}", answerTo(dutyBytesMax, func(r *http.Request, req DutyRequest) (any, error) {
		return n.ChangeSite(r.Context(), place.SiteID(r.PathValue("site")), r.PathValue("act"), req)
	}))
}

// ChangeNode cordons, uncordons, drains, removes or revokes a node, by its name or ID; restart-check only says what its restart does.
// Errors: ErrNotFound, ErrUsage, ErrRing, and others that say what would be lost without Force.
func (a *Admin) ChangeNode(ctx context.Context, node, act string, req DutyRequest) (r DutyResult, err error) {
	return r, a.call(ctx, "POST", "/v1/nodes/"+url.PathEscape(node)+"/"+act, req, &r)
}

// ChangeSite pauses or resumes a site. Errors: as of ChangeNode.
func (a *Admin) ChangeSite(ctx context.Context, site place.SiteID, act string, req DutyRequest) (r DutyResult, err error) {
	return r, a.call(ctx, "POST", "/v1/sites/"+url.PathEscape(string(site))+"/"+act, req, &r)
}
