//go:build full && long

package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/shard"
	"osteon/node/config"
)

// A missedCopy is a ring of three sites with one dense study. Its off-ring copy has the earlier pack,
// and cannot get the first shard of the dense one.
type missedCopy struct {
	rehearsal
	offRing, blocked string
	images           []instance
}

func shardsIn(dir string) (names []shard.Name) {
	for e, err := range shard.List(vfs.Default, filepath.Join(dir, "shards")) {
		if err == nil {
			names = append(names, shard.Name{Encode: e.Encode, Index: e.Index})
		}
	}
	return names
}

func newMissedCopy(t *testing.T) missedCopy {
	dir, m := t.TempDir(), missedCopy{offRing: t.TempDir()}
	for _, id := range []string{"a1", "b1", "c1"} {
		writeDevConfig(t, dir, id, func(c *config.Config) { c.Copy.To = m.offRing })
	}
	m.rehearsal = rehearseOn(startRingIn(t, dir, 3, 1, "--survive", "site", "--seal-quiet", "1h"))
	source := realSlices(t)
	source.send(t, m.nodes[0], 9, 40)
	for i := range 40 {
		m.images = append(m.images, source(9, i))
	}
	study := m.images[0].study
	m.run(m.nodes[0], "osteon study seal "+study)
	m.await("the copy has the pack", func() bool { return len(shardsIn(m.offRing)) == 2 })
	old := shardsIn(m.offRing)[0].Encode
	m.follow("Prove it") // this brings the backups up to date
	if report := m.sealAndMakeDense(t, []string{study}); report.SavedBytes == 0 {
		t.Fatalf("got %+v", report)
	}
	dense := slices.DeleteFunc(shardsIn(m.nodes[0].Dir), func(n shard.Name) bool { return n.Encode == old })[0].Encode
	m.blocked = shard.Path(vfs.Default, filepath.Join(m.offRing, "shards"), dense, 0)
	m.await("a folder takes the name of the shard", func() bool {
		return errors.Join(os.RemoveAll(m.blocked), os.MkdirAll(m.blocked, 0o700)) == nil
	})
	m.follow("Prove it")
	return m
}

// await is eventually for work that begins only once a minute.
func (m missedCopy) await(what string, ok func() bool) {
	m.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(time.Second) {
		if time.Since(began) > 10*time.Minute {
			m.t.Fatalf("%s: not so after 10 minutes\n%s", what, m.logs())
		}
	}
}

func (m missedCopy) loseAllButTheCopy() {
	m.kill(m.nodes...)
	m.ransack()
	lost := []string{m.blocked}
	for _, n := range m.nodes {
		lost = append(lost, filepath.Join(n.Dir, "shards"))
	}
	for _, path := range lost {
		if err := os.RemoveAll(path); err != nil {
			m.t.Fatal(err)
		}
	}
}

func TestARestoreAndARescueGoBackFromDensePacksThatMissedTheCopy(t *testing.T) {
	t.Parallel()
	m := newMissedCopy(t)
	m.loseAllButTheCopy()

	var report rescue.Report
	out := t.TempDir()
	must(t, &report, "rescue", "--original", "--shards", m.offRing, "--identity", m.words["RECOVERY-KEY"], "--out", out)
	if report.Earlier != 1 || report.Instances != len(m.images) {
		t.Errorf("got %+v", report)
	}
	m.follow(totalLoss)
	for i, in := range m.images {
		m.checkReadable(m.nodes[i%2], in) // the runbook removes the third
		got, err := os.ReadFile(filepath.Join(out, rescue.FileName(in.study), rescue.FileName(in.series), rescue.FileName(in.uid)+".dcm"))
		if err != nil || !bytes.HasSuffix(got, in.data) {
			t.Errorf("%s was not rescued as it was sent: %v", in.uid, err)
		}
	}
}

func TestOldKeysOutlastTheWayFromDensePacksToTheCopy(t *testing.T) {
	t.Parallel()
	m := newMissedCopy(t)
	withOldKeys := func() (places int) {
		for _, dir := range []string{m.offRing, m.nodes[0].Dir, m.nodes[1].Dir, m.nodes[2].Dir} {
			if files, _ := filepath.Glob(filepath.Join(dir, "backup", "*-1", "keys-*")); len(files) > 0 {
				places++
			}
		}
		return places
	}
	m.run(m.nodes[0], "osteon key rotate --reason test")
	m.await("a node says why it waits", func() bool {
		if places := withOldKeys(); places != 4 {
			t.Fatalf("only %d of 4 backups still have the old keys", places)
		}
		nodes, _ := m.nodes[0].admin().BackgroundJobs(t.Context()) // the next round asks again
		for _, n := range nodes {
			if slices.ContainsFunc(n.Jobs, func(j cluster.JobStatus) bool { return strings.Contains(j.Cause, "only an earlier form") }) {
				return true
			}
		}
		return false
	})
	if err := os.Remove(m.blocked); err != nil {
		t.Fatal(err)
	}
	m.await("no backup has the old keys", func() bool { return withOldKeys() == 0 })

	m.blocked = ""
	m.loseAllButTheCopy()
	m.follow(totalLoss)
	for i, in := range m.images {
		m.checkReadable(m.nodes[i%2], in)
	}
}
