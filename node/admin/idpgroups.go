package admin

import (
	"context"
	"net/url"

	"osteon/node/idp"
)

// ProviderGroups holds all mappings of an identity provider.
type ProviderGroups struct {
	Groups []idp.Mapping `json:"groups"`
}

func (h *providerAPI) setGroups(c call, req ProviderGroups) (idp.Spec, error) {
	for _, m := range req.Groups {
		c.visit.addObject(m.Group + "=" + m.Grant.String())
	}
	return h.providers.SetGroups(c.ctx, c.by, c.path("name"), req.Groups)
}

// SetProviderGroups replaces the mappings of an identity provider, and keeps its secret.
func (a providerClient) SetProviderGroups(ctx context.Context, name string, groups []idp.Mapping) (spec idp.Spec, err error) {
	err = a.call(ctx, "PUT", "/v1/providers/"+url.PathEscape(name)+"/groups", ProviderGroups{groups}, &spec)
	return spec, err
}
