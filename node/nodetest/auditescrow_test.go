package nodetest

import (
	"bytes"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/node"
	"osteon/node/health"
	"osteon/node/keys"
)

// A loneAudit is a ring of one node, whose automatic backup has a read by alice.
type loneAudit struct {
	*scenario
	a   *Node
	dir string
	key *age.X25519Identity
}

func withLoneAudit(t *testing.T, test func(*testing.T, loneAudit)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := loneAudit{scenario: newScenario(t, 75, 1, 1, nil)}
		s.a = s.node("a1")
		s.dir = s.a.Config().Dir + "/"
		var err error
		//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
		s.key, err = age.GenerateX25519Identity()
		s.succeed(err)
		s.set("ring/escrow", s.key.Recipient().String())
		s.backUpRead("alice")
		test(t, s)
	})
}

func (s loneAudit) succeed(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s loneAudit) content(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(s.dir + name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// backupHas reports whether a backup of the audit log has a read by a user.
func (s loneAudit) backupHas(name, user string) bool {
	locked, err := s.content(s.a.Env().FS, name)
	if err != nil {
		return false
	}
	plain, err := age.Decrypt(bytes.NewReader(locked), s.key)
	s.succeed(err)
	var lines strings.Builder
	s.succeed(replica.NewSalvage(&lines).AddBackup(s.Context(), plain))
	return strings.Contains(lines.String(), `"user":"`+user+`"`)
}

func (s loneAudit) backUpRead(user string) {
	s.Helper()
	recordRead(s.T, s.a, user)
	s.ring.Await("the backup has "+user, func() bool { return s.backupHas(keys.AuditFile, user) })
}

func (s loneAudit) restart(meanwhile func(vfs.FS) error) {
	s.a.Stop()
	s.succeed(meanwhile(s.a.Disk.Mount()))
	s.a.Start()
	s.ring.AwaitReady()
}

func (s loneAudit) beginEpoch() {
	s.succeed(s.a.Node().Keys().BeginEpoch(s.Context(), s.a.Node().Member().System()))
}

func (s loneAudit) awaitEpochEnd() {
	s.ring.Await("old keys are destroyed", func() bool { return s.ring.Logged("old keys destroyed") })
}

func (s loneAudit) setStoreAside(fs vfs.FS) error {
	return fs.Rename(s.dir+"audit", s.dir+"audit.damaged.1")
}

func TestAuditBackupOutlivesTheStore(t *testing.T) {
	withLoneAudit(t, func(t *testing.T, s loneAudit) {
		s.restart(s.setStoreAside)
		s.backUpRead("bob")
		s.restart(func(vfs.FS) error { return nil }) // this loses nothing, so it keeps no file
		s.backUpRead("carol")
		kept, err := s.a.Env().FS.List(s.dir + "audit.kept")
		if err != nil || len(kept) != 1 || !s.backupHas("audit.kept/"+kept[0], "alice") {
			t.Fatalf("kept backups: %q, %v; want one with alice", kept, err)
		}
		to, err := bucket.Open(bucket.Config{To: t.TempDir()})
		s.succeed(err)
		_, err = s.a.Node().Keys().CopyEscrow(t.Context(), to, time.Time{})
		s.succeed(err)
		_, err = to.Size(t.Context(), "audit.kept/"+kept[0])
		s.succeed(err)
	})
}

func TestAuditBackupLeavesTheReserve(t *testing.T) {
	withLoneAudit(t, func(t *testing.T, s loneAudit) {
		s.a.Disk.SetFree(1<<30, 1<<40)
		recordRead(t, s.a, "bob")
		s.awaitConcern("key escrow", health.HealthWarn, "no room")
		if !s.backupHas(keys.AuditFile, "alice") || s.backupHas(keys.AuditFile, "bob") {
			t.Error("the backup changed on a full disk")
		}
		s.a.Disk.SetFree(1<<39, 1<<40)
		s.backUpRead("carol")
	})
}

func TestDamagedAuditStoreOutlivesAKeyEpoch(t *testing.T) {
	withLoneAudit(t, func(t *testing.T, s loneAudit) {
		s.restart(s.setStoreAside)
		s.beginEpoch()
		s.awaitEpochEnd()
		names, err := s.a.Env().FS.List(s.dir + "audit.damaged.1")
		if err != nil || len(names) == 0 {
			t.Fatalf("files of the damaged store: %q, %v", names, err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, "marker.") { // empty files; Pebble reads only their names
				continue
			}
			if _, err := s.content(s.a.Node().Member().Vault().FS(), "audit.damaged.1/"+name); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestAuditStoreThatBlocksAKeyEpochIsNamed(t *testing.T) {
	withLoneAudit(t, func(t *testing.T, s loneAudit) {
		s.restart(func(vfs.FS) error {
			s.a.Disk.Watch(func(_ Op, name string) error {
				if strings.Contains(name, s.dir+"audit/") {
					return syscall.EACCES
				}
				return nil
			})
			return nil
		})
		s.beginEpoch()
		s.awaitConcern("key change", health.HealthBad, "audit store")
		s.restart(func(fs vfs.FS) error { // the remedy
			s.a.Disk.Watch(func(Op, string) error { return nil })
			return fs.Rename(s.dir+"audit", "/moved")
		})
		s.awaitEpochEnd()
	})
}

func TestRestorePrefersANewerContinuousBackup(t *testing.T) {
	withLoneAudit(t, func(t *testing.T, s loneAudit) {
		m := s.a.Node().Member()
		old := rescue.TableHead{Ring: m.Self().Ring, Applied: m.Catalog().Applied(), Made: time.Now().Add(-time.Hour)}
		s.set("ring/later", "yes")
		time.Sleep(30 * time.Second)
		foreign, ahead := old, old
		foreign.Ring[0], ahead.Applied, ahead.Made = ^old.Ring[0], old.Applied+1000, time.Now().Add(time.Hour)
		open := func(head rescue.TableHead) (*node.Remains, error) {
			return node.OpenBackupBeside(t.Context(), s.a.Env(), s.key.String(), "/scratch", s.dir, head)
		}
		if r, err := open(foreign); r != nil || err == nil {
			t.Fatalf("the backup of another ring was not refused: %v", err)
		}
		r, err := open(old)
		s.succeed(err)
		defer r.Close()
		if !r.NewerThan(old) || r.NewerThan(ahead) {
			t.Errorf("newer than an earlier table: %t, than a later one: %t", r.NewerThan(old), r.NewerThan(ahead))
		}
		var table bytes.Buffer
		s.succeed(r.WriteKeyTable(t.Context(), &table))
		log, err := r.OpenBackedUpAudit()
		s.succeed(err)
		defer log.Close()
		next := New(t, Config{Seed: 2})
		defer next.Close()
		n := next.Insert("new", "a", NewDisk())
		made, err := node.Init(t.Context(), n.Config(), n.Env(), node.InitRequest{NodeName: "new", Site: "a", Backup: io.MultiReader(&table, log)})
		s.succeed(err)
		if got := made.Restored; got.Applied <= old.Applied || got.AuditEntries == 0 || len(got.Refused) > 0 {
			t.Errorf("restored %+v", got)
		}
	})
}
