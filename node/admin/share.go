package admin

import (
	"context"
	"net/http"
	"net/url"

	"osteon/dicomsvc/share"
)

// shareAPI creates, lists and revokes links.
type shareAPI struct {
	links *share.Service
	base  func(*http.Request) (string, error)
}

func (h *shareAPI) create(c call, q share.Request) (share.NewLink, error) {
	overHTTP := c.request
	if !underAPI(overHTTP) {
		overHTTP = nil
	}
	base, err := h.base(overHTTP)
	if err != nil {
		return share.NewLink{}, err
	}
	return h.links.Create(c.ctx, c.by, base, q)
}

func (h *shareAPI) list(c call) ([]share.Link, error) {
	return h.links.List(c.ctx, c.by, typedUID(c.query.Get("study")))
}

func (h *shareAPI) revoke(c call) (share.Link, error) {
	return h.links.Revoke(c.ctx, c.by, c.path("id"))
}

// shareClient holds the calls that manage links.
type shareClient struct{ conn }

// CreateShare creates a link. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a shareClient) CreateShare(ctx context.Context, q share.Request) (l share.NewLink, err error) {
	err = a.call(ctx, "POST", "/v1/shares", q, &l)
	return l, err
}

// Shares lists the links that the caller manages. If study is not empty, it lists that study's.
func (a shareClient) Shares(ctx context.Context, study string) (list []share.Link, err error) {
	err = a.call(ctx, "GET", "/v1/shares?study="+url.QueryEscape(study), nil, &list)
	return list, err
}

// RevokeShare ends a link at every node. Errors: ErrNotFound, ErrRing.
func (a shareClient) RevokeShare(ctx context.Context, id string) (l share.Link, err error) {
	err = a.call(ctx, "DELETE", "/v1/shares/"+url.PathEscape(id), nil, &l)
	return l, err
}
