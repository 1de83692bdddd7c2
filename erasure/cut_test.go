package erasure

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// meteredMesh counts the bytes that are written to one node.
type meteredMesh struct {
	Mesh
	to   place.NodeID
	sent *atomic.Int64
}

func (m meteredMesh) OpenStream(ctx context.Context, id place.NodeID, class link.Class, kind link.Kind) (link.Stream, error) {
	st, err := m.Mesh.OpenStream(ctx, id, class, kind)
	if err != nil || id != m.to {
		return st, err
	}
	return meteredStream{st, m.sent}, nil
}

type meteredStream struct {
	link.Stream
	sent *atomic.Int64
}

func (s meteredStream) Write(p []byte) (int, error) {
	s.sent.Add(int64(len(p)))
	return s.Stream.Write(p)
}

// sealCut seals records at the first node, with a literal after each. The cutter gets shard index.
func (m *testMesh) sealCut(g place.Geometry, cutter place.NodeID, index int, keys []journal.Key, records [][]byte) (PackRef, error) {
	spec := SealSpec{Geometry: g, Generation: 1, Cutters: []place.NodeID{cutter}}
	spec.Pack, _ = place.NewPackID(rand.Reader)
	spec.Encode, _ = place.NewEncodeID(rand.Reader)
	rand.Read(spec.Key[:])
	for _, n := range m.nodes {
		spec.Placement = append(spec.Placement, place.Slot{Node: n.node.ID, Disk: n.node.Disk, Site: n.node.Site})
	}
	at := slices.IndexFunc(spec.Placement, func(s place.Slot) bool { return s.Node == cutter })
	spec.Placement[at], spec.Placement[index] = spec.Placement[index], spec.Placement[at]
	info, err := m.nodes[0].Seal(context.Background(), spec, func(w *PackWriter) error {
		for i, record := range records {
			w.FromJournal(keys[i], int64(len(record)))
			for part := range slices.Chunk(slices.Concat(record, []byte("|")), 70_001) {
				if _, err := w.Write(part); err != nil {
					return err
				}
			}
		}
		return w.Finish(make([]byte, cutLiteralMax+1))
	})
	return PackRef{
		Pack: spec.Pack, Encode: spec.Encode, Geometry: g, Placement: spec.Placement, Generation: 1, Key: spec.Key,
		CellBytes: info.CellBytes, BlockBytes: info.BlockBytes, StreamBytes: info.StreamBytes, PlainBytes: info.PlainBytes,
	}, err
}

func TestPartnerCutsItsShard(t *testing.T) {
	t.Run("three sites", synctested(func(t *testing.T) {
		m := openStores(t, "abc", testAck)
		var keys []journal.Key
		var records [][]byte
		var partner place.NodeID
		for _, size := range []int{1, chunkBytes, 1_300_000, 999} {
			data, key, note := testObject(size)
			acked, err := m.put([]byte("study"), data, key, note)
			if err != nil {
				t.Fatal(err)
			}
			keys, records, partner = append(keys, key), append(records, data), acked.Holders[1]
		}
		var sent atomic.Int64
		m.nodes[0].cfg.Mesh = meteredMesh{m.nodes[0].cfg.Mesh, partner, &sent}
		want := bytes.Join(records, []byte("|"))
		for i := range 6 {
			g := place.Geometry{K: 1 + i/3, M: 2 - i/3}
			sent.Store(0)
			ref, err := m.sealCut(g, partner, i%3, keys, records)
			if err != nil || sent.Load() > cutLiteralMax+1000 {
				t.Fatalf("%v, shard %d: sent %d bytes: %v", g, i%3, sent.Load(), err)
			}
			ref.Away = func(id place.NodeID) bool { return id == m.nodes[0].node.ID }
			pack, err := m.node(partner).OpenSealed(t.Context(), ref)
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			if err := errors.Join(pack.CopyRange(t.Context(), &got, 0, int64(len(want))), pack.Close()); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("%v, shard %d: the pack differs without its sealer: %v", g, i%3, err)
			}
		}
		other := recordRange{key: keys[3], size: 999, length: 999, sum: checksum(records[3]) + 1}
		if other.copyTo(nil, m.node(partner).journal, make([]byte, 999)) == nil {
			t.Error("a copy with other bytes is accepted")
		}
	}))
}

// goldenRecipe is a recipe of edition 6 after its first frame, up to its commit.
var goldenRecipe = "043c000000" + "07" + strings.Repeat("00", 31) + "0200000000000000" + "0000000000000000" + "0200000000000000" +
	"3629a2e2" + "050100000063" + "0600000000" + "05010000006d"

func TestRecipeKeepsItsFormat(t *testing.T) {
	c := newCutSink(nil, 0, PackKey{})
	c.record = recordRange{key: journal.Key{7}, size: 2}
	err := c.describe([]byte("abc"))
	c.beginManifest()
	err = errors.Join(err, c.describe([]byte("m")))
	if got := hex.EncodeToString(c.recipe); err != nil || got != "0320000000"+strings.Repeat("00", 32)+goldenRecipe {
		t.Errorf("got %s, %v", got, err)
	}
}

// tallySink counts the bytes of a shard.
type tallySink struct{ cells, stream int64 }

func (s *tallySink) WriteCell(_ context.Context, cell []byte) error {
	s.cells += int64(len(cell))
	return nil
}

func (s *tallySink) Commit(_ context.Context, streamBytes int64) (shard.Root, error) {
	s.stream = streamBytes
	return shard.Root{}, nil
}

func (s *tallySink) Abort() {}

func FuzzRecipe(f *testing.F) {
	m := openStores(f, "a", testAck)
	if _, err := m.put(nil, []byte("ab"), journal.Key{7}, []byte("note")); err != nil {
		f.Fatal(err)
	}
	seed, _ := hex.DecodeString(strings.Repeat("00", 32) + goldenRecipe + "0200000000")
	f.Add(seed)
	f.Add(seed[:100])
	f.Fuzz(func(t *testing.T, recipe []byte) {
		var sink tallySink
		h := EncodeSpec{Geometry: place.Geometry{K: 2, M: 1}}.Header(2)
		_, err := cutShard(t.Context(), m.nodes[0].journal, &m.nodes[0].codec, h, bytes.NewReader(recipe), &sink)
		if (err == nil) != (sink.stream > 0) || 2*sink.cells < sink.stream || err != nil && bytes.Equal(recipe, seed) {
			t.Errorf("got %+v, %v", sink, err)
		}
	})
}
