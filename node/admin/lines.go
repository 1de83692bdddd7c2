package admin

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/internal/line"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A SiteLimit is the budget of a site for background traffic with other sites.
type SiteLimit struct {
	Site place.SiteID `json:"site"`
	// Rate is in bytes a second and holds in each direction. 0 is no limit.
	Rate int64 `json:"rate"`
	// Hours is when the limit holds, such as "07:00-19:00". Empty is always.
	Hours string `json:"hours,omitempty"`
	// Timezone is the site's, in which the hours hold. If it is empty, each node goes by its machine's.
	Timezone string `json:"timezone,omitempty"`
}

func (h *ringAPI) describeLimit(site place.SiteID, limit setting.SiteLimit) SiteLimit {
	zone, _ := setting.Timezone.Key(string(site)).Get(h.cat) // a site need not have one
	return SiteLimit{site, limit.Rate, limit.Hours, zone}
}

// A SiteLimitRequest changes the limit of a site. Omitted fields keep their values.
type SiteLimitRequest struct {
	// Rate is a text such as "20Mbit". "none" removes the limit.
	Rate *string `json:"rate,omitempty"`
	// Hours is a text such as "7-19", or "always".
	Hours *string `json:"hours,omitempty"`
}

func (h *ringAPI) limits(c call) ([]SiteLimit, error) {
	list := []SiteLimit{}
	var sites []place.SiteID
	for _, n := range h.member.Topology().Placed() {
		sites = append(sites, n.Site)
	}
	slices.Sort(sites)
	for _, site := range slices.Compact(sites) {
		limit, err := line.Get(h.cat, site)
		if err != nil {
			return nil, err
		}
		list = append(list, h.describeLimit(site, limit))
	}
	return list, nil
}

func (h *ringAPI) setLimit(c call, req SiteLimitRequest) (SiteLimit, error) {
	if err := h.member.CatchUpTopology(c.ctx); err != nil {
		return SiteLimit{}, err
	}
	site, err := h.siteNamed(c.path("site"))
	if err != nil {
		return SiteLimit{}, err
	}
	limit, err := line.Set(c.ctx, h.member, c.by, site, req.Rate, req.Hours)
	return h.describeLimit(site, limit), err
}

// BulkCallers lists the AEs and HTTP tokens whose reads and stores give way to all others.
type BulkCallers struct {
	AEs    []string `json:"aes"`
	Tokens []string `json:"tokens"`
}

// A BulkRequest marks one AE or one HTTP token as bulk, or takes the mark away.
type BulkRequest struct {
	AE    string `json:"ae,omitempty"`
	Token string `json:"token,omitempty"`
	Bulk  bool   `json:"bulk"`
}

func (h *aeAPI) bulkCallers(c call) (BulkCallers, error) {
	list := BulkCallers{AEs: []string{}, Tokens: []string{}}
	for names, family := range map[*[]string]setting.Family[bool]{&list.AEs: setting.BulkAEs, &list.Tokens: setting.BulkTokens} {
		marks, err := family.All(c.ctx, h.member.Catalog())
		if err != nil {
			return list, err
		}
		for _, mark := range marks {
			*names = append(*names, mark.ID)
		}
	}
	return list, nil
}

func (h *aeAPI) markBulk(c call, req BulkRequest) (BulkCallers, error) {
	if err := h.member.CatchUp(c.ctx); err != nil {
		return BulkCallers{}, err
	}
	mark, err := bulkMark(h.member.Catalog(), h.registry, BulkRequest{parse.Trim(req.AE), parse.Trim(req.Token), req.Bulk})
	if err == nil {
		err = h.member.Do(c.ctx, c.by, mark)
	}
	if err != nil {
		return BulkCallers{}, err
	}
	return h.bulkCallers(c)
}

// bulkMark returns the command for a request. A mark can outlast an AE of a node's configuration, so
// taking it away needs no known caller.
func bulkMark(cat *catalog.Catalog, registry *auth.Registry, req BulkRequest) (catalog.Command, error) {
	key, isKnown := setting.BulkTokens.Key(req.Token), false
	switch {
	case (req.AE == "") == (req.Token == ""):
		return nil, fmt.Errorf("%w: name one AE or one token", config.ErrUsage)
	case !cat.Reached(setting.EditionLines):
		return nil, catalog.ErrEdition
	case req.AE == "":
		_, isKnown = registry.View(req.Token)
	default:
		key = setting.BulkAEs.Key(req.AE)
		if ae, ok := registry.AE(req.AE); ok {
			key, isKnown = setting.BulkAEs.Key(ae.Title), true
		}
	}
	if isMarked, _ := key.Get(cat); !isKnown && (req.Bulk || !isMarked) { // most have no mark
		return nil, fmt.Errorf("%w: nobody is registered as %.60q; see osteon ae list and osteon token list", config.ErrNotFound, req.AE+req.Token)
	}
	return key.Put(req.Bulk), nil
}

// SiteLimits returns the limit of each site.
func (a ringClient) SiteLimits(ctx context.Context) (list []SiteLimit, err error) {
	return list, a.call(ctx, "GET", "/v1/site-limits", nil, &list)
}

// SetSiteLimit changes the limit of a site. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a ringClient) SetSiteLimit(ctx context.Context, site place.SiteID, req SiteLimitRequest) (l SiteLimit, err error) {
	return l, a.call(ctx, "POST", "/v1/sites/"+url.PathEscape(string(site))+"/limit", req, &l)
}

// BulkCallers lists the callers that are marked as bulk.
func (a aeClient) BulkCallers(ctx context.Context) (list BulkCallers, err error) {
	return list, a.call(ctx, "GET", "/v1/bulk", nil, &list)
}

// MarkBulk changes one mark, and returns all. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a aeClient) MarkBulk(ctx context.Context, req BulkRequest) (list BulkCallers, err error) {
	return list, a.call(ctx, "POST", "/v1/bulk", req, &list)
}
