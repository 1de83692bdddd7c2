package erasure

import (
	"io"
	"math/rand/v2"
	"testing"

	"osteon/erasure/place"
)

func TestSuppliesPredictsWhatAReadGets(t *testing.T) {
	const dataBytes = 3<<20 + 400_000
	g, rng := place.Geometry{K: 3, M: 1}, rand.New(rand.NewPCG(41, 1))
	p := encodePack(t, specOf(g, 1), [][2]int{{dataBytes, 1000}})
	ref := PackRef{Geometry: g, CellBytes: p.info.CellBytes, StreamBytes: p.info.StreamBytes, ManifestOffset: dataBytes}
	for i := range g.N() {
		ref.Placement = append(ref.Placement, place.Slot{Node: place.NodeID{byte(i)}})
	}
	for mask := range 1 << g.N() {
		up := func(id place.NodeID) bool { return mask>>id[0]&1 == 1 }
		sources := p.sources()
		for i, slot := range ref.Placement {
			if !up(slot.Node) {
				sources[i] = nil
			}
		}
		r := p.open(t, sources, nil)
		for range 40 {
			off := rng.Int64N(dataBytes)
			n := min(1+rng.Int64N(100_000), dataBytes-off)
			err := r.CopyRange(t.Context(), io.Discard, off, n)
			if got := ref.Supplies(up, off, n); got != (err == nil) {
				t.Fatalf("shards %04b, %d bytes at %d: Supplies = %v, but the read gave %v", mask, n, off, got, err)
			}
		}
	}
}
