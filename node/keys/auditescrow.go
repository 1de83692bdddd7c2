package keys

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/bucket"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// AuditFile is the name of the encrypted backup of the audit log, beside EscrowFile. It is a
	// file of its own, so that a large log never delays the backup of the keys.
	AuditFile = "audit.age"

	// auditShare limits the backup of the audit log to a hundredth of the time.
	auditShare = 100
	// auditCopyRate limits its uploads to the off-ring copy, in bytes a day.
	auditCopyRate = 1 << 30
)

// auditEscrowLoop keeps AuditFile up to date for the recipients of the key backup.
func (k *Keeper) auditEscrowLoop(ctx context.Context) {
	if k.self.Witness {
		return
	}
	var (
		lastFor     []string
		lastEntries int64
		at          time.Time
		rest        time.Duration
	)
	path := k.m.Path(AuditFile)
	for range cluster.Ticks(ctx, escrowLook) {
		recipients, err := setting.Escrow.Get(k.cat)
		if !k.m.CaughtUp() || err != nil && !errors.Is(err, catalog.ErrNotFound) { // escrowLoop reports it
			continue
		}
		entries, exists := k.cfg.AuditEntries(), statefile.Exists(k.env.FS, path)
		switch {
		case len(recipients) == 0 && exists:
			err = k.env.FS.Remove(path)
		case len(recipients) == 0 || entries == 0:
			continue
		case slices.Equal(recipients, lastFor) && (exists && entries == lastEntries || k.env.Now().Sub(at).Abs() < rest):
			continue
		default:
			at, lastFor = k.env.Now(), recipients
			if err = k.writeLocked(ctx, AuditFile, recipients, k.cfg.WriteAudit); err == nil {
				lastEntries = entries
			}
			rest = max(escrowEvery, auditShare*min(k.env.Now().Sub(at), time.Hour))
		}
		if err == nil {
			k.auditFault.Store(nil)
		} else if ctx.Err() == nil {
			k.auditFault.Store(&err)
			k.env.Log.Error("automatic backup of the audit log not written", "err", err)
		}
	}
}

// AuditEscrowFault returns why the last automatic backup of the audit log failed, or nil.
func (k *Keeper) AuditEscrowFault() error {
	if fault := k.auditFault.Load(); fault != nil {
		return *fault
	}
	return nil
}

// An auditCopy describes the last upload of AuditFile.
type auditCopy struct {
	written, at, lockedUntil time.Time
}

// copyAudit uploads AuditFile if it has changed and auditCopyRate allows, or if half of the lock of
// the last upload is over.
func (k *Keeper) copyAudit(ctx context.Context, to *bucket.Bucket, until time.Time) error {
	if !statefile.Exists(k.env.FS, k.m.Path(AuditFile)) {
		return nil
	}
	f, err := k.env.FS.Open(k.m.Path(AuditFile))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	now := k.env.Now()
	if last := k.auditCopied.Load(); last != nil {
		age := now.Sub(last.at)
		changed := !info.ModTime().Equal(last.written) && age.Hours()/24 >= float64(info.Size())/auditCopyRate
		if !changed && (last.lockedUntil.IsZero() || age < last.lockedUntil.Sub(last.at)/2) {
			return nil
		}
	}
	if err := to.Put(ctx, AuditFile, info.Size(), f, until); err != nil {
		return err
	}
	k.auditCopied.Store(&auditCopy{info.ModTime(), now, until})
	return nil
}
