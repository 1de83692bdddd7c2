package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

// openEscrowedAudit opens the automatic backup of the audit log in a directory. It returns nil if
// there is none, or no identity to open it with.
func openEscrowedAudit(dir string, with unlockFlags) (*lockedTable, error) {
	path := filepath.Join(dir, keys.AuditFile)
	if _, err := os.Stat(path); with.Identity == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return openKeys(path, unlockFlags{Identity: with.Identity})
}

// openCopiedAudit is openEscrowedAudit for an off-ring copy.
func openCopiedAudit(ctx context.Context, from *bucket.Bucket, with unlockFlags) (*lockedTable, error) {
	versions, err := from.Versions(ctx, keys.AuditFile)
	if versions = bucket.WithContent(versions); err != nil || len(versions) == 0 || with.Identity == "" {
		return nil, err
	}
	return openCopiedKeys(ctx, from, versions[0], unlockFlags{Identity: with.Identity}, new(bool))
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
			note(dir, add(openEscrowedAudit(dir, c.unlockFlags)))
		}
		for _, from := range copies {
			note(from.String(), add(openCopiedAudit(ctx, from, c.unlockFlags)))
		}
	})
	if err != nil {
		err = fmt.Errorf("write %s: %w; fix the cause and run the same command again", rescuedAuditFile, err)
	}
	return entries, unread, errors.Join(err, ctx.Err())
}

const rescuedAuditFile = "audit.jsonl"
