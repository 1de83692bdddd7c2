package node

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// localTime returns the time zone of this node's configuration, else that of its site, nil when there is none.
func (n *Node) localTime() *time.Location {
	name := n.cfg.Search.Timezone
	if name == "" {
		name = n.siteTimezone(n.id.Site)
	}
	at, err := zoneNamed(name)
	if err != nil {
		n.env.Log.Error("time zone of the site not known here: run the program of the other nodes", "err", err)
	}
	return at
}

func (n *Node) siteTimezone(site place.SiteID) string {
	value, err := n.cat.Setting(settingTimezone + string(site))
	if err != nil {
		return ""
	}
	return string(value)
}

// SiteTimezone is the time zone of stored dates and times that tell none, for the nodes of a site whose configuration names no other.
type SiteTimezone struct {
	Site place.SiteID `json:"site"`
	// Timezone is a name such as Europe/Berlin; empty: none.
	Timezone string `json:"timezone"`
}

func (n *Node) searchRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/sites/{site}/timezone", answer(func(r *http.Request) (any, error) {
		site, err := n.siteNamed(r.PathValue("site"))
		return SiteTimezone{Site: site, Timezone: n.siteTimezone(site)}, err
	}))
	mux.HandleFunc("POST /v1/sites/{site}/timezone", answerTo(dutyBytesMax, func(r *http.Request, req SiteTimezone) (any, error) {
		if err := n.seeAll(r.Context()); err != nil {
			return nil, err
		}
		var err error
		if req.Site, err = n.siteNamed(r.PathValue("site")); err != nil {
			return nil, err
		}
		if _, err := zoneNamed(req.Timezone); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUsage, err)
		}
		return req, n.do(r.Context(), catalog.PutSetting{Key: settingTimezone + string(req.Site), Value: []byte(req.Timezone)})
	}))
}

// siteNamed returns a site of the ring. ErrNotFound when no node is there.
func (n *Node) siteNamed(name string) (place.SiteID, error) {
	if typed, err := typedSite(n.topo.placed(), name); err == nil {
		name = typed
	}
	for _, m := range n.topo.nodes() {
		if m.Site == place.SiteID(name) {
			return m.Site, nil
		}
	}
	return "", fmt.Errorf("%w: no node of the ring is at site %.80q; osteon node list names the sites", ErrNotFound, name)
}

// SiteTimezone returns the time zone of a site. ErrNotFound for an unknown site.
func (a *Admin) SiteTimezone(ctx context.Context, site place.SiteID) (s SiteTimezone, err error) {
	return s, a.call(ctx, "GET", "/v1/sites/"+url.PathEscape(string(site))+"/timezone", nil, &s)
}

// SetSiteTimezone gives a site a time zone; an empty one takes it away. Errors: ErrNotFound, ErrUsage for what is no time zone, ErrRing.
func (a *Admin) SetSiteTimezone(ctx context.Context, site place.SiteID, timezone string) (s SiteTimezone, err error) {
	return s, a.call(ctx, "POST", "/v1/sites/"+url.PathEscape(string(site))+"/timezone", SiteTimezone{Timezone: timezone}, &s)
}

// behind returns for how long this node may have missed what the ring decided; the longest duration while it catches up after a start.
func (n *Node) behind() time.Duration {
	if !n.caughtUp.Load() {
		return time.Duration(1<<63 - 1)
	}
	return n.lag.behind(n.env.Now())
}
