package erasure

import (
	"io"
	"maps"
	"testing"

	"osteon/erasure/place"
	"osteon/raft/link"
)

type streamClass struct {
	kind  link.Kind
	class link.Class
}

// The class of a stream decides its transport; see TestEachClassTakesItsTransport in raft/link.
func TestSealingAndRepairUseTheShardClass(t *testing.T) {
	t.Parallel()
	m := openStores(t, "aabbcca", testAck)
	m.isOld = true // the streams then show their own kinds
	expect := func(step string, class link.Class, kinds ...link.Kind) {
		t.Helper()
		got, want := map[streamClass]bool{}, map[streamClass]bool{}
		for opened := range m.streamClasses.Range {
			got[opened.(streamClass)] = true
		}
		m.streamClasses.Clear()
		for _, kind := range kinds {
			want[streamClass{kind, class}] = true
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s opened streams of %v, want %v", step, got, want)
		}
	}
	ref, roots := m.sealPack(place.Geometry{K: 3, M: 3}, 100_000)
	expect("sealing", link.ClassShard, link.KindShardWrite)

	m.nodes[1].flip(t, ref, 1, 101)
	if err := m.nodes[1].Mend(t.Context(), ref, 1, roots[1], nil); err != nil {
		t.Fatal(err)
	}
	expect("mending", link.ClassShard, link.KindShardRead)

	spare := m.nodes[6]
	m.turn(m.nodes[0], false)
	if err := spare.Rebuild(t.Context(), RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Generation: 2}); err != nil {
		t.Fatal(err)
	}
	expect("rebuilding", link.ClassShard, link.KindShardRead, link.KindShardSum)

	pack, err := m.nodes[2].OpenSealed(t.Context(), ref)
	if err != nil {
		t.Fatal(err)
	}
	defer pack.Close()
	if err := pack.CopyRange(t.Context(), io.Discard, 0, 100_000); err != nil {
		t.Fatal(err)
	}
	expect("reading", link.ClassBulk, link.KindShardRead)
}
