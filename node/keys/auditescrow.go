package keys

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/bucket"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// AuditFile is the name of the encrypted backup of the audit log, beside EscrowFile. It is a
	// file of its own, so that a large log never delays the backup of the keys.
	AuditFile = "audit.age"
	// KeptAuditDir holds former AuditFiles with entries that the node's store has lost. The off-ring
	// copy has a directory of the same name.
	KeptAuditDir = "audit.kept"
	// auditSizesFile has the size of each log in AuditFile, because the node cannot decrypt that file.
	auditSizesFile     = "audit.sizes"
	auditSizesMagic    = "OSTAUDS\x01"
	auditSizesBytesMax = 64 << 20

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
	const name = "back up the audit log"
	path := k.m.Path(AuditFile)
	for range cluster.Ticks(ctx, escrowLook) {
		recipients, err := setting.Escrow.Get(k.cat)
		if !k.m.CaughtUp() || err != nil && !errors.Is(err, catalog.ErrNotFound) { // escrowLoop reports it
			continue
		}
		entries, exists := k.cfg.AuditEntries(), statefile.Exists(k.env.FS, path)
		switch {
		case len(recipients) == 0 && exists:
			err = errors.Join(k.env.FS.RemoveAll(k.m.Path(auditPartsDir)), k.env.FS.Remove(path))
		case len(recipients) == 0 || entries == 0:
			k.m.Jobs().Forget(name)
			continue
		case slices.Equal(recipients, lastFor) && (exists && entries == lastEntries || k.env.Now().Sub(at).Abs() < rest):
			continue
		default:
			at, lastFor = k.env.Now(), recipients
			err = k.writeAuditEscrow(ctx, recipients)
			if rest = max(escrowEvery, auditShare*min(k.env.Now().Sub(at), time.Hour)); err == nil {
				lastEntries, rest = entries, k.restAfter(AuditFile, rest)
				if k.isLarge(AuditFile) {
					rest = auditPartEvery
				}
				if statefile.Exists(k.env.FS, k.m.Path(auditPartName(1))) {
					lastEntries = 0 // AuditFile must catch up even if no further record comes
				}
			}
		}
		if err == nil {
			k.auditFault.Store(nil)
		} else if ctx.Err() == nil {
			k.auditFault.Store(&err)
		}
		k.m.Jobs().Report(ctx, name, err)
	}
}

// writeAuditEscrow replaces AuditFile, or adds a part to it. It first moves the old files to
// KeptAuditDir, unless the store is known to have all their entries.
func (k *Keeper) writeAuditEscrow(ctx context.Context, recipients []string) error {
	if err := k.roomToCopy("a backup of the audit log", member.AuditDir); err != nil {
		return err
	}
	sizes := k.cfg.AuditSizes()
	if !k.coversAuditFile(sizes) {
		if err := k.keepAuditFiles(); err != nil {
			return fmt.Errorf("keep the older backup: %w", err)
		}
	}
	body, err := json.Marshal(sizes)
	if err != nil {
		return err
	}
	if err := statefile.Write(k.env.FS, k.m.Path(auditSizesFile), statefile.Summed(auditSizesMagic, body)); err != nil {
		return err
	}
	if chain := k.openAuditChain(recipients); chain != nil {
		return k.writeAuditPart(ctx, chain, sizes)
	}
	if err := k.writeLocked(ctx, AuditFile, recipients, k.cfg.WriteAudit); err != nil {
		return err
	}
	return k.beginAuditChain(recipients, sizes)
}

// coversAuditFile reports whether logs of these sizes have all entries of AuditFile. It returns
// false if auditSizesFile cannot be read.
func (k *Keeper) coversAuditFile(sizes map[string]int64) bool {
	var held map[string]int64
	raw, err := statefile.Read(k.env.FS, k.m.Path(auditSizesFile), auditSizesBytesMax)
	if body, ok := statefile.Unsummed(auditSizesMagic, raw); err != nil || !ok || json.Unmarshal(body, &held) != nil {
		return false
	}
	for log, size := range held {
		if sizes[log] < size {
			return false
		}
	}
	return true
}

// keepAuditFiles moves AuditFile and its parts to KeptAuditDir, under names that keep their order.
func (k *Keeper) keepAuditFiles() error {
	// The random part keeps the names of different nodes apart in the off-ring copy.
	stem := k.env.Now().UTC().Format("20060102T150405Z-") + rand.Text()[:8]
	names, err := AuditFiles(k.env.FS, k.m.Dir())
	for i := 0; i < len(names) && err == nil; i++ {
		if part, ok := strings.CutPrefix(names[i], auditPartsDir+"/"); ok {
			err = k.keepAuditFile(names[i], stem+"_"+part)
		} else if names[i] == AuditFile {
			err = k.keepAuditFile(AuditFile, stem+".age")
		}
	}
	return err
}

func (k *Keeper) keepAuditFile(name, as string) error {
	fs, dir := k.env.FS, k.m.Path(KeptAuditDir)
	path := fs.PathJoin(dir, as)
	if err := errors.Join(fs.MkdirAll(dir, 0o700), statefile.SyncDir(fs, k.m.Dir())); err != nil {
		return err
	}
	if err := fs.Rename(k.m.Path(name), path); err != nil {
		return err
	}
	k.env.Log.Warn("the audit store may lack records of its last backup, so that backup is kept", "file", path)
	return errors.Join(statefile.SyncDir(fs, dir), statefile.SyncDir(fs, k.m.Dir()))
}

// AuditFiles returns the names of the audit log's backups in a node's directory. AuditFile comes
// first, and then its parts. The names are relative to dir, and use slashes.
func AuditFiles(fs vfs.FS, dir string) (names []string, err error) {
	if _, err := fs.Stat(fs.PathJoin(dir, AuditFile)); !oserror.IsNotExist(err) {
		names = append(names, AuditFile)
	}
	for _, folder := range []string{auditPartsDir, KeptAuditDir} {
		files, unlisted := fs.List(fs.PathJoin(dir, folder))
		if !oserror.IsNotExist(unlisted) {
			err = errors.Join(err, unlisted)
		}
		slices.Sort(files)
		for _, name := range files {
			if strings.HasSuffix(name, ".age") {
				names = append(names, folder+"/"+name)
			}
		}
	}
	return names, err
}

// AuditEscrowFault returns why the last automatic backup of the audit log failed, or nil.
func (k *Keeper) AuditEscrowFault() error {
	if fault := k.auditFault.Load(); fault != nil {
		return *fault
	}
	return nil
}

// An auditCopy describes the last upload of one backup.
type auditCopy struct {
	written, at, lockedUntil time.Time
}

// copyAudit uploads the backups of the audit log. It replaces AuditFile only after the kept ones.
func (k *Keeper) copyAudit(ctx context.Context, to *bucket.Bucket, until time.Time) error {
	names, err := AuditFiles(k.env.FS, k.m.Dir())
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		// A part fits only this node's AuditFile. The copy has its records in the continuous backup.
		if strings.HasPrefix(name, auditPartsDir+"/") {
			continue
		}
		if err := k.copyAuditFile(ctx, to, name, until); err != nil {
			return err
		}
	}
	return nil
}

// copyAuditFile uploads a backup if it has changed and auditCopyRate allows, or if half of the lock
// of the last upload is over.
func (k *Keeper) copyAuditFile(ctx context.Context, to *bucket.Bucket, name string, until time.Time) error {
	f, err := k.env.FS.Open(k.m.Path(name))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	now := k.m.Clocks().Machine() // locks count from it
	if value, ok := k.auditCopied.Load(name); ok {
		last := value.(auditCopy)
		age := now.Sub(last.at)
		changed := !info.ModTime().Equal(last.written) && age.Hours()/24 >= float64(info.Size())/auditCopyRate
		if !changed && (last.lockedUntil.IsZero() || age < last.lockedUntil.Sub(last.at)/2) {
			return nil
		}
	} else if locked, ok := k.hasCopyOf(ctx, to, name, info.Size(), until); ok {
		k.auditCopied.Store(name, auditCopy{info.ModTime(), now, locked})
		return nil
	}
	if err := to.Put(ctx, name, info.Size(), f, until); err != nil {
		return err
	}
	k.auditCopied.Store(name, auditCopy{info.ModTime(), now, until})
	return nil
}

// hasCopyOf reports whether an earlier process has uploaded a large file, and its lock is less than
// half over. until is the end of a new lock, or zero.
func (k *Keeper) hasCopyOf(ctx context.Context, to *bucket.Bucket, name string, size int64, until time.Time) (locked time.Time, ok bool) {
	if !k.isLarge(name) {
		return locked, false
	}
	if have, err := to.Size(ctx, name); err != nil || have != size || until.IsZero() {
		return locked, err == nil && have == size
	}
	locked, err := to.Locked(ctx, name)
	now := k.m.Clocks().Machine()
	return locked, err == nil && locked.Sub(now) > until.Sub(now)/2
}
