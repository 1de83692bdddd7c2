package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/seal"
	"osteon/node/keys"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	escrowFirst = 2 * time.Minute // after its start, a node has that long to write a table
	escrowOld   = 24 * time.Hour  // something keeps this node from writing a table
	// rootKeyFresh is for how long a node reminds of copies of its root.key after it was renewed.
	rootKeyFresh = 30 * 24 * time.Hour
)

// backupConcerns reports whether the keys would survive the loss of the nodes: the state of the
// automatic backup, a manual backup that has gone stale, and a recovery key that is still on the node.
func (rep *Reporter) backupConcerns(ctx context.Context) []Finding {
	var found findings
	note := found.note
	rep.examineEscrow(note)
	rep.examineManualBackup(ctx, note)
	rep.examineRecoveryKey(note)
	rep.examineRestore(&found)
	if fault := rep.cfg.Keys.EpochFault(); fault != nil {
		note("key change", HealthBad, "Repair the disk and restart the node. If this finding returns, run osteon backup, stop the node, move the named directory out of the data directory, and start the node.",
			"osteon erase finish cannot complete, because %v", fault)
	}
	return found
}

// examineManualBackup compares the last manual backup with the events that make a backup stale.
func (rep *Reporter) examineManualBackup(ctx context.Context, note noting) {
	const check = "key backup"
	written, err := lastTime(rep.cat, setting.KeyExports)
	if err == nil && written.IsZero() {
		return
	}
	unlinked, uerr := lastTime(rep.cat, setting.Unlinked)
	epoch, eerr := rep.cat.KeyEpoch(ctx)
	local := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	switch err := errors.Join(err, uerr, eerr); {
	case err != nil:
		note(check, HealthUnknown, "", "%v", err)
	case unlinked.After(written):
		remedy := "Write a new backup with osteon backup."
		if !rep.cat.Reached(seal.LineageEdition) {
			remedy = "Run osteon upgrade finalize, then write a new backup with osteon backup."
		}
		note(check, HealthBad, remedy, "the last manual backup, of %s, is stale: it may not open packs that were resealed up to %s", local(written), local(unlinked))
	case epoch.At.After(written):
		note(check, HealthWarn, "Write a new backup with osteon backup, and destroy the older ones.",
			"the last manual backup, of %s, is stale: it predates osteon erase finish or key rotate on %s, so it may still open erased studies in old copies of the shards", local(written), local(epoch.At))
	case !rep.cat.Reached(seal.LineageEdition):
		note(check, HealthWarn, "Run osteon upgrade finalize when all nodes run this release. Then check your backup with osteon key verify.",
			"until the upgrade is finalized, a reseal makes manual backups stale; reseals that only save space are held back")
	default:
		note(check, HealthGood, "", "the last manual backup was written on %s", local(written))
	}
}

func (rep *Reporter) examineRecoveryKey(note noting) {
	besideRoot, inDir := keys.RecoveryKeyPlaces(rep.env.FS, rep.member.Dir())
	for _, path := range []string{inDir, besideRoot} {
		if statefile.Exists(rep.env.FS, path) {
			note("recovery key", HealthWarn, "Copy the file to a safe place outside the ring, then delete it here.",
				"%s is still on this node, where it would be lost or stolen together with the data", path)
			return
		}
	}
}

// lastTime returns the last of the times that a setting lists, or the zero time if there is none.
func lastTime(cat *catalog.Catalog, key setting.Key[[]time.Time]) (time.Time, error) {
	times, err := key.Get(cat)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return time.Time{}, err
	}
	if len(times) == 0 {
		return time.Time{}, nil
	}
	return times[len(times)-1], nil
}

// examineEscrow finds whether keys and decisions outlive the root keys of the nodes.
func (rep *Reporter) examineEscrow(note noting) {
	const check = "key escrow"
	fault, auditFault := rep.cfg.Keys.EscrowFault(), rep.cfg.Keys.AuditEscrowFault()
	switch e, err := rep.cfg.Keys.Escrow(); {
	case err != nil:
		note(check, HealthUnknown, "", "%v", err)
	case len(e.Recipients) == 0:
		note(check, HealthWarn, "Turn on the automatic key backup with osteon key escrow --save-recovery-key FILE, and keep that file outside the ring.", "%s", rep.unkept())
	case rep.id.Witness:
		note(check, HealthGood, "", "the data nodes keep a key backup for %d recipients", len(e.Recipients))
	case fault != nil:
		note(check, HealthBad, "Remove the cause. The node tries again every ten seconds.", "the automatic key backup has stopped: %v", fault)
	case auditFault != nil:
		note(check, HealthWarn, "Remove the cause, and run osteon audit verify. The node tries again by itself.", "the automatic backup of the audit log has stopped: %v", auditFault)
	case (e.Written.IsZero() || rep.env.Now().Sub(e.Written) > escrowOld) && rep.env.Now().Sub(rep.member.Started()) < escrowFirst:
		note(check, HealthGood, "", "the node has just started and is about to write its key backup")
	case e.Written.IsZero() || rep.env.Now().Sub(e.Written) > escrowOld:
		note(check, HealthWarn, "The node writes this file automatically, the first time within a minute. Check the node's log for the error.", "%s is missing or older than a day", rep.member.Path(keys.EscrowFile))
	default:
		audit := ""
		if at, behind := keys.AuditFileBehind(rep.env.FS, rep.member.Dir()); behind {
			audit = fmt.Sprintf("; %s ends at %s, so copy the folder audit.more with it", keys.AuditFile, at.Local().Format(time.DateTime))
		}
		note(check, HealthGood, "", "key backup written at %s for %d recipients%s", e.Written.Local().Format(time.DateTime), len(e.Recipients), audit)
	}
}

// unkept says what could not be read without the nodes' root keys where there is no escrow. An export of the keys does not make that good: the ring
// cannot know where the file is, and it has no key of what was sealed since.
func (rep *Reporter) unkept() string {
	if last, err := lastTime(rep.cat, setting.KeyExports); err == nil && !last.IsZero() {
		return fmt.Sprintf("the last manual backup was written to a file on %s; if the nodes' root keys are lost, newer studies cannot be read, and older ones need that file, so keep it outside the ring",
			last.Local().Format(time.DateTime))
	}
	return "no key backup is configured; if the nodes' root keys are lost, no image can be read"
}

func (rep *Reporter) examineKeys(note noting) {
	const remedy = "Replace your copies of this node's root.key, and check each with osteon key verify FILE."
	if at := rep.cfg.Keys.RootKeyRenewed(); !at.IsZero() {
		note("root key", worse(rep.env.Now().Sub(at) < rootKeyFresh, false), remedy, "replaced on %s by a key change; older copies of root.key are useless", at.Local().Format(time.DateOnly))
	}
	if erased := rep.cfg.Store.Journal().Stats().ErasedFiles; erased > 0 {
		note("journal", HealthWarn, "Do not restore old copies of journal/. The node fetches missing data from the other nodes.",
			"%d old segments were removed at startup, because every node has destroyed their keys", erased)
	}
}
