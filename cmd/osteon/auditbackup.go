package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit/replica"
	"osteon/erasure/bucket"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/keys"
)

// copyAudit appends the audit log to a backup. A node of an older release has none.
func copyAudit(ctx context.Context, client *admin.Client, w io.Writer) error {
	r, err := client.AuditBackup(ctx)
	if errors.Is(err, admin.ErrOlderNode) {
		return nil
	}
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(w, r)
	return err
}

// escrowedAudits opens the automatic backups of the audit log in a directory, one after the other.
// The caller closes them. It yields nothing without an identity to open them with.
func escrowedAudits(dir string, with unlockFlags) iter.Seq2[*lockedTable, error] {
	return func(yield func(*lockedTable, error) bool) {
		if with.Identity == "" {
			return
		}
		names, err := keys.AuditFiles(vfs.Default, dir)
		if err != nil && !yield(nil, err) {
			return
		}
		for _, name := range names {
			if !yield(openKeys(filepath.Join(dir, name), unlockFlags{Identity: with.Identity})) {
				return
			}
		}
	}
}

// copiedAudits is escrowedAudits for an off-ring copy. It opens the newest version of each backup.
func copiedAudits(ctx context.Context, from *bucket.Bucket, with unlockFlags) iter.Seq2[*lockedTable, error] {
	return func(yield func(*lockedTable, error) bool) {
		newest := func(versions []bucket.Version, err error) bool {
			if versions = bucket.WithContent(versions); err != nil || len(versions) == 0 {
				return err == nil || yield(nil, err)
			}
			return yield(openCopiedKeys(ctx, from, versions[0], unlockFlags{Identity: with.Identity}, new(bool)))
		}
		if with.Identity != "" && newest(from.Versions(ctx, keys.AuditFile)) {
			from.ListVersions(ctx, keys.KeptAuditDir+"/")(newest)
		}
	}
}

// rescueAudit merges the audit records of all sources into one file. backup is the part of the key
// backup that follows the key table. It returns the number of entries and of unreadable sources.
func (c rescueCmd) rescueAudit(ctx context.Context, backup io.Reader, nodes []*node.Remains, dirs []string, copies []*bucket.Bucket, log *slog.Logger) (entries int64, unread int, err error) {
	if err := os.MkdirAll(c.Out, 0o700); err != nil {
		return 0, 0, err
	}
	entries, err = replica.SalvageTo(vfs.Default, filepath.Join(c.Out, rescuedAuditFile), func(s *replica.Salvage) {
		note := func(from string, err error) {
			if err != nil {
				unread++
				log.Warn("audit records of one source not rescued in full", "from", from, "err", err)
			}
		}
		add := func(file *lockedTable, err error) error {
			if file == nil {
				return err
			}
			defer file.Close()
			return s.AddBackup(ctx, file)
		}
		note("the key backup", s.AddBackup(ctx, backup))
		for _, n := range nodes {
			note(n.Dir(), n.SalvageAudit(ctx, s))
		}
		for _, dir := range dirs {
			for file, err := range escrowedAudits(dir, c.unlockFlags) {
				note(dir, add(file, err))
			}
		}
		for _, from := range copies {
			for file, err := range copiedAudits(ctx, from, c.unlockFlags) {
				note(from.String(), add(file, err))
			}
		}
	})
	if err != nil {
		err = fmt.Errorf("write %s: %w; fix the cause and run the same command again", rescuedAuditFile, err)
	}
	return entries, unread, errors.Join(err, ctx.Err())
}

const rescuedAuditFile = "audit.jsonl"
