package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// sealPack seals a pack of about that many bytes with shard i at node i.
func (m *testMesh) sealPack(g place.Geometry, bytes int) (PackRef, []shard.Root) {
	m.t.Helper()
	ref := PackRef{Pack: place.PackID{1, m.packID}, Encode: place.EncodeID{2, byte(g.K), m.packID}, Geometry: g, Generation: 1}
	for _, n := range m.nodes[:g.N()] {
		ref.Placement = append(ref.Placement, place.Slot{Node: n.node.ID, Disk: n.node.Disk, Site: n.node.Site})
	}
	info, err := m.nodes[0].Seal(context.Background(), SealSpec{
		Pack: ref.Pack, Encode: ref.Encode, Geometry: g, Placement: ref.Placement, Generation: 1, Key: [32]byte{3},
	}, func(w *PackWriter) error {
		if _, err := w.Write(randomBytes(7, bytes)); err != nil {
			return err
		}
		return w.Finish([]byte("manifest"))
	})
	if err != nil {
		m.t.Fatal(err)
	}
	ref.CellBytes, ref.BlockBytes, ref.StreamBytes, ref.PlainBytes = info.CellBytes, info.BlockBytes, info.StreamBytes, info.PlainBytes
	ref.ManifestOffset, ref.ManifestSize, ref.Key = int64(bytes), int64(len("manifest")), [32]byte{3}
	return ref, info.Roots
}

func bodyBytes(ref PackRef) int64 {
	return shard.Shape{Geometry: ref.Geometry, CellBytes: ref.CellBytes, BlockBytes: ref.BlockBytes, StreamBytes: ref.StreamBytes}.BodyBytes()
}

// checkMoved wants the shard at a node as it was sealed.
func (s *testStore) checkMoved(t *testing.T, ref PackRef, index int, root shard.Root) {
	t.Helper()
	r, err := shard.Open(s.cfg.FS, s.shardDir(), ref.Pack, ref.Encode, index)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := r.Verify(t.Context()); err != nil || got != root {
		t.Errorf("shard %d at node %s is not as it was sealed: %v", index, s.node.Name, err)
	}
}

// A shard that is lost with its node is made at a neighbour, and each other site that helps sends as many bytes as the shard has, however many of
// its shards go into them.
func TestRebuildTakesOneSumFromEachHelpingSite(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		layout  string
		g       place.Geometry
		helping int
	}{
		{"aaabbbccc", place.Geometry{K: 5, M: 4}, 1},
		{"aabbcc", place.Geometry{K: 3, M: 3}, 1},
		{"aaabbbcccddd", place.Geometry{K: 8, M: 4}, 2},
		{"abc", place.Geometry{K: 1, M: 2}, 1},
	} {
		for _, lost := range []int{0, row.g.N() - 1} { // data, parity
			t.Run(fmt.Sprint(row.layout, row.g, lost), func(t *testing.T) {
				t.Parallel()
				m := openStores(t, row.layout+string(row.layout[lost]), testAck)
				ref, roots := m.sealPack(row.g, 3_000_000)
				m.turn(m.nodes[lost], false)
				to := m.nodes[len(m.nodes)-1]
				paced := 0
				spec := RebuildSpec{
					Pack: ref, Index: lost, Root: roots[lost], Generation: 2,
					Pace: func(_ context.Context, n int) error { paced += n; return nil },
				}
				if err := to.Rebuild(t.Context(), spec); err != nil {
					t.Fatal(err)
				}
				to.checkMoved(t, ref, lost, roots[lost])
				traffic := to.RebuildTraffic()
				for site, n := range traffic {
					if n != bodyBytes(ref) {
						t.Errorf("site %s sent %d bytes for a shard of %d", site, n, bodyBytes(ref))
					}
				}
				if len(traffic) != row.helping || int64(paced) != bodyBytes(ref) {
					t.Errorf("%v sent, want it from %d sites; %d bytes were paced", traffic, row.helping, paced)
				}
				if err := to.Rebuild(t.Context(), spec); err != nil || fmt.Sprint(to.RebuildTraffic()) != fmt.Sprint(traffic) {
					t.Errorf("made again although it was there: %v", err)
				}
			})
		}
	}
}

// A node that others still believe to be down may have come back a moment ago.
func TestShardsOfNodesThatSeemDown(t *testing.T) {
	t.Parallel()
	for _, g := range []place.Geometry{{K: 1, M: 1}, {K: 2, M: 1}} {
		m := openStores(t, "abcd", testAck)
		ref, _ := m.sealPack(g, 1_000_000)
		read := func() error {
			pack, err := m.nodes[3].OpenSealed(t.Context(), ref)
			if err != nil {
				return err
			}
			defer pack.Close()
			return pack.CopyRange(t.Context(), io.Discard, 0, pack.Size())
		}
		for _, n := range m.nodes[:2] {
			m.turn(n, false)
		}
		if err := read(); err != nil {
			t.Errorf("%v: two nodes seem down and answer: %v", g, err)
		}
		for _, n := range m.nodes[:2] {
			n.fault = refuses
		}
		if err := read(); !errors.Is(err, ErrUnavailable) {
			t.Errorf("%v: two nodes are down: %v", g, err)
		}
	}
}

// A shard whose holder is there is copied: nobody else sends anything.
func TestRebuildCopiesWhatIsThere(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbccb", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 2_000_000)
	to := m.nodes[6]
	if err := to.Rebuild(t.Context(), RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}); err != nil {
		t.Fatal(err)
	}
	to.checkMoved(t, ref, 0, roots[0])
	if got := to.RebuildTraffic(); len(got) != 1 || got["a"] != bodyBytes(ref) {
		t.Errorf("got %v, want the shard's %d bytes from site a", got, bodyBytes(ref))
	}
	for n := 1; n < 6; n++ {
		if _, opened := m.nodes[n].count(); opened != 1 { // by the seal
			t.Errorf("node %d was asked", n)
		}
	}
}

// flip changes one byte of a shard file at its node.
func (s *testStore) flip(t *testing.T, ref PackRef, index int, at int64) {
	t.Helper()
	name := fmt.Sprintf("%x", ref.Encode[:])
	path := s.cfg.FS.PathJoin(s.shardDir(), name[:2], name[2:4], fmt.Sprintf("%s-%d.shard", name, index))
	f, err := s.cfg.FS.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	all, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	all[at] ^= 1
	w, err := s.cfg.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = w.Write(all)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
}

// Every other shard is damaged, each in another block, so that no K of them are whole: the lost one is made block by block all the same.
func TestRebuildAroundDamageEverywhere(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 3_000_000)
	m.turn(m.nodes[0], false)
	for i := 1; i < 6; i++ {
		m.nodes[i].flip(t, ref, i, 96+int64(i)*int64(ref.BlockBytes+4)+5)
	}
	to := m.nodes[6]
	if err := to.Rebuild(t.Context(), RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}); err != nil {
		t.Fatal(err)
	}
	to.checkMoved(t, ref, 0, roots[0])
}

// Nodes that cannot be reached, or know nothing of sums, are gone around as long as enough are left; then nothing stays behind.
func TestRebuildGoesAroundNodes(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 1_000_000)
	m.turn(m.nodes[0], false)
	to := m.nodes[6]
	spec := RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}
	refuse := func(n int) {
		m.nodes[n].mu.Lock()
		m.nodes[n].fault = refuses
		m.nodes[n].mu.Unlock()
	}
	refuse(2) // would help for site b
	refuse(3)
	if err := to.Rebuild(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	to.checkMoved(t, ref, 0, roots[0])
	if err := to.RemoveMoved(ref.Pack, ref.Encode, 0, 2); err != nil {
		t.Fatal(err)
	}
	refuse(4)
	if err := to.Rebuild(t.Context(), spec); !errors.Is(err, ErrTooFewShards) {
		t.Errorf("with two others: %v, want ErrTooFewShards", err)
	}
	for e, err := range shard.List(to.cfg.FS, to.shardDir()) {
		t.Errorf("left behind: %+v, %v", e, err)
	}
}

// The nodes that would add up for their site cannot reach each other. This node can reach both, and needs both: no more than K shards are left.
func TestRebuildReadsWhatHelpersCannot(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 3_000_000)
	for _, lost := range []int{0, 4, 5} {
		m.turn(m.nodes[lost], false)
	}
	m.nodes[2].apart, m.nodes[3].apart = m.nodes[3], m.nodes[2]
	to := m.nodes[6]
	if err := to.Rebuild(t.Context(), RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}); err != nil {
		t.Fatal(err)
	}
	to.checkMoved(t, ref, 0, roots[0])
}

// A disk below its reserve takes no more shards, and keeps those that lie there.
func TestRebuildLeavesTheReserve(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 100_000)
	for _, n := range []int{0, 6} {
		m.nodes[n].cfg.Free = func() (free, total int64, err error) { return 4 << 30, 100 << 30, nil }
		m.nodes[n].home().space.asked = time.Time{}
	}
	spec := RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}
	if err := m.nodes[6].Rebuild(t.Context(), spec); !errors.Is(err, journal.ErrFull) {
		t.Errorf("got %v, want ErrFull", err)
	}
	for e, err := range shard.List(m.nodes[6].cfg.FS, m.nodes[6].shardDir()) {
		t.Errorf("left behind: %+v, %v", e, err)
	}
	if err := m.nodes[0].Rebuild(t.Context(), spec); err != nil {
		t.Errorf("the shard is here already: %v", err)
	}
}

// What the others decode to is held against the root that was recorded when the pack was sealed.
func TestRebuildIsHeldAgainstItsRoot(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 100_000)
	to := m.nodes[6]
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := to.Rebuild(ctx, RebuildSpec{Pack: ref, Index: 0, Root: roots[1], Generation: 2}); !errors.Is(err, shard.ErrRoot) {
		t.Errorf("got %v, want ErrRoot", err)
	}
	for e, err := range shard.List(to.cfg.FS, to.shardDir()) {
		t.Errorf("left behind: %+v, %v", e, err)
	}
}

// What is left of an encode that was given up is not taken for removed while a shard of it is still being written: its file could get its name afterwards, and
// nobody would know of it.
func TestShardsAreNotRemovedWhileTheyAreWritten(t *testing.T) {
	t.Parallel()
	m := openStores(t, "ab", testAck)
	h := shard.Header{Ring: m.nodes[0].cfg.Ring, Pack: place.PackID{1}, Encode: place.EncodeID{2}, Geometry: place.Geometry{K: 1, M: 1}, CellBytes: 64, BlockBytes: 64}
	sink, err := m.nodes[0].newLocalSink(place.DiskID{}, h, 1)
	if err != nil {
		t.Fatal(err)
	}
	remove := func() error { return m.nodes[0].RemoveShards(h.Pack, h.Encode, []int{h.Index}) }
	if err := remove(); !errors.Is(err, ErrBeingMade) {
		t.Errorf("removed while it is written: %v", err)
	}
	if err := sink.WriteCell(t.Context(), make([]byte, h.CellBytes)); err != nil {
		t.Fatal(err)
	}
	cut, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := sink.Commit(cut, int64(h.CellBytes)); err == nil {
		t.Error("committed although nobody waits for it")
	}
	sink.Abort()
	if err := remove(); err != nil {
		t.Error(err)
	}
	for e, err := range shard.List(m.nodes[0].cfg.FS, m.nodes[0].shardDir()) {
		t.Errorf("left behind: %+v, %v", e, err)
	}
}
