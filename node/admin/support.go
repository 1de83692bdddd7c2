package admin

import (
	"context"
	"net/url"

	"osteon/node/health"
)

func (h *ringAPI) support(c call) (health.Support, error) { return h.health.Support(c.ctx), nil }

// Support returns the node's part of a support bundle.
func (a ringClient) Support(ctx context.Context) (s health.Support, err error) {
	return s, a.call(ctx, "GET", "/v1/support", nil, &s)
}

// DoctorAt runs the health checks of the named node.
func (a ringClient) DoctorAt(ctx context.Context, node string) (c health.Checkup, err error) {
	return c, a.call(ctx, "GET", "/v1/nodes/"+url.PathEscape(node)+"/doctor", nil, &c)
}
