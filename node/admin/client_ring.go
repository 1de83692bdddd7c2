package admin

import (
	"context"
	"net/url"
	"strconv"
	"time"

	"osteon/dicomsvc/repair"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/setting"
)

// ringClient holds the calls about the ring, its nodes, disks and safety.
type ringClient struct{ conn }

// Status returns the node's status.
func (a ringClient) Status(ctx context.Context) (s health.Status, err error) {
	return s, a.call(ctx, "GET", "/v1/status", nil, &s)
}

// CreateToken issues a join token for site, or for any when empty.
func (a ringClient) CreateToken(ctx context.Context, site place.SiteID, valid time.Duration) (t TokenResult, err error) {
	return t, a.call(ctx, "POST", "/v1/tokens", tokenRequest{site, config.Duration(valid)}, &t)
}

// Snapshot makes the node take a Raft snapshot now, as before a backup.
func (a ringClient) Snapshot(ctx context.Context) error {
	var none struct{}
	return a.call(ctx, "POST", "/v1/snapshot", nil, &none)
}

// State returns a hash over the node's catalog and the index it belongs to: the same at every node of a ring at the same
// index. The node reads its whole catalog for it.
func (a ringClient) State(ctx context.Context) (s StateReport, err error) {
	return s, a.call(ctx, "GET", "/v1/state", nil, &s)
}

// ChangeNode cordons, uncordons, drains, removes, replaces or revokes a node, by its name or ID; restart-check only says what its restart does.
// Errors: ErrNotFound, ErrUsage, ErrRing, and others that say what would be lost without Force.
func (a ringClient) ChangeNode(ctx context.Context, node, act string, req safety.DutyRequest) (r safety.DutyResult, err error) {
	return r, a.call(ctx, "POST", "/v1/nodes/"+url.PathEscape(node)+"/"+act, req, &r)
}

// ChangeSite pauses or resumes a site. Errors: as of ChangeNode.
func (a ringClient) ChangeSite(ctx context.Context, site place.SiteID, act string, req safety.DutyRequest) (r safety.DutyResult, err error) {
	return r, a.call(ctx, "POST", "/v1/sites/"+url.PathEscape(string(site))+"/"+act, req, &r)
}

// SiteTimezone returns the time zone of a site. ErrNotFound for an unknown site.
func (a ringClient) SiteTimezone(ctx context.Context, site place.SiteID) (s SiteTimezone, err error) {
	return s, a.call(ctx, "GET", "/v1/sites/"+url.PathEscape(string(site))+"/timezone", nil, &s)
}

// SetSiteTimezone gives a site a time zone; an empty one takes it away. Errors: ErrNotFound, ErrUsage for what is no time zone, ErrRing.
func (a ringClient) SetSiteTimezone(ctx context.Context, site place.SiteID, timezone string) (s SiteTimezone, err error) {
	return s, a.call(ctx, "POST", "/v1/sites/"+url.PathEscape(string(site))+"/timezone", SiteTimezone{Timezone: timezone}, &s)
}

// Disks lists the disks of the node.
func (a ringClient) Disks(ctx context.Context) (list []disks.DiskReport, err error) {
	return list, a.call(ctx, "GET", "/v1/disks", nil, &list)
}

// AddDisk has the node keep shards on another disk. Errors: ErrUsage, ErrRing.
func (a ringClient) AddDisk(ctx context.Context, req disks.DiskRequest) (r disks.AddedDisk, err error) {
	return r, a.call(ctx, "POST", "/v1/disks/add", req, &r)
}

// BlinkDisk has the node write to a disk in bursts, so that its light for activity blinks, and returns when that is over. Errors: ErrNotFound, ErrUsage.
func (a ringClient) BlinkDisk(ctx context.Context, disk place.DiskID, how time.Duration) error {
	return a.call(ctx, "POST", "/v1/disks/blink", blinkRequest{disk, config.Duration(how)}, &struct{}{})
}

// RetireDisk has a disk of the node emptied. Errors: ErrNotFound, ErrUsage, ErrRing, and others that say what stands against it.
func (a ringClient) RetireDisk(ctx context.Context, req disks.DiskRequest) (r disks.RetiredDisk, err error) {
	return r, a.call(ctx, "POST", "/v1/disks/retire", req, &r)
}

// Doctor has the node examined. Errors: ErrRing when it does not run.
func (a ringClient) Doctor(ctx context.Context) (c health.Checkup, err error) {
	return c, a.call(ctx, "POST", "/v1/doctor", nil, &c)
}

// Jobs lists the long work that goes on in the ring.
func (a ringClient) Jobs(ctx context.Context) (list []health.Job, err error) {
	return list, a.call(ctx, "GET", "/v1/jobs", nil, &list)
}

// BackgroundJobs lists the jobs that each node repeats.
func (a ringClient) BackgroundJobs(ctx context.Context) (list []health.NodeJobs, err error) {
	return list, a.call(ctx, "GET", "/v1/jobs/background", nil, &list)
}

// CheckUpgrade asks what the ring's nodes run.
func (a ringClient) CheckUpgrade(ctx context.Context) (u member.Upgrade, err error) {
	return u, a.call(ctx, "GET", "/v1/upgrade", nil, &u)
}

// FinalizeUpgrade lets the ring use what is new. Errors: ErrRing, and one that names a node that is not upgraded yet.
func (a ringClient) FinalizeUpgrade(ctx context.Context) (u member.Upgrade, err error) {
	return u, a.call(ctx, "POST", "/v1/upgrade", nil, &u)
}

// Scrubbed tells how far the node has come with reading its shards again.
func (a ringClient) Scrubbed(ctx context.Context) (s repair.ScrubStatus, err error) {
	return s, a.call(ctx, "GET", "/v1/scrub", nil, &s)
}

// Scrub makes the node read all its shards now. It returns at once. Errors: ErrRing while the node's catalog has not caught up.
func (a ringClient) Scrub(ctx context.Context) (s repair.ScrubStatus, err error) {
	return s, a.call(ctx, "POST", "/v1/scrub", nil, &s)
}

// Repair reports what waits for repair, as the node sees it.
func (a ringClient) Repair(ctx context.Context) (s repair.Status, err error) {
	return s, a.call(ctx, "GET", "/v1/repair", nil, &s)
}

// PauseRepair stops repairs in the whole ring until ResumeRepair. Errors: ErrRing.
func (a ringClient) PauseRepair(ctx context.Context) (s repair.Status, err error) {
	return s, a.call(ctx, "POST", "/v1/repair/pause", nil, &s)
}

// ResumeRepair lets repairs go on. Errors: ErrRing.
func (a ringClient) ResumeRepair(ctx context.Context) (s repair.Status, err error) {
	return s, a.call(ctx, "POST", "/v1/repair/resume", nil, &s)
}

// Copied returns how far the node is with the off-ring copy. ErrNotFound when there is none.
func (a ringClient) Copied(ctx context.Context) (r health.CopyReport, err error) {
	return r, a.call(ctx, "GET", "/v1/copy", nil, &r)
}

// CopyAnew has the ring begin its off-ring copy again, where the old one is lost. Errors: ErrNotFound, ErrRing.
func (a ringClient) CopyAnew(ctx context.Context) error {
	return a.call(ctx, "POST", "/v1/copy/anew", struct{}{}, &struct{}{})
}

// Survive reports what the ring survives now and names up to weakest studies that survive less than is wanted.
func (a ringClient) Survive(ctx context.Context, weakest int) (r safety.SurviveReport, err error) {
	return r, a.call(ctx, "GET", "/v1/survive?weakest="+strconv.Itoa(weakest), nil, &r)
}

// WhatIf reports what would be left without sites, nodes and disks. Errors: ErrUsage for an unknown name.
func (a ringClient) WhatIf(ctx context.Context, sites, nodes, disks []string) (r safety.WhatIfReport, err error) {
	return r, a.call(ctx, "GET", "/v1/whatif?"+url.Values{"site": sites, "node": nodes, "disk": disks}.Encode(), nil, &r)
}

// Durability reports how likely losses are; zero values of with mean the defaults. Errors: ErrUsage.
func (a ringClient) Durability(ctx context.Context, with safety.Assumed) (r safety.DurabilityReport, err error) {
	q := url.Values{}
	for name, v := range map[string]float64{"node-loss": with.NodeLoss, "site-loss": with.SiteLoss} {
		if v != 0 {
			q.Set(name, strconv.FormatFloat(v, 'g', -1, 64))
		}
	}
	for name, d := range map[string]config.Duration{"node-repair": with.NodeRepair, "site-rebuild": with.SiteRebuild} {
		if d != 0 {
			q.Set(name, time.Duration(d).String())
		}
	}
	return r, a.call(ctx, "GET", "/v1/durability?"+q.Encode(), nil, &r)
}

// Drill runs a drill and returns what it found, once it is recorded. Errors: ErrUsage, ErrRing.
func (a ringClient) Drill(ctx context.Context, req safety.DrillRequest) (r safety.DrillReport, err error) {
	return r, a.call(ctx, "POST", "/v1/drills", req, &r)
}

// Drills lists the drills that the ring has kept, the latest first.
func (a ringClient) Drills(ctx context.Context) (list []safety.DrillReport, err error) {
	return list, a.call(ctx, "GET", "/v1/drills", nil, &list)
}

// SurvivePolicy returns what new packs shall survive.
func (a ringClient) SurvivePolicy(ctx context.Context) (p safety.SurvivePolicy, err error) {
	return p, a.call(ctx, "GET", "/v1/survive/rules", nil, &p)
}

// SetSurvive sets what the ring shall survive, or those studies that the rule fits; SurviveAuto leaves it to the ring, and ends a rule. It
// returns the policy as it is then. Errors: ErrUsage, ErrRing, and others where the ring cannot meet it, which say what to add.
func (a ringClient) SetSurvive(ctx context.Context, rule setting.SurviveRule) (p safety.SurvivePolicy, err error) {
	return p, a.call(ctx, "POST", "/v1/survive/rules", rule, &p)
}

// PreviewSurvive checks a rule as SetSurvive does, counts its studies and changes nothing. Errors:
// those of SetSurvive, and ErrOlderNode.
func (a ringClient) PreviewSurvive(ctx context.Context, rule setting.SurviveRule) (e safety.SurviveEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/dry-run/survive", rule, &e)
}

// CountSurvive counts the studies of a rule for up to ten seconds. Errors: ErrOlderNode.
func (a ringClient) CountSurvive(ctx context.Context, rule setting.SurviveRule) (e safety.SurviveEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/count/survive", rule, &e)
}
