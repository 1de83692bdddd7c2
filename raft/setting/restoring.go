package setting

import (
	"cmp"
	"time"

	"osteon/raft/catalog"
)

// Restoring exists from a restore in place until an admin ends it. It needs edition 6.
var Restoring = Key[Restoration]{catalog.SettingRestoring, record[Restoration]()}

// LastRestore is the last restore in place. It resumes for a node that comes back late.
var LastRestore = Key[Restoration]{"backup/restored", record[Restoration]()}

// A Restoration describes a restore in place.
type Restoration struct {
	Version int       `json:"version"`
	Began   time.Time `json:"began"`
	// Backup is the time of the state that was restored.
	Backup time.Time `json:"backup"`
	// Epoch and Index name the newest state that the restore has read, by ring epoch and log index. Newest
	// is its time. Backups from the ring epoch First on are the restore's own.
	Epoch  uint64    `json:"epoch"`
	Index  uint64    `json:"index"`
	First  uint64    `json:"first"`
	Newest time.Time `json:"newest"`
	// Rehearsal is set if the real ring still owns the off-ring copy. Such a restore never ends.
	Rehearsal bool `json:"rehearsal,omitempty"`
}

// Rehearsing reports whether the ring is the rehearsal of a restore.
func Rehearsing(cat *catalog.Catalog) bool {
	r, err := Restoring.Get(cat)
	return err == nil && r.Rehearsal
}

// Proofs holds each node's last trial of a restore, by node ID. It needs edition 6.
var Proofs = Family[Proof]{"backup/proof/", record[Proof]()}

// A Proof is the result of a trial restore.
type Proof struct {
	Version int       `json:"version"`
	At      time.Time `json:"at"`
	// Proved is when the node's last trial without a failure began.
	Proved time.Time `json:"proved,omitzero"`
	// Trials has one entry for the node's own backup, and one for the off-ring copy if the node tends it.
	Trials []Trial `json:"trials"`
}

// A Trial says what one backup gave back.
type Trial struct {
	OffRing bool `json:"off_ring"`
	// Index is the log index at which the restored catalog was compared with the live one.
	Index        uint64 `json:"index"`
	AuditEntries int64  `json:"audit_entries"`
	Studies      int    `json:"studies"`
	Instances    int    `json:"instances"`
	// Uncopied counts the sampled packs that have not reached the off-ring copy yet.
	Uncopied int `json:"uncopied,omitempty"`
	// Unparsed counts the instances that the second parser cannot read. It confirmed the UIDs of the others.
	Unparsed int     `json:"unparsed"`
	Seconds  float64 `json:"seconds"`
	Failure  string  `json:"failure,omitempty"`
}

// Failure returns the first failure of a trial, or "".
func (p Proof) Failure() (why string) {
	for _, t := range p.Trials {
		why = cmp.Or(why, t.Failure)
	}
	return why
}
