package admin

import (
	"fmt"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// SiteTimezone is the time zone of stored dates and times that tell none, for the nodes of a site whose configuration names no other.
type SiteTimezone struct {
	Site place.SiteID `json:"site"`
	// Timezone is a name such as Europe/Berlin; empty: none.
	Timezone string `json:"timezone"`
}

func (h *ringAPI) timezone(c call) (SiteTimezone, error) {
	site, err := h.siteNamed(c.path("site"))
	if err != nil {
		return SiteTimezone{}, err
	}
	zone, _ := setting.Timezone.Key(string(site)).Get(h.cat) // a site need not have one
	return SiteTimezone{Site: site, Timezone: zone}, nil
}

func (h *ringAPI) setTimezone(c call, req SiteTimezone) (_ SiteTimezone, err error) {
	if err := h.member.CatchUpTopology(c.ctx); err != nil {
		return req, err
	}
	if req.Site, err = h.siteNamed(c.path("site")); err != nil {
		return req, err
	}
	if _, err := config.LoadZone(req.Timezone); err != nil {
		return req, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return req, h.member.Do(c.ctx, c.by, setting.Timezone.Key(string(req.Site)).Put(req.Timezone))
}

// siteNamed returns a site of the ring. ErrNotFound when no node is there.
func (h *ringAPI) siteNamed(name string) (place.SiteID, error) {
	if known, err := typed.Site(h.member.Topology().Placed(), name); err == nil {
		name = known
	}
	for _, m := range h.member.Topology().Nodes() {
		if m.Site == place.SiteID(name) {
			return m.Site, nil
		}
	}
	return "", fmt.Errorf("%w: no node of the ring is at site %.80q; osteon node list names the sites", config.ErrNotFound, name)
}

// ringAPI serves the state of the ring, its nodes and its sites.
type ringAPI struct {
	member *member.Member
	cat    *catalog.Catalog
	health *health.Reporter
	duties *safety.Duties
}

func (h *ringAPI) status(c call) (health.Status, error) { return h.health.Status(c.ctx) }

func (h *ringAPI) jobs(c call) ([]health.Job, error) { return h.health.Jobs(c.ctx) }

func (h *ringAPI) backgroundJobs(c call) ([]health.NodeJobs, error) {
	return h.health.BackgroundJobs(c.ctx), nil
}

func (h *ringAPI) doctor(c call) (health.Checkup, error) { return h.health.Doctor(c.ctx), nil }

func (h *ringAPI) snapshot(c call) (none, error) { return none{}, h.member.Ring().Snapshot(c.ctx) }

func (h *ringAPI) checkUpgrade(c call) (member.Upgrade, error) {
	return h.member.CheckUpgrade(c.ctx), nil
}

func (h *ringAPI) finalizeUpgrade(c call) (member.Upgrade, error) {
	return h.member.FinalizeUpgrade(c.ctx, c.by)
}

func (h *ringAPI) changeNode(c call, req safety.DutyRequest) (safety.DutyResult, error) {
	return h.duties.ChangeNode(c.ctx, c.by, c.path("node"), c.path("act"), req)
}

func (h *ringAPI) changeSite(c call, req safety.DutyRequest) (safety.DutyResult, error) {
	return h.duties.ChangeSite(c.ctx, c.by, place.SiteID(c.path("site")), c.path("act"), req)
}

// StateReport is the node's whole catalog in one number.
type StateReport struct {
	Applied uint64 `json:"applied"`
	Hash    string `json:"sha256"`
}

// state reads the whole catalog.
func (h *ringAPI) state(c call) (StateReport, error) {
	hash, index, err := h.cat.StateHash(c.ctx)
	return StateReport{Applied: index, Hash: fmt.Sprintf("%x", hash)}, err
}

// tokenRequest is what `token create` asks for.
type tokenRequest struct {
	Site  place.SiteID    `json:"site"`
	Valid config.Duration `json:"valid"`
}

func (h *tokenAPI) createJoinToken(c call, req tokenRequest) (_ TokenResult, err error) {
	if req.Site, err = typed.Site(h.member.Topology().Placed(), req.Site); err != nil {
		return TokenResult{}, err
	}
	if req.Site != "" {
		if err := member.CheckName(string(req.Site)); err != nil {
			return TokenResult{}, fmt.Errorf("site: %w", err)
		}
	}
	valid := time.Duration(req.Valid)
	if valid <= 0 || valid > tokenValidityMax {
		return TokenResult{}, fmt.Errorf("%w: a join token cannot be valid for %s; the limit is %s", config.ErrUsage, valid, tokenValidityMax)
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return TokenResult{}, err
	}
	t, err := h.member.CreateToken(c.ctx, c.by, req.Site, valid)
	if err != nil {
		return TokenResult{}, err
	}
	return TokenResult{Token: t.String(), Expires: t.Expires, Site: t.Site}, nil
}

// TokenResult is what `token create` prints.
type TokenResult struct {
	Token   string       `json:"token"`
	Expires time.Time    `json:"expires"`
	Site    place.SiteID `json:"site,omitempty"`
}
