// Package keys looks after the ring's encryption keys once they exist. It has four jobs:
//
//   - Key epochs. After an erasure the ring changes its key, and every node destroys the older
//     keys (epoch.go). A signed certificate says how far that has come (erased.go).
//   - Rotations. After a theft the ring replaces its CA, key epoch and session secret (rotate.go).
//   - Key backups. A key table has the key of every pack and the ring's decisions (table.go). Each
//     data node keeps one, encrypted for recipients outside the ring (escrow.go). The audit
//     log is backed up beside it (auditescrow.go).
//   - New rings. A Seed creates a ring from such a table, and makes its recovery key.
//
// The door is Keeper:
//
//	k := keys.New(m, cfg)
//	go k.Run(ctx)
//	err := k.BeginEpoch(ctx, caller)
//
// A key is destroyed only after no pack, file or journal segment needs it. Each step follows from
// the catalog and the vault, so a crash only repeats a step.
package keys

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/erasure"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/local"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// Config gives a Keeper what it needs of the archive. The functions are not called before Run,
// CheckTable or Certificate, so the archive may be opened after New.
type Config struct {
	// RenewJournal moves live instances out of the journal segments that need a key from before the
	// given epoch. It returns how many segments are left.
	RenewJournal func(ctx context.Context, before uint32) (left int, err error)
	// CopyRemains returns the remains of studies in off-ring copies. Studies are catalog.UIDHash values.
	CopyRemains func(ctx context.Context, studies [][32]byte) ([]offsite.Remains, error)
	// RecordRemains names the kinds of records that still name what a request erased. It may be nil.
	RecordRemains func(ctx context.Context, request [16]byte) ([]string, error)
	// Store returns the store of shards.
	Store func() *erasure.Store
	// RewriteAudit writes the files of the audit store anew.
	RewriteAudit func(context.Context) error
	// WriteAudit writes a backup of the audit log in plaintext. AuditEntries changes when the log does.
	WriteAudit   func(context.Context, io.Writer) error
	AuditEntries func() int64
	// WriteAuditSince is WriteAudit for the entries after a result of AuditSizes. It may be nil.
	WriteAuditSince func(context.Context, io.Writer, map[string]int64) error
	// AuditSizes returns the number of signed entries of each log, expired ones included.
	AuditSizes func() map[string]int64
	// Backups returns the node's continuous backups. It may be nil.
	Backups func() Backups
}

// Backups is what a key epoch needs of the continuous backups.
type Backups interface {
	// Extend adds the latest changes and keys to the node's own backup.
	Extend(ctx context.Context) error
	// Purge makes the catalog forget which rows changed up to a ring time.
	Purge(ctx context.Context, until time.Time) error
	// LeaveCopy waits until the backup in the off-ring copy needs no key from before an epoch.
	// It tells report why a long wait goes on.
	LeaveCopy(ctx context.Context, before uint32, report func(error)) error
	// Leave replaces the node's generations by one that needs no key from before an epoch.
	Leave(ctx context.Context, before uint32) error
	// CopyOpensBefore reports whether the off-ring copy still has such keys.
	CopyOpensBefore(ctx context.Context, epoch uint32) (bool, error)
}

// RoomForBackup returns an error unless the disk has room for a copy of the catalog and the audit log.
func (k *Keeper) RoomForBackup() error {
	return k.roomToCopy("a copy of the catalog and the audit log", "catalog", member.AuditDir)
}

// A Keeper runs the key epochs and key backups of one node. It is safe for concurrent use.
type Keeper struct {
	cfg   Config
	m     *member.Member
	self  member.Self
	env   config.Env
	cat   *catalog.Catalog
	ring  *ring.Ring
	link  *link.Link
	local *local.DB
	vault *vault.Vault

	largeBytes int64 // see isLarge

	returning   atomic.Bool           // the node is back with keys that the others have destroyed
	outdated    atomic.Bool           // the node still seals with such keys: see followKeys
	escrowFault atomic.Pointer[error] // why the last automatic key backup failed; nil if it did not
	auditFault  atomic.Pointer[error] // the same for the backup of the audit log
	epochFault  atomic.Pointer[error] // why audit files keep the key epoch from ending; nil if they do not
	auditCopied sync.Map              // an auditCopy for each file name

	beginning sync.Mutex // held over BeginEpoch
	escrowing sync.Mutex // held over writeEscrow, which two loops call
}

// New returns the Keeper of an open member.
func New(m *member.Member, cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, m: m, self: m.Self(), env: m.Env(), largeBytes: largeBytes,
		cat: m.Catalog(), ring: m.Ring(), link: m.Link(), local: m.Local(), vault: m.Vault(),
	}
}

// Run follows the ring's key epochs and keeps the key backup current. It returns when ctx has ended.
func (k *Keeper) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { k.escrowLoop(ctx) })
	loops.Go(func() { k.auditEscrowLoop(ctx) })
	loops.Go(func() { k.keysLoop(ctx) })
	loops.Wait()
}

// IsOutdated reports whether the node uses keys that the others have destroyed, because its
// directory came from an old backup. It must not seal until it has the current keys.
func (k *Keeper) IsOutdated() bool { return k.outdated.Load() }

// IsReturning reports whether the node is still destroying keys that the ring gave up while the
// node was down.
func (k *Keeper) IsReturning() bool { return k.returning.Load() }
