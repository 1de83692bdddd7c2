package keys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/bucket"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/setting"
)

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openLargeKeeper returns a keeper to which every backup is large, and a recovery key.
func openLargeKeeper(t *testing.T) (*Keeper, *age.X25519Identity, []string) {
	t.Parallel()
	k := openKeeper(t)
	k.largeBytes = 1
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
	key, err := age.GenerateX25519Identity()
	succeeds(t, err)
	to := []string{key.Recipient().String()}
	succeeds(t, k.m.Do(t.Context(), k.m.System(), setting.Edition.Put(6), setting.Escrow.Put(to)))
	return k, key, to
}

// auditTexts returns the plaintexts of the backups, in the order in which a restore reads them.
func auditTexts(t *testing.T, k *Keeper, key age.Identity) (texts []string) {
	names, err := AuditFiles(k.env.FS, k.m.Dir())
	succeeds(t, err)
	for _, name := range names {
		locked, err := os.ReadFile(k.m.Path(name))
		succeeds(t, err)
		plain, err := age.Decrypt(strings.NewReader(string(locked)), key)
		succeeds(t, err)
		text, err := io.ReadAll(plain)
		succeeds(t, err)
		texts = append(texts, string(text))
	}
	return texts
}

func TestLargeAuditBackupWritesOnlyNewRecords(t *testing.T) {
	k, key, to := openLargeKeeper(t)
	succeeds(t, os.MkdirAll(k.m.Path(member.AuditDir), 0o700))
	var size int64
	k.cfg.AuditSizes = func() map[string]int64 { return map[string]int64{"log": size} }
	k.cfg.WriteAuditSince = func(_ context.Context, w io.Writer, since map[string]int64) error {
		_, err := fmt.Fprintf(w, "%d-%d", since["log"], size)
		return err
	}
	k.cfg.WriteAudit = func(ctx context.Context, w io.Writer) error { return k.cfg.WriteAuditSince(ctx, w, nil) }
	step := func(what string, entries int64, want string) {
		t.Helper()
		size = entries
		succeeds(t, k.writeAuditEscrow(t.Context(), to))
		if got := strings.Join(auditTexts(t, k, key), " "); got != want {
			t.Fatalf("%s: got %s, want %s", what, got, want)
		}
	}
	step("first", 10, "0-10")
	copied, err := bucket.Open(bucket.Config{To: t.TempDir()})
	succeeds(t, err)
	for _, want := range []bool{false, true} {
		if _, got := k.hasCopyOf(t.Context(), copied, AuditFile, 204, time.Time{}); got != want {
			t.Errorf("the off-ring copy has the file: %t, want %t", got, want)
		}
		succeeds(t, k.copyAudit(t.Context(), copied, time.Time{}))
	}
	step("more", 12, "0-10 10-12")
	step("nothing new", 12, "0-10 10-12")
	golden := "OSTAUDC\x01" + `{"recipients":["` + to[0] + `"],"files":[204,205],"sizes":{"log":12}}`
	if got, err := os.ReadFile(k.m.Path(auditChainFile)); !strings.HasPrefix(string(got), golden) {
		t.Errorf("the format has changed: %q, %v", got, err)
	}
	earlier := time.Now().Add(-2 * auditPartEvery)
	succeeds(t, os.Chtimes(k.m.Path(AuditFile), earlier, earlier))
	step("the rate allows a whole file", 12, "0-12")
	step("more", 13, "0-12 12-13")
	succeeds(t, os.Remove(k.m.Path(auditPartName(1))))
	step("a part is lost", 13, "0-13")
	to = append(to, to[0])
	step("other recipients", 14, "0-14")
	step("more", 15, "0-14 14-15")
	step("the store is lost", 1, "0-1 0-14 14-15")
	succeeds(t, k.m.Do(t.Context(), k.m.System(), setting.Edition.Put(5)))
	to = to[:1]
	step("older edition", 2, "0-2 0-14 14-15")
	step("older edition", 3, "0-3 0-14 14-15")
}

func TestLargeKeyTableOutlastsARestart(t *testing.T) {
	k, _, to := openLargeKeeper(t)
	succeeds(t, errors.Join(k.writeEscrow(t.Context(), to), os.Truncate(k.m.Path(EscrowFile), 1<<29)))
	if last := k.lastEscrow(); last != (escrowed{}) {
		t.Errorf("a changed file counts as the last table: %+v", last)
	}
	succeeds(t, k.noteEscrow(to))
	last := k.lastEscrow()
	if now, err := k.escrowDue(last); now != last || last.rest != 12*time.Hour || err != nil {
		t.Errorf("a table is due after a restart: %+v, %v", last, err)
	}
	last.at = last.at.Add(-2 * time.Hour)
	if now, err := k.escrowDue(last); now == last || err != nil {
		t.Errorf("no table is due after two hours: %v", err)
	}
	succeeds(t, k.m.Do(t.Context(), k.m.System(), setting.Escrow.Put(append(to, to[0]))))
	if last := k.lastEscrow(); last != (escrowed{}) {
		t.Errorf("the table stands for other recipients: %+v", last)
	}
}

func TestLargeFilesAloneAreSaidToLag(t *testing.T) {
	dir := t.TempDir()
	warnings := func(size int64) []string {
		for _, name := range []string{EscrowFile, AuditFile} {
			path := filepath.Join(dir, name)
			succeeds(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)))
		}
		return LagWarnings(vfs.Default, dir)
	}
	if got := warnings(largeBytes); got != nil {
		t.Errorf("files that are written hourly: %q", got)
	}
	got := warnings(2 << 30)
	if len(got) != 1 || !strings.Contains(got[0], "48 hours, or 96") {
		t.Errorf("large files: %q", got)
	}
	succeeds(t, os.Mkdir(filepath.Join(dir, auditPartsDir), 0o700))
	chain := statefile.Summed(auditChainMagic, []byte(`{"files":[2147483648,1]}`))
	succeeds(t, os.WriteFile(filepath.Join(dir, auditChainFile), chain, 0o600))
	if _, behind := AuditFileBehind(vfs.Default, dir); behind || warnings(2<<30) == nil {
		t.Error("a missing part counts as present")
	}
	succeeds(t, os.WriteFile(filepath.Join(dir, auditPartName(1)), []byte{1}, 0o600))
	if _, behind := AuditFileBehind(vfs.Default, dir); !behind {
		t.Error("a file with a part counts as complete")
	}
	if got := warnings(2 << 30); got != nil {
		t.Errorf("with the parts of the audit log: %q", got)
	}
}
