package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/bucket"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// Config is what a Keeper needs.
type Config struct {
	// FS is the plain file system, and Dir the node's directory.
	FS        vfs.FS
	Dir       string
	Catalog   *catalog.Catalog
	Vault     *vault.Vault
	RingEpoch uint64
	// A Witness keeps no backup.
	Witness bool
	// CaughtUp reports whether the catalog has caught up with the ring since the start.
	CaughtUp func() bool
	// Room returns an error if the node's disk has no room for a copy of the databases.
	Room func() error
	// SaveIdentity brings the file backup/node up to date.
	SaveIdentity func() error
	// AuditSizes and WriteAudit are Sizes and WriteBackupSince of the audit log's replica.Keeper.
	AuditSizes func() map[string]int64
	WriteAudit func(context.Context, io.Writer, map[string]int64) error

	// Copy is the off-ring copy, or nil. Tends reports whether this node writes its backup now. LockFor
	// is how long its files are locked.
	Copy    *bucket.Bucket
	Tends   func(context.Context) (bool, error)
	LockFor time.Duration
	// LockFrom is the clock from which locks count; see offsite.Policy.
	LockFrom func() time.Time
	Shards   Rewritten

	// Now dates the steps. Trusted is a time that has certainly come, and decides what is removed.
	Now, Trusted func() time.Time
	Log          *slog.Logger
}

// A Keeper writes the backups of one node. It is safe for concurrent use.
type Keeper struct {
	cfg         Config
	local, copy *chain
	// hasCopy is set once copy has its bucket.
	hasCopy atomic.Bool
	// leaving is the key epoch before which the node is about to destroy its keys.
	leaving atomic.Uint32
	// beginning counts the generations that are being begun. They need the trail.
	beginning atomic.Int32
	// trials counts the calls of Try.
	trials atomic.Int32
	// leavingCopy is held over LeaveCopy. earlierOnly holds the studies for which that waits.
	leavingCopy sync.Mutex
	earlierOnly []string
}

// Folder returns a node's directory as a place for Open.
func Folder(fs vfs.FS, dir string) *bucket.Bucket { return bucket.InDirectory(fs, dir, Dir) }

// New returns a Keeper.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg}
	k.local = &chain{Keeper: k, in: Folder(cfg.FS, cfg.Dir), turn: make(chan struct{}, 1)}
	k.copy = &chain{Keeper: k, turn: make(chan struct{}, 1)}
	if cfg.Copy != nil {
		k.UseCopy(cfg.Copy, cfg.LockFor)
	}
	return k
}

// UseCopy gives a Keeper without Config.Copy its off-ring copy. Call it at most once, and run
// CopyJob from then on.
func (k *Keeper) UseCopy(in *bucket.Bucket, lockFor time.Duration) {
	k.copy.in, k.copy.lockFor = in, lockFor
	k.hasCopy.Store(true)
}

// CopyJob returns the job that writes the backup in the off-ring copy.
func (k *Keeper) CopyJob() cluster.Job {
	return cluster.Job{Name: "back up the catalog off the ring", Every: every, Step: func(ctx context.Context) error {
		return k.tend(ctx, func() error { return errors.Join(k.copy.advance(ctx), k.copy.auditFault) })
	}}
}

// Jobs returns the Keeper's background work.
func (k *Keeper) Jobs() []cluster.Job {
	jobs := []cluster.Job{{Name: "back up the catalog", Every: every, First: every / 4, Step: k.Flush}}
	if k.cfg.Copy != nil {
		jobs = append(jobs, k.CopyJob())
	}
	return jobs
}

// Recipients returns the public recovery keys. There are none if this node keeps no backup.
func (k *Keeper) Recipients() ([]string, error) {
	list, err := setting.Escrow.Get(k.cfg.Catalog)
	if errors.Is(err, catalog.ErrNotFound) || k.cfg.Witness || !k.cfg.Catalog.Reached(catalog.EditionBackup) {
		return nil, nil
	}
	return list, err
}

// floor returns the oldest key epoch that a generation may need.
func (k *Keeper) floor() uint32 {
	oldest := k.cfg.Vault.Epochs().Oldest
	if k.cfg.Vault.BundleFrom(oldest) == nil { // only an old root key is left of it
		oldest++
	}
	return max(oldest, k.leaving.Load())
}

// Flush brings the node's own backup up to date.
func (k *Keeper) Flush(ctx context.Context) error {
	if !k.cfg.CaughtUp() {
		return ring.ErrNoQuorum
	}
	return k.local.with(ctx, func() error {
		err := k.local.advance(ctx)
		if k.local.now != nil {
			err = errors.Join(err, k.cfg.SaveIdentity())
		}
		if k.beginning.Load() > 0 {
			return err
		}
		old := k.cfg.Now().Add(-trailKept)
		return errors.Join(err, k.local.auditFault, k.cfg.Catalog.TrimTrail(func(index uint64, at time.Time) bool {
			return at.Before(old) && (err != nil || index <= k.local.needs.Load()) || !k.hasCopy.Load() && index <= k.local.needs.Load()
		}))
	})
}

// Extend adds the latest changes and keys to the node's own backup. It begins no generation.
func (k *Keeper) Extend(ctx context.Context) error {
	return k.local.with(ctx, func() error { return k.local.extend(ctx) })
}

// tend runs f if this node writes the backup in the off-ring copy.
func (k *Keeper) tend(ctx context.Context, f func() error) error {
	if !k.hasCopy.Load() || k.cfg.Witness || !k.cfg.CaughtUp() {
		return nil
	}
	return k.copy.with(ctx, func() error {
		tends, err := k.cfg.Tends(ctx)
		if tends {
			return f()
		}
		k.copy.now, k.copy.listed = nil, time.Time{} // another node may go on with it
		k.copy.written.Store(nil)
		return err
	})
}

// Purge removes from the catalog the trail up to a ring time, because it may name erased patients. A
// backup that cannot take those changes now begins a new generation later.
func (k *Keeper) Purge(ctx context.Context, until time.Time) error {
	if k.beginning.Load()+k.trials.Load() > 0 {
		return fmt.Errorf("%w: a backup still reads an old state of the catalog", catalog.ErrRaced)
	}
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := errors.Join(k.Extend(soon), k.tend(soon, func() error { return k.copy.extend(soon) })); err != nil {
		k.cfg.Log.Warn("backup not brought up to date before the change of keys", "err", err)
	}
	return k.cfg.Catalog.TrimTrail(func(_ uint64, at time.Time) bool { return !at.After(until) })
}

// CopyWritten returns when a ring of an earlier epoch last wrote to the off-ring copy.
func (k *Keeper) CopyWritten(ctx context.Context) (time.Time, error) {
	if !k.hasCopy.Load() {
		return time.Time{}, nil
	}
	p, err := NewestBefore(ctx, k.copy.in, k.cfg.Vault, k.cfg.RingEpoch)
	return p.At, err
}

// CopyRows is Backup.Rows for the off-ring copy.
func (k *Keeper) CopyRows(ctx context.Context, since time.Time, take catalog.RowFunc) error {
	return rowsIn(ctx, k.copy.in, k.cfg.Vault, since, take)
}

// Written returns when the node's own backup was last current, or the zero time.
func (k *Keeper) Written() time.Time {
	if at := k.local.written.Load(); at != nil {
		return at.UTC()
	}
	return time.Time{}
}

// Try brings a backup up to date, and passes it to try with the catalog that it must equal. For the
// off-ring copy, it does nothing unless this node writes that backup. If try returns a *DamageError, a
// new generation begins.
func (k *Keeper) Try(ctx context.Context, offRing bool, try func(*Backup, *catalog.Frozen) error) (err error) {
	k.trials.Add(1)
	defer k.trials.Add(-1)
	c, run := k.local, k.local.with
	if offRing {
		c, run = k.copy, k.tend
	}
	var live *catalog.Frozen
	var g generation
	err = run(ctx, func() (err error) {
		if err = errors.Join(c.advance(ctx), c.auditFault); err == nil {
			live, err = k.cfg.Catalog.Freeze()
		}
		if err == nil {
			err = c.extendTo(ctx, live)
		}
		if err != nil || c.now == nil || c.head.Index != live.Index {
			return cmp.Or(err, ErrNone)
		}
		g = *c.now
		return k.cfg.SaveIdentity()
	})
	if live == nil {
		return err
	}
	defer live.Close()
	if err == nil {
		_, err = g.keysFile(ctx)
	}
	if err == nil {
		err = try(&Backup{k.cfg.Vault, &g}, live)
	}
	if errors.As(err, new(*DamageError)) && !errors.Is(err, errOutage) {
		err = errors.Join(err, c.with(ctx, func() error {
			c.damaged, c.listed = g.name, time.Time{}
			return nil
		}))
	}
	return err
}
