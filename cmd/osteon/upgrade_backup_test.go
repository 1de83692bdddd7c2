//go:build full && long && linux

package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"osteon/node"
	"osteon/node/keys"
	"osteon/raft/catalog"
)

// An oldBackup is a backup that the old build wrote.
type oldBackup struct {
	file      string
	identity  string // the file with the recovery key
	recipient string // the public part of that key
}

func (s *upgradeSide) backUp() oldBackup {
	s.t.Helper()
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
	key, err := age.GenerateX25519Identity()
	s.noError(err)
	b := oldBackup{
		file:     filepath.Join(s.whole.TempDir(), "backup.age"),
		identity: savedAs(s.whole, key.String()+"\n"), recipient: key.Recipient().String(),
	}
	s.command("backup", b.file, "--to", b.recipient)
	return b
}

// restore founds a ring of one node from a backup with the new build, and starts it.
func (u *upgradeRun) restore(t *testing.T, b oldBackup) *upgradeSide {
	t.Helper()
	dir := u.whole.TempDir() // a subtest's directory is too long for the name of a socket
	n := newServed(t, dir, "new", "n")
	n.config = savedAs(t, "seal:\n  quiet: 1s\n")
	args := []string{"restore", b.file, "--identity", b.identity, "--name", n.ID, "--site", n.Site}
	var founded node.InitResult
	must(t, &founded, append(args, n.flags()...)...)
	if r := founded.Restored; r == nil || len(r.Refused) > 0 {
		t.Errorf("restore reports %+v", r)
	}
	n.serve(t)
	r := &testRing{dir: dir, nodes: []*testNode{&n.testNode}}
	now := u.side(t, r, osteonBinary(t), &n.testNode)
	now.ring.awaitReady(now.at)
	return now
}

// oldDisks runs a second ring, which is never upgraded. The new build must rescue its images from
// two of its three sites, with each kind of keys.
func oldDisks(old *upgradeSide) upgradeChecks {
	r := startRingOf(old.t, exec.Command(old.program), old.whole.TempDir(), 3, 1,
		"--survive", "site", "--seal-quiet", "1h")
	r.awaitSeen(r.nodes...)
	old = old.side(old.t, r, old.program, r.nodes[0])
	sealed := []instance{old.storeImage(1), old.storeImage(2)}
	for _, in := range sealed {
		old.command("study", "seal", in.study)
	}
	old.settle()
	backup := old.backUp()
	old.command("key", "escrow", backup.recipient)
	escrow := filepath.Join(old.at.Dir, keys.EscrowFile)
	old.await("the node writes its automatic backup for the recovery key", func() bool {
		verify := exec.Command(old.program, "key", "verify", escrow, "--identity", backup.identity,
			"--dir", old.at.Dir)
		verify.Env = cleanEnv()
		return verify.Run() == nil
	})
	unsealed := old.storeImage(3)
	r.stop()

	return upgradeChecks{upgraded: func(now *upgradeSide) {
		left := []string{r.nodes[0].Dir, r.nodes[2].Dir}
		rescue := func(flags ...string) (out string) {
			out = filepath.Join(now.t.TempDir(), "out")
			args := []string{"rescue", "--shards", strings.Join(left, ","), "--out", out}
			now.execute(append(args, flags...)...)
			return out
		}
		wantFiles := func(with, out string, want ...instance) {
			for _, in := range want {
				got, err := os.ReadFile(filepath.Join(out, in.study, in.series, in.uid+".dcm"))
				if err != nil || !bytes.HasSuffix(got, in.data) {
					now.t.Errorf("a rescue with %s does not give back %s: %v", with, in.uid, err)
				}
			}
		}
		wantFiles("the root keys", rescue(), append(sealed, unsealed)...)
		for _, dir := range left {
			now.noError(os.Remove(filepath.Join(dir, "root.key")))
		}
		wantFiles("the automatic backup", rescue("--keys", escrow, "--identity", backup.identity),
			sealed...)

		next := now.restore(now.t, backup)
		rescue("--keys", backup.file, "--identity", backup.identity, "--original",
			"--store", next.at.AET+"@"+next.at.DIMSE)
		for _, in := range sealed {
			next.ring.checkReadable(next.at, in)
		}
	}}
}

// oldRecoveryKey checks that the continuous backup begins or goes on by itself, and holds all that
// the old build stored.
func oldRecoveryKey(old *upgradeSide) upgradeChecks {
	old.command("key", "escrow", "--save-recovery-key", filepath.Join(old.whole.TempDir(), "key"))
	if old.edition >= catalog.EditionBackup {
		old.command("drill", "restore")
	}
	return upgradeChecks{upgraded: func(now *upgradeSide) { now.command("drill", "restore") }}
}
