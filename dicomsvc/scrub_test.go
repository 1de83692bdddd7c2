package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/load"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// scrubbed is a cluster whose nodes keep their shards on disks in memory.
type scrubbed struct {
	*cluster
	disks   map[place.NodeID]vfs.FS
	objects map[string][]byte // by SOP Instance UID; each is a study
}

// newScrubbed seals so many studies of size bytes, each in a pack of its own, and drops the journals' copies.
func newScrubbed(t *testing.T, sites []string, studies, size int, adjust func(*dicomsvc.Config, *erasure.Config)) *scrubbed {
	t.Helper()
	var mu sync.Mutex
	s := &scrubbed{disks: map[place.NodeID]vfs.FS{}, objects: map[string][]byte{}}
	s.cluster = newCluster(t, sites, func(c *dicomsvc.Config, e *erasure.Config) {
		mu.Lock()
		defer mu.Unlock()
		if s.disks[c.Self] == nil {
			s.disks[c.Self] = vfs.NewMem()
		}
		e.FS = s.disks[c.Self]
		if len(sites) > 1 {
			c.Survive = func() place.Survive { return place.SurviveSite }
		}
		c.Scrub.Rate, e.Ack.Wait = 1<<30, time.Minute // a busy machine refuses nothing
		if adjust != nil {
			adjust(c, e)
		}
	})
	var putting sync.WaitGroup
	for n, m := range s.nodes {
		putting.Go(func() {
			for i := n; i < studies; i += len(s.nodes) {
				study := fmt.Sprintf("1.2.%d", i+1)
				b := object(t, study, study+".1", study+".1.1", size, "P1")
				mu.Lock()
				s.objects[study+".1.1"] = b
				mu.Unlock()
				if _, err := m.put(b); err != nil {
					t.Errorf("put: %v", err)
				}
			}
		})
	}
	putting.Wait()
	s.settled()
	for n, m := range s.nodes {
		putting.Go(func() {
			for i := n; i < studies; i += len(s.nodes) {
				if err := m.archive.Sealer().SealNow(t.Context(), fmt.Sprintf("1.2.%d", i+1)); err != nil {
					t.Errorf("seal: %v", err)
				}
			}
		})
	}
	putting.Wait()
	for _, m := range s.nodes {
		j := m.archive.Store().Journal()
		for info := range j.Keys {
			j.Drop(info.Key)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	return s
}

// at is one shard of the cluster.
type at struct {
	m     *member
	pack  place.PackID
	name  shard.Name
	root  [32]byte
	slots int
}

// shards lists every shard that the catalog knows, pack by pack.
func (s *scrubbed) shards() (all []at) {
	s.t.Helper()
	for p, err := range s.nodes[0].cat.AllPacks(context.Background()) {
		if err != nil {
			s.t.Fatal(err)
		}
		for i, slot := range p.Placement {
			for _, m := range s.nodes {
				if m.place.ID == slot.Node {
					all = append(all, at{m, p.ID, shard.Name{Encode: p.Encode, Index: i}, p.Roots[i], len(p.Placement)})
				}
			}
		}
	}
	return all
}

func (s *scrubbed) path(a at) string {
	return shard.Path(s.disks[a.m.place.ID], a.m.dir+"/shards", a.name.Encode, a.name.Index)
}

// rot inverts a byte of a shard file.
func (s *scrubbed) rot(a at, off int64) {
	s.t.Helper()
	f, err := s.disks[a.m.place.ID].OpenReadWrite(s.path(a), vfs.WriteCategoryUnspecified)
	if err != nil {
		s.t.Fatal(err)
	}
	var b [1]byte
	_, err = f.ReadAt(b[:], off)
	b[0] ^= 0xff
	if err == nil {
		_, err = f.WriteAt(b[:], off)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		s.t.Fatal(err)
	}
}

// whole returns nil when a shard is on its disk as it was sealed.
func (s *scrubbed) whole(a at) error {
	r, err := shard.Open(s.disks[a.m.place.ID], a.m.dir+"/shards", a.pack, a.name.Encode, a.name.Index)
	if err != nil {
		return err
	}
	defer r.Close()
	root, err := r.Verify(context.Background())
	if err == nil && root != a.root {
		err = shard.ErrRoot
	}
	return err
}

// served reads everything, a part at each node.
func (s *scrubbed) served(when string) {
	s.t.Helper()
	var reading sync.WaitGroup
	for n, m := range s.nodes {
		reading.Go(func() {
			for i, sop := range slices.Sorted(maps.Keys(s.objects)) {
				if want := s.objects[sop]; len(s.objects) > 1 && i%len(s.nodes) != n {
					continue
				} else if got, err := m.fetch(sop); err != nil || !bytes.Equal(got, want) {
					s.t.Errorf("%s: %s at %s: %d bytes, %v", when, sop, m.place.Name, len(got), err)
					return
				}
			}
		})
	}
	reading.Wait()
}

// mended waits until no node has anything left to mend, and wants every shard to be whole.
func (s *scrubbed) mended(when string) {
	s.t.Helper()
	deadline := time.Now().Add(2 * time.Minute) // a busy machine takes its time for all of it
	for _, m := range s.nodes {
		for {
			st, err := m.archive.Scrubber().Status()
			if err == nil && !st.Running && st.Waiting == 0 {
				break
			}
			if time.Now().After(deadline) {
				s.t.Fatalf("%s: %s is not done: %+v, %v", when, m.place.Name, st, err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	for _, a := range s.shards() {
		if err := s.whole(a); err != nil {
			s.t.Errorf("%s: shard %d of %s at %s: %v", when, a.name.Index, a.pack, a.m.place.Name, err)
		}
	}
}

func (s *scrubbed) total(count func(*load.Stats) int64) (n int64) {
	for _, m := range s.nodes {
		n += count(m.archive.Stats())
	}
	return n
}

const (
	shardHead  = 96
	blockBytes = 32<<10 + 4
)

// Bit rot in each of 1,000 shards, as many of each row of blocks as a pack can spare, and then something else at every node: all is
// served while it is damaged, found and mended.
func TestF13F14RotInEveryShard(t *testing.T) {
	t.Parallel()
	studies := 167
	if testing.Short() || !fullSize {
		studies = 17
	}
	s := newScrubbed(t, []string{"a", "a", "b", "b", "c", "c"}, studies, 100_000, func(c *dicomsvc.Config, _ *erasure.Config) {
		c.Survive = func() place.Survive { return place.SurviveSiteNode } // 3+3
	})
	all := s.shards()
	if len(all) != 6*studies {
		t.Fatalf("%d shards, want %d", len(all), 6*studies)
	}
	for _, a := range all {
		s.rot(a, shardHead+int64(a.name.Index%2)*blockBytes+100)
	}
	s.served("every shard has a bad block")
	for _, m := range s.nodes {
		m.archive.Scrubber().ScrubNow()
	}
	s.mended("every shard had a bad block")
	if n := s.total(func(s *load.Stats) int64 { return s.ShardsMended.Load() }); n < int64(len(all)) {
		t.Errorf("%d shards were mended, %d were damaged", n, len(all))
	}

	// One shard of each pack, of another node each time, in another way each time.
	for i, a := range all {
		if (i/a.slots)%a.slots != a.name.Index {
			continue
		}
		switch disk := s.disks[a.m.place.ID]; a.m.place.Site {
		case "a":
			if err := disk.Remove(s.path(a)); err != nil {
				t.Fatal(err)
			}
		case "b":
			s.rot(a, 20) // in the header
		default:
			for b := range int64(2) {
				s.rot(a, shardHead+b*blockBytes)
			}
		}
	}
	s.served("another subset is damaged at each node")
	for _, m := range s.nodes {
		m.archive.Scrubber().ScrubNow()
	}
	s.mended("another subset was damaged at each node")

	// Reads and repairs also report the damage that they meet. Only the scrubber meets this.
	for _, a := range all {
		if a.name.Index == a.slots-1 {
			s.rot(a, shardHead+100)
		}
	}
	for _, m := range s.nodes {
		m.archive.Scrubber().ScrubNow()
	}
	s.mended("the last shard of each pack was damaged, and nobody read it")
}

// forge changes a byte of a shard and gives it the checksums that go with it, as somebody can who knows the format.
func (s *scrubbed) forge(a at) {
	s.t.Helper()
	disk, dir := s.disks[a.m.place.ID], a.m.dir+"/shards"
	r, err := shard.Open(disk, dir, a.pack, a.name.Encode, a.name.Index)
	if err != nil {
		s.t.Fatal(err)
	}
	defer r.Close()
	if err := disk.Remove(s.path(a)); err != nil { // what is open can be read
		s.t.Fatal(err)
	}
	w, err := shard.Create(disk, dir, r.Header())
	if err != nil {
		s.t.Fatal(err)
	}
	cell := make([]byte, r.Header().CellBytes)
	for stripe := range r.Header().Shape().Stripes() {
		n, err := r.ReadCell(cell, stripe)
		cell[100] ^= 1
		if err := errors.Join(err, w.WriteCell(cell[:n])); err != nil {
			s.t.Fatal(err)
		}
	}
	if _, err := w.Commit(r.Header().StreamBytes); err != nil {
		s.t.Fatal(err)
	}
}

// Somebody edits a shard of each pack, checksums and all: everything is served as it was stored, and the shards are mended.
func TestF64ForgedShardIsMended(t *testing.T) {
	t.Parallel()
	s := newScrubbed(t, []string{"a", "b", "c"}, 3, 200_000, nil)
	for i, a := range s.shards() {
		if a.name.Index == i/a.slots { // data of two, parity of the third
			s.forge(a)
		}
	}
	s.served("forged")
	for _, m := range s.nodes {
		m.archive.Scrubber().ScrubNow()
	}
	s.mended("forged")
}

// What a reader anywhere comes upon is mended at its holder at once, not when its turn comes.
func TestF13DamageMetByAReadIsMended(t *testing.T) {
	t.Parallel()
	s := newScrubbed(t, []string{"a", "b", "c"}, 1, 200_000, nil)
	for _, a := range s.shards() {
		s.rot(a, shardHead+int64(a.name.Index)*blockBytes+100)
	}
	s.served("damaged")
	eventually(t, "the shards with data are whole", func() bool {
		for _, a := range s.shards() {
			if a.name.Index < a.slots-1 && s.whole(a) != nil { // parity may not have been read
				return false
			}
		}
		return true
	})
}

// A shard that cannot be mended now stays on the list, and is mended when enough others can be read.
func TestDamageWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	s := newScrubbed(t, []string{"a", "b", "c"}, 1, 200_000, nil)
	m := s.nodes[0]
	s.separate(m, true)
	for _, a := range s.shards() {
		if a.m == m {
			s.rot(a, shardHead+100)
		}
	}
	m.archive.Scrubber().ScrubNow()
	eventually(t, "listed", func() bool {
		st, err := m.archive.Scrubber().Status()
		return err == nil && st.Waiting == 1 && st.Why != "" && m.archive.Scrubber().Damaged() == 1
	})
	s.separate(m, false)
	s.mended("the others are back")
}

// Hot copies that were kept for a pack that could not be mended may go once it is, although nothing is applied meanwhile.
func TestHotCopiesGoOnceTheirPackIsMended(t *testing.T) {
	t.Parallel()
	s := newScrubbed(t, []string{"a", "b", "c"}, 0, 0, withoutRepair)
	m := s.nodes[0]
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 200_000, "P1"))
	s.settled()
	if err := m.archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	hot := func() bool { return m.archive.Warmer().Status().Instances > 0 }
	eventually(t, "the copy is hot", hot)
	s.separate(m, true)
	for _, a := range s.shards() {
		if a.m == m {
			s.rot(a, shardHead+100)
		}
	}
	m.archive.Scrubber().ScrubNow()
	eventually(t, "the copy is kept", func() bool { return !hot() && m.archive.Sealer().Doubts() == 0 })
	s.separate(m, false)
	s.mended("the others are back")
	eventually(t, "the copy may go", hot)
}

// Shards that the ring does not know go into quarantine, those that it knows again come out, and what stays unknown is deleted when its
// time is over.
func TestUnknownShardsAreQuarantined(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	later, behind := time.Duration(0), false
	s := newScrubbed(t, []string{"a"}, 1, 10_000, func(c *dicomsvc.Config, e *erasure.Config) {
		now := func() time.Time {
			mu.Lock()
			defer mu.Unlock()
			return time.Now().Add(later)
		}
		c.Now, e.Now = now, now
		c.CatchUp = func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if behind {
				return errors.New("no quorum")
			}
			return nil
		}
	})
	m := s.nodes[0]
	disk, dir := s.disks[m.place.ID], m.dir+"/shards"
	h := shard.Header{
		Ring: s.ring, Pack: place.PackID{7}, Encode: place.EncodeID{8}, Geometry: place.Geometry{K: 1}, CellBytes: 64, BlockBytes: 64,
	}
	w, err := shard.Create(disk, dir, h)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Commit(0); err != nil {
		t.Fatal(err)
	}
	known := s.shards()[0]
	if err := shard.Quarantine(disk, dir, known.name.Encode, known.name.Index, time.Now(), "unknown"); err != nil {
		t.Fatal(err)
	}
	set := func(d time.Duration, b bool) {
		mu.Lock()
		defer mu.Unlock()
		later, behind = d, b
	}
	look := func(what string, kept int, strayHere bool) {
		t.Helper()
		m.archive.Scrubber().ScrubNow()
		eventually(t, what, func() bool {
			st, err := m.archive.Scrubber().Status()
			return err == nil && !st.Running && st.Quarantined == kept
		})
		if has, err := shard.Exists(disk, dir, h.Encode, 0); has != strayHere || err != nil {
			t.Errorf("%s: the stray's file is in its place: %t, %v", what, has, err)
		}
	}
	set(0, true)
	look("the known one is back; it is not known whether the other is", 0, true)
	if err := s.whole(known); err != nil {
		t.Errorf("the shard that came back: %v", err)
	}
	set(0, false)
	look("the other is in quarantine", 1, false)
	set(29*24*time.Hour, false)
	look("it is kept", 1, false)
	set(31*24*time.Hour, true)
	look("it is kept while the ring cannot be asked", 1, false)
	set(31*24*time.Hour, false)
	look("it is deleted", 0, false)
}

// A shard that is to leave its node and has the same block damaged as the others is told apart from what can be made, until enough of them can be read.
func TestUnmendableShardIsToldApart(t *testing.T) {
	t.Parallel()
	var drains atomic.Bool
	s := newScrubbed(t, []string{"a", "b", "c", "c"}, 1, 200_000, func(c *dicomsvc.Config, _ *erasure.Config) {
		inner := c.Topology
		c.Topology = func() []place.Node {
			nodes := inner()
			nodes[2].Draining, nodes[3].Cordoned = drains.Load(), !drains.Load()
			return nodes
		}
	})
	rot := s.shards()
	for _, a := range rot {
		s.rot(a, shardHead+100)
	}
	drains.Store(true)
	status := s.nodes[3].archive.Repairer().Status
	eventually(t, "the node that is to make it says that it cannot", func() bool {
		st := status()
		return st.Shards == 1 && st.Unmendable == 1 && st.UnmendableBytes == st.Bytes
	})
	for _, a := range rot {
		s.rot(a, shardHead+100) // as it was
	}
	eventually(t, "it is made", func() bool { st := status(); return st.Shards == 0 && st.Unmendable == 0 })
}
