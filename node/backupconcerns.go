package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

// backupConcerns reports whether the keys would survive the loss of the nodes: the state of the
// automatic backup, a manual backup that has gone stale, and a recovery key that is still on the node.
func backupConcerns(ctx context.Context, n *Node) (found []Finding) {
	note := func(check string, h Health, remedy, text string, args ...any) {
		if h == HealthGood {
			remedy = ""
		}
		found = append(found, Finding{Check: check, Health: h, Found: fmt.Sprintf(text, args...), Remedy: remedy})
	}
	n.examineEscrow(note)
	examineManualBackup(ctx, n, note)
	examineRecoveryKey(n, note)
	return found
}

// examineManualBackup compares the last manual backup with the events that make a backup stale.
func examineManualBackup(ctx context.Context, n *Node, note noting) {
	const check = "key backup"
	written, err := lastTime(n.cat, settingExports)
	if err == nil && written.IsZero() {
		return
	}
	unlinked, uerr := lastTime(n.cat, dicomsvc.SettingUnlinked)
	epoch, eerr := n.cat.KeyEpoch(ctx)
	local := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	switch err := errors.Join(err, uerr, eerr); {
	case err != nil:
		note(check, HealthUnknown, "", "%v", err)
	case unlinked.After(written):
		remedy := "Write a new backup with osteon backup."
		if !n.cat.Reached(dicomsvc.LineageEdition) {
			remedy = "Run osteon upgrade finalize, then write a new backup with osteon backup."
		}
		note(check, HealthBad, remedy, "the last manual backup, of %s, is stale: it may not open packs that were resealed up to %s", local(written), local(unlinked))
	case epoch.At.After(written):
		note(check, HealthWarn, "Write a new backup with osteon backup, and destroy the older ones.",
			"the last manual backup, of %s, is stale: it predates osteon erase finish on %s, so it may still open erased studies in old copies of the shards", local(written), local(epoch.At))
	case !n.cat.Reached(dicomsvc.LineageEdition):
		note(check, HealthWarn, "Run osteon upgrade finalize when all nodes run this release. Then check your backup with osteon key verify.",
			"until the upgrade is finalized, a reseal makes manual backups stale; reseals that only save space are held back")
	default:
		note(check, HealthGood, "", "the last manual backup was written on %s", local(written))
	}
}

func examineRecoveryKey(n *Node, note noting) {
	besideRoot, inDir := recoveryKeyPlaces(n.cfg, n.env)
	for _, path := range []string{inDir, besideRoot} {
		if fileExists(n.env.FS, path) {
			note("recovery key", HealthWarn, "Copy the file to a safe place outside the ring, then delete it here.",
				"%s is still on this node, where it would be lost or stolen together with the data", path)
			return
		}
	}
}

// lastTime returns the last of the times that a setting lists, or the zero time if there is none.
func lastTime(cat *catalog.Catalog, setting string) (time.Time, error) {
	value, err := cat.Setting(setting)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return time.Time{}, err
	}
	times := strings.Fields(string(value))
	if len(times) == 0 {
		return time.Time{}, nil
	}
	return time.Parse(time.RFC3339, times[len(times)-1])
}
