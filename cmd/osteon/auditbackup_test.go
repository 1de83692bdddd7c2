package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/node/keys"
)

func TestRescueReadsKeptAuditBackups(t *testing.T) {
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir, identity := t.TempDir(), filepath.Join(t.TempDir(), "key")
	recipient, err := keys.SaveRecoveryKey(vfs.Default, identity)
	check(err, os.Mkdir(filepath.Join(dir, "audit.kept"), 0o700))
	plain, err := os.ReadFile("../../dicomsvc/audit/replica/testdata/backup-v1")
	check(err)
	f, err := os.Create(filepath.Join(dir, "audit.kept", "1.age"))
	check(err)
	locked, err := rescue.Lock(f, []string{recipient}, "")
	check(err)
	_, err = locked.Write(plain)
	check(err, locked.Close(), f.Close(), os.WriteFile(filepath.Join(dir, keys.AuditFile), []byte("damaged"), 0o600))
	from, err := bucket.Open(bucket.Config{To: dir})
	check(err)
	for name, source := range map[string]struct {
		dirs   []string
		copies []*bucket.Bucket
	}{"a node": {dirs: []string{dir}}, "a copy": {copies: []*bucket.Bucket{from}}} {
		c := rescueCmd{Out: t.TempDir(), unlockFlags: unlockFlags{Identity: identity}}
		entries, unread, err := c.rescueAudit(t.Context(), strings.NewReader(""), nil, source.dirs, source.copies, slog.New(slog.DiscardHandler))
		if entries != 3 || unread != 1 || err != nil {
			t.Errorf("from %s: %d entries and %d unreadable files (%v), want 3 and 1", name, entries, unread, err)
		}
	}
}
