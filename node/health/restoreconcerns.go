package health

import (
	"cmp"
	"time"

	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// backupLate is when a continuous backup that takes no steps gets a warning.
	backupLate = 5 * time.Minute
	// proofGrace is how long a trial restore may take, or be late.
	proofGrace = 24 * time.Hour
)

// examineRestore reports a restore that is under way, and whether the next one would work.
func (rep *Reporter) examineRestore(all *findings) {
	note := all.note
	local := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	state, err := setting.Restoring.Get(rep.cat)
	if old := rep.member.Path(member.ReplacedDir); err == nil {
		note("restore", HealthWarn, "Follow it with osteon restore status, and end it with osteon restore finish.",
			"a restore has been under way since %s; nothing is deleted, moved, resealed, committed or forwarded", local(state.Began))
	} else if statefile.Exists(rep.env.FS, old) {
		note("restore", HealthWarn, "Delete that folder, or move it to where you keep evidence. Erasing a patient does not remove data from it.",
			"%s holds this node's files from before the restore", old)
	}
	if recipients, _ := setting.Escrow.Get(rep.cat); len(recipients) == 0 || rep.cfg.BackedUp == nil || !rep.cat.Reached(catalog.EditionBackup) {
		return // other checks report these
	}
	now, started := rep.env.Now(), rep.member.Started()
	if at := rep.cfg.BackedUp(); !rep.id.Witness && now.Sub(cmp.Or(at, started)) > backupLate {
		note("backup", HealthWarn, "Look for a failing job in osteon doctor. The first backup of a large archive takes a while.",
			"this node's continuous backup has not been current since %s", local(cmp.Or(at, started)))
	}
	const check, remedy = "restore proof", "Remove the cause, and run osteon drill restore on that node. A damaged backup is replaced automatically."
	for _, n := range rep.topo.Placed() {
		p, _ := setting.Proofs.Key(n.ID.String()).Get(rep.cat)
		fault := all.keyed(check + "/" + n.Name) // it stays open while the node is down
		switch overdue := rep.cfg.ProveEvery + min(rep.cfg.ProveEvery+time.Minute, proofGrace); {
		case !n.Data:
		case p.Failure() != "":
			fault(check, HealthBad, remedy, "the trial restore on %s failed on %s: %s", n.Name, local(p.At), p.Failure())
		case p.Proved.IsZero(): // the first trial comes within minutes, and its job reports an error
		case rep.cfg.ProveEvery > 0 && now.Sub(p.Proved) > overdue:
			fault(check, HealthWarn, "Run osteon drill restore on that node.", "no trial restore has succeeded on %s since %s", n.Name, local(p.Proved))
		case n.ID == rep.id.Node:
			note(check, HealthGood, "", "a restore from this node's backup was proved on %s", local(p.Proved))
		}
	}
}

// restoreProved returns when a member last proved a restore, or the zero time.
func (rep *Reporter) restoreProved() (last time.Time) {
	for _, n := range rep.topo.Placed() {
		if p, _ := setting.Proofs.Key(n.ID.String()).Get(rep.cat); p.Proved.After(last) {
			last = p.Proved
		}
	}
	return last
}
