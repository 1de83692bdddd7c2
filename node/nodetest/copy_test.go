package nodetest

import (
	"bytes"
	"encoding/hex"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/raft/catalog"
)

// Every node copies its part of each pack out of the ring, once. The copies alone, with the keys, give everything back as it was served, and lose what
// was deleted when they have kept it for as long as they should.
func TestOffRingCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const keep = 3 * time.Minute
		s := newScenario(t, 70, 3, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet = config.Duration(time.Second)
			cfg.Copy = config.CopyConfig{To: "/", Keep: config.Duration(keep)}
		})
		ctx := t.Context()
		var stored []*object
		for range 8 {
			stored = append(stored, s.store("a1", false))
		}
		if err := s.load.Settle(true); err != nil {
			t.Fatal(err)
		}
		main := s.node("a1").Node()
		wrong := stored[0]
		if _, err := main.Archive().Correct(ctx, personPrincipal, curate.Decision{
			Correction: catalog.Correction{Kind: catalog.CorrectStudy, Study: wrong.study, Why: "test"}, Values: map[string]string{"AccessionNumber": "RIGHT"},
		}); err != nil {
			t.Fatal(err)
		}
		var copies []*bucket.Bucket
		for _, n := range s.ring.Nodes() {
			b, err := bucket.Open(bucket.Config{To: "/", FS: n.Disk.Mount()})
			if err != nil {
				t.Fatal(err)
			}
			copies = append(copies, b)
		}
		// Each node has a place of its own here. What the first writes there, to tell whose copy it is, makes them one.
		first := 0
		for i, n := range s.ring.Nodes() {
			if id, low := n.Node().ID(), s.ring.Nodes()[first].Node().ID(); bytes.Compare(id[:], low[:]) < 0 {
				first = i
			}
		}
		tell := func(text string, to ...*bucket.Bucket) {
			for _, b := range to {
				if err := b.Put(ctx, "ring", int64(len(text)), strings.NewReader(text), time.Time{}); err != nil {
					t.Fatal(err)
				}
			}
		}
		s.ring.Await("the copy is begun", func() bool {
			f, err := copies[first].Open(ctx, "ring")
			if err != nil {
				return false
			}
			text, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
			if err != nil {
				t.Fatal(err)
			}
			tell(string(text), copies...)
			return true
		})
		copied := func() (copies int64) {
			for _, n := range s.ring.Nodes() {
				status, there := n.Node().Archive().Offsite().Status()
				if !there || status.Looked.IsZero() || status.Waiting > 0 || status.Why != "" {
					return -1
				}
				copies += status.Copied
			}
			return copies
		}
		s.ring.Await("everything is copied", func() bool { return copied() > 0 })
		once := copied()
		leader := s.ring.Leader()
		leader.Kill()
		time.Sleep(time.Second)
		leader.Start()
		s.ring.AwaitReady()
		time.Sleep(70 * time.Second)
		if again := copied(); again > once {
			t.Errorf("%d shards were copied, and %d after a node was started again", once, again)
		}

		main = s.node("a1").Node() // it may have been the leader
		var table bytes.Buffer
		if err := s.node("b1").Node().Keys().WriteTable(ctx, &table); err != nil {
			t.Fatal(err)
		}
		out := vfs.NewMem()
		report, err := rescue.Run(ctx, rescue.Config{FS: out, Table: bytes.NewReader(table.Bytes()), Copies: copies, Out: "out"})
		if err != nil || !report.Whole() || report.Instances != len(stored) || report.Corrected == 0 {
			t.Errorf("rescue from the copies: %+v, %v", report, err)
		}

		// The first node looks after the copy: give it all.
		left := func() (n int64) {
			for _, err := range copies[first].List(ctx, "shards/") {
				if err != nil {
					t.Fatal(err)
				}
				n++
			}
			return n
		}
		for i, b := range copies {
			for o, err := range b.List(ctx, "shards/") {
				if err != nil {
					t.Fatal(err)
				}
				f, err := b.Open(ctx, o.Name)
				if i == first || err != nil {
					continue
				}
				if err := copies[first].Put(ctx, o.Name, o.Size, io.NewSectionReader(f, 0, o.Size), time.Time{}); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, o := range stored {
			if err := main.Archive().Delete(ctx, personPrincipal, curate.Removal{Study: o.study}, "test", true); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(keep / 2)
		if now := left(); now != once {
			t.Errorf("%d shards are in the copy before their time is over, want %d", now, once)
		}
		s.ring.Await("the copy loses what was deleted", func() bool { return left() == 0 })

		// A place that another ring took is left alone.
		tell("another one", copies[first])
		if err := copies[first].Put(ctx, "shards/00/00/00000000000000000000000000000000-0.shard", 1, strings.NewReader("x"), time.Time{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * keep)
		if status, _ := s.ring.Nodes()[first].Node().Archive().Offsite().Status(); !strings.Contains(status.Why, "another ring") || left() != 1 {
			t.Errorf("in the place of another ring %d shards are left, want 1; the node says %q", left(), status.Why)
		}
		s.ring.Close()
	})
}

// What was erased leaves the off-ring copy at once, also what an older pack had of it, while the copy keeps what was only deleted; the certificate
// waits for that. What somebody kept of the copy all the same, as a bucket does that has it locked, opens with no key that is left.
func TestErasedStudyLeavesTheCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 71, 1, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet = config.Duration(time.Second)
			cfg.Copy = config.CopyConfig{To: "/", Keep: config.Duration(24 * time.Hour)}
		})
		s.guard("a1", 0)
		ctx, n := t.Context(), s.node("a1").Node()
		place, err := bucket.Open(bucket.Config{To: "/", FS: s.node("a1").Disk.Mount()})
		if err != nil {
			t.Fatal(err)
		}
		shards := func() (n int) {
			for _, err := range place.List(ctx, "shards/") {
				if err != nil {
					t.Fatal(err)
				}
				n++
			}
			return n
		}
		const canary = "QXCANARYZ7J"
		kept, gone := s.store("a1", false), marked(t, 5003, 1, canary)
		if _, err := putObject(ctx, n, gone); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("both studies are copied", func() bool { return shards() == 2 })
		locked := s.node("a1").Disk.Copy()
		fs := locked.Mount()
		if err := fs.RemoveAll("/osteon/shards"); err != nil {
			t.Fatal(err)
		}
		if ok, err := vfs.Clone(fs, fs, "/shards", "/osteon/shards"); !ok || err != nil {
			t.Fatalf("keep the copy: %t, %v", ok, err)
		}
		ring, table := keyTable(t, n)
		pack := packOf(t, n, gone.study)
		if !opens(t, pack, ring, table[pack.ID], []*Disk{locked}) {
			t.Fatal("the copy does not open with its own key")
		}
		q := catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{gone.study}, Why: "asked for"}
		certificate := func() keys.ErasureCertificate {
			c, err := n.Keys().Certificate(ctx, hex.EncodeToString(q.ID[:]), "")
			if err != nil {
				t.Fatal(err)
			}
			return c.Certificate
		}
		if err := s.request("a1", q); err != nil {
			t.Fatal(err)
		}
		s.outcome("a1", q.ID)
		if err := n.Keys().BeginEpoch(ctx, n.Member().System()); err != nil {
			t.Fatal(err)
		}
		if c := certificate(); c.Complete || len(c.Copies) != 1 || c.Copies[0].Shards != 1 {
			t.Errorf("while the copy has a shard of it: complete %t, copies %+v", c.Complete, c.Copies)
		}
		s.ring.Await("the certificate is complete", func() bool {
			c := certificate()
			if c.Complete && shards() != 1 {
				t.Fatalf("complete with %d shards in the copy: %+v", shards(), c.Copies)
			}
			return c.Complete
		})
		if names := keysOf(t, ring, s.node("a1").Disk).found(t, locked, canary); len(names) > 0 {
			t.Errorf("what was erased can be read in %q", names)
		}
		_, table = keyTable(t, n)
		for id, key := range table {
			if id == pack.ID || opens(t, pack, ring, key, []*Disk{locked}) {
				t.Errorf("the key of pack %s opens what a locked copy has of the erased study", id)
			}
		}
		if len(table) != 1 {
			t.Errorf("%d packs have keys, want that of the study that was kept", len(table))
		}
		s.wantReadable("a1", kept)
		s.ring.Close()
	})
}
