package health

import (
	"context"
	"fmt"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/erasure/bucket"
	"osteon/raft/setting"
)

const (
	// copyLagMax is how far the off-ring copy may fall behind before it counts as bad.
	copyLagMax = 24 * time.Hour
	// copyRewrittenShown is how long the warning about a rewritten object stays.
	copyRewrittenShown = 7 * 24 * time.Hour
)

// copyConcerns reports an off-ring copy that is dead, behind or tampered with. It sends no request
// to the copy: it uses the results of the node's regular checks.
func (rep *Reporter) copyConcerns(_ context.Context) (list []Finding) {
	if c := rep.cfg.CopyChoice; c != nil && c.IsPending() {
		list = append(list, Finding{
			Check: "copy", Key: "copy/pending", Health: HealthWarn,
			Found:  "the location of the off-ring copy has changed, and this node still uses the earlier one",
			Remedy: "Restart the node. The console's Backups page can do that.",
		})
	}
	if c := rep.cfg.CopyChoice; c != nil && c.IsConfigured() && c.Watch.IsOnOwnDisk() {
		list = append(list, Finding{
			Check: "copy", Key: "copy/own-disk", Health: HealthWarn,
			Found:  fmt.Sprintf("the directory of the off-ring copy, %s, is on one of this node's own disks, and would be lost with it", c.Bucket()),
			Remedy: "Mount the share there, or change copy.to. If the directory has files, first stop the node and move them to the share.",
		})
	}
	if status, configured := rep.cfg.Copier.Status(); configured {
		list = append(list, CopyReport{CopyStatus: status}.Findings(rep.env.Now())...)
	}
	return list
}

// lacksCopy reports whether the ring has begun no off-ring copy, or this data node writes to none.
func lacksCopy(ctx context.Context, rep *Reporter) bool {
	begun, _ := setting.CopyPlace.All(ctx, rep.cat)
	_, configured := rep.cfg.Copier.Status()
	return len(begun) == 0 || !configured && !rep.id.Witness
}

// copyLag returns how long the copy has been behind or failing.
func copyLag(s offsite.Status, now time.Time) (lag time.Duration) {
	for _, since := range []time.Time{s.Oldest, s.FailingSince} {
		if !since.IsZero() {
			lag = max(lag, now.Sub(since))
		}
	}
	return lag
}

// CopyStatus names the field that CopyReport embeds.
type CopyStatus = offsite.Status

// CopyReport is how far the off-ring copy is, as one node sees it.
type CopyReport struct {
	CopyStatus
	// Keys are in the copy too, where the ring keeps them in escrow.
	Keys bool `json:"keys"`
}

// Findings judges the state of the copy as osteon doctor does.
func (r CopyReport) Findings(now time.Time) (all []Finding) {
	add := func(key string, h Health, remedy, found string, args ...any) {
		all = append(all, Finding{Check: "copy", Key: "copy/" + key, Health: h, Found: fmt.Sprintf(found, args...), Remedy: remedy})
	}
	late, lag := HealthWarn, copyLag(r.CopyStatus, now).Round(time.Second)
	if lag > copyLagMax {
		late = HealthBad
	}
	waiting := fmt.Sprint(r.Waiting)
	if r.Looked.IsZero() {
		waiting = "at least " + waiting
	}
	switch {
	case r.Dead && r.Why != "":
		add("behind", HealthBad, "Check the network or the mount, copy.endpoint and copy.credentials; if the copy is lost for good, run osteon copy --anew.",
			"nothing reaches the off-ring copy, and %s shards wait: %s", waiting, r.Why)
	case r.Why != "":
		add("behind", late, "Fix the cause; the node keeps trying.", "the off-ring copy is failing: %s", r.Why)
	case late == HealthBad:
		add("behind", late, "Check the network path to the copy, or raise copy.rate.", "the off-ring copy is %v behind, and %s shards wait", lag, waiting)
	}
	if r.Foreign > 0 {
		add("foreign", HealthBad, "Find out who did this and change the bucket's credentials; then delete the foreign versions and delete markers by their version IDs.",
			"somebody deleted or overwrote %d objects in the off-ring copy: %s", r.Foreign, r.ForeignExample)
	}
	if r.Missing > 0 {
		add("missing", HealthBad, "Find out who else can write to the copy; the node copies them again.", "%d shards have vanished from the off-ring copy or have changed", r.Missing)
	}
	if r.Rewritten > 0 && now.Sub(r.RewrittenAt) < copyRewrittenShown {
		add("rewritten", HealthWarn, "Find out who else can write to the copy, and check its storage; the node's log names the objects.",
			"%d objects in the off-ring copy were missing or damaged, and were written again", r.Rewritten)
	}
	if r.VersionsDenied {
		add("versions", HealthWarn, "Allow s3:ListBucketVersions and s3:GetObjectVersion for copy.credentials.",
			"the credentials of the off-ring copy may not list versions, so hidden shards can be neither locked nor erased")
	}
	if r.Cold > 0 {
		add("cold", HealthWarn, "Remove the bucket's lifecycle rule for that class; "+bucket.ErrCold.Error()+".",
			"%d shards in the off-ring copy are in the storage class %s, which serves no read, repair or restore", r.Cold, r.ColdClass)
	}
	if r.Back.Left > 0 {
		add("back", HealthWarn, "Keep the off-ring copy reachable. osteon scrub status says why a rebuild fails.",
			"this node has yet to rebuild %d shards, whose studies may depend on the off-ring copy", r.Back.Left)
	}
	if r.Back.Stranded > 0 {
		add("stranded", HealthWarn, "Before you end the restore, bring back the missing nodes, or give them up with osteon node remove --force.",
			"%d packs have too few shards on nodes that are up, and depend on the off-ring copy", r.Back.Stranded)
	}
	if len(all) == 0 && r.Restoring {
		add("ok", HealthGood, "", "the ring only reads the off-ring copy until the restore ends")
	}
	if len(all) == 0 && r.Looked.IsZero() {
		level := HealthUnknown
		if r.Shards == 0 { // every node begins so, until its first round
			level = HealthGood
		}
		add("ok", level, "", "the count is incomplete: the off-ring copy has %d of the %d shards that this node has counted so far",
			r.Shards-r.Waiting, r.Shards)
	}
	if len(all) == 0 {
		add("ok", HealthGood, "", "the off-ring copy has %d of this node's %d shards", r.Shards-r.Waiting, r.Shards)
	}
	return all
}
