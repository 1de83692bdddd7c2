package safety

import (
	"context"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Holdings is what the catalog places at a node.
type Holdings struct {
	Shards int   `json:"shards"`
	Bytes  int64 `json:"bytes"`
}

// Holdings counts the shards that name a node, those of packs that are being sealed among them, and their bytes.
func (as *Assessor) Holdings(ctx context.Context, id place.NodeID) (h Holdings, err error) {
	return as.Held(ctx, func(s place.Slot) bool { return s.Node == id })
}

// Held counts the shards in the slots that in selects, like Holdings.
func (as *Assessor) Held(ctx context.Context, in func(place.Slot) bool) (h Holdings, err error) {
	count := func(p place.Placement) (shards int) {
		for _, slot := range p {
			if in(slot) {
				shards++
			}
		}
		return shards
	}
	for p, err := range as.cat.AllPacks(ctx) {
		if err != nil {
			return h, err
		}
		shards := count(p.Placement)
		h.Shards += shards
		h.Bytes += int64(shards) * ShardBytes(p)
	}
	encodes, err := as.cat.Encodes(ctx)
	for _, e := range encodes {
		if e.State == catalog.EncodeBegun {
			h.Shards += count(e.Placement)
		}
	}
	return h, err
}
