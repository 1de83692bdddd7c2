//go:build full && long && linux

package main

import (
	"sync"
	"testing"
	"time"
)

// upgradeParts lists the kinds of state that must survive an upgrade. A new kind needs one row.
//
// The parts share one ring and run at the same time. So each part uses its own names, and its own
// hundred of study numbers from 5000 on. The migration has the numbers below firstLoadStudy.
var upgradeParts = []upgradePart{
	{"tokens", 4, oldTokens},
	{"users", 5, oldUsers},
	{"audit log", 5, oldAuditLog},
	{"share links", 5, oldShareLinks},
	{"de-identification", 5, oldProfile},

	{"worklist and steps", 4, oldWorklist},
	{"workitems", 4, oldWorkitem},
	{"patient links", 5, oldPatientLinks},
	{"HL7 senders and log", 5, oldHL7Log},
	{"HL7 orders", 5, oldOrders},
	{"HL7 merge", 5, oldMerge},
	{"HL7 waiting report", 5, oldWaitingReport},

	{"forwarding", 4, oldForwarding},
	{"availability notices", 4, oldAvailabilityNotices},
	{"step notices", 4, oldStepNotices},
	{"rejection notes", 4, oldRejectionNotes},
	{"commitment reports", 4, oldCommitment},
	{"sends", 5, oldSends},
	{"routes", 5, oldRoute},
	{"webhooks", 5, oldWebhook},
	{"HL7 outbox", 5, oldOutbox},

	{"migration", 5, oldMigration},
	{"corrections and holds", 4, oldDecisions},
	{"values of a rejected image", 4, oldRejectedValues},
	{"rescue", 4, oldDisks},
	{"continuous backup", 5, oldRecoveryKey},
	{"dense packs", 6, oldDensePacks},
	{"restore in place", 6, oldBackupFolder},
	{"bench", 4, oldBench},
}

const firstLoadStudy = 100

// An upgradePart is one kind of state.
type upgradePart struct {
	name    string
	edition int // the first edition of a release that can store the state
	// store writes the state with the old build, and returns once the ring has it.
	store func(old *upgradeSide) upgradeChecks
}

// upgradeChecks try a part's state with the new build.
type upgradeChecks struct {
	// upgraded runs after the upgrade is finalized.
	upgraded func(now *upgradeSide)
	// restored runs in a ring without images, which the new build restored from the old build's
	// backup. It is nil if that backup does not carry the state.
	restored func(now *upgradeSide)
}

// An upgradeRun holds what the parts share.
type upgradeRun struct {
	whole     *testing.T    // owns the files and servers that outlive a part's subtest
	edition   int           // of the old ring
	token     string        // of an admin, because a ring with users has no anonymous callers
	began     time.Time     // when the parts began to store
	finalized chan struct{} // closed once the upgrade is finalized
	checks    map[string]upgradeChecks
}

// storeParts stores every part that the old ring's edition has.
func storeParts(t *testing.T, r *testRing, program string) *upgradeRun {
	u := &upgradeRun{
		whole: t, began: time.Now(), finalized: make(chan struct{}),
		checks: map[string]upgradeChecks{},
	}
	r.awaitSeen(r.nodes...)
	old := u.side(t, r, program, r.nodes[0])
	var ring struct{ Edition int }
	old.decode(&ring, "upgrade", "check")
	u.edition, u.token = ring.Edition, old.newToken("upgrade", "admin")
	old.settle()

	var mu sync.Mutex
	var parts sync.WaitGroup
	for _, part := range upgradeParts {
		if part.edition > u.edition {
			t.Logf("edition %d cannot store: %s", u.edition, part.name)
			continue
		}
		old.spawn(&parts, "store "+part.name, func(old *upgradeSide) {
			checks := part.store(old)
			mu.Lock()
			defer mu.Unlock()
			u.checks[part.name] = checks
		})
	}
	parts.Wait()
	if len(u.checks) == 0 {
		t.Fatalf("the ring of edition %d stored no part", u.edition)
	}
	old.settle()
	return u
}

// checkUpgraded checks every part, at another node than the one that stored it.
func (u *upgradeRun) checkUpgraded(r *testRing) {
	now := u.side(u.whole, r, osteonBinary(u.whole), r.nodes[len(r.nodes)-1])
	var parts sync.WaitGroup
	for name, checks := range u.checks {
		now.spawn(&parts, "upgraded "+name, checks.upgraded)
	}
	parts.Wait()
}

// checkRestored restores a backup, and checks every part that the backup carries. Call it after
// checkUpgraded, so that no delivery of the restored ring counts for the upgraded ring.
func (u *upgradeRun) checkRestored(backup oldBackup) {
	now := u.restore(u.whole, backup)
	var parts sync.WaitGroup
	for name, checks := range u.checks {
		if checks.restored != nil {
			now.spawn(&parts, "restored "+name, checks.restored)
		}
	}
	parts.Wait()
}
