package repair

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// While a site is away, its shards are rebuilt at the other sites, and their packs may no longer
// survive the loss of a site. The returning nodes keep their old files and take those shards back.
// That copies nothing between sites, because Store.Rebuild only verifies a file that is there.

// mayTakeBack reports whether moving shard i to n helps a pack to survive the loss of a site again,
// or relieves a node that holds two. A pack may need several such moves.
func (v *ringView) mayTakeBack(p *catalog.Pack, i int, n place.Node) bool {
	spare := p.Geometry.M
	if !n.Live || n.Draining || n.Paused || place.Held(p.Placement, n.ID) > 0 ||
		heldAt(p, p.Placement[i].Site) <= spare && place.Held(p.Placement, p.Placement[i].Node) == 1 || heldAt(p, n.Site) >= spare {
		return false
	}
	sites := map[place.SiteID]bool{}
	for _, other := range v.nodes {
		if other.Data {
			sites[other.Site] = true
		}
	}
	return len(sites)*spare >= p.Geometry.N() && !v.weakens(p, place.Move{Index: i, To: n.Slot(p.ID[:], i)})
}

// heldAt counts the shards of a pack at a site.
func heldAt(p *catalog.Pack, site place.SiteID) (shards int) {
	for _, slot := range p.Placement {
		if slot.Site == site {
			shards++
		}
	}
	return shards
}

// wayBack plans the return of one shard to a node that still has its file. It returns nil if there
// is no such move. All nodes choose the same move.
func (r *Repairer) wayBack(ctx context.Context, p *catalog.Pack, v *ringView, want place.Survive) (*place.Move, error) {
	if p.Generation == seal.FirstGeneration || !want.Meets(place.SurviveSite) {
		return nil, nil
	}
	for i := range p.Placement {
		for _, n := range v.nodes {
			if !v.mayTakeBack(p, i, n) {
				continue
			}
			left, err := r.cfg.Catalog.HasLeft(ctx, n.ID, p.Encode, i)
			if err != nil {
				return nil, err
			}
			if left {
				return &place.Move{Index: i, To: n.Slot(p.ID[:], i)}, nil
			}
		}
	}
	return nil, nil
}

// comesBack reports whether this node must keep the file of a shard that moved away. After a failed
// attempt to take the shard back, the node gives the file up, so that another node can take over.
func (r *Repairer) comesBack(p *catalog.Pack, i int, v *ringView) bool {
	return v.mayTakeBack(p, i, v.by[r.self]) && r.wanted(v.nodes).Meets(place.SurviveSite) &&
		r.plan(p, v).away == 0 && !r.retries.hasFailed(shardName{p.Encode, i})
}

// hasFailed reports whether the last attempt to make a shard met a fault of this node.
func (t *retries) hasFailed(s shardName) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.of[s].err
	is := func(target error) bool { return errors.Is(err, target) }
	return err != nil && !slices.ContainsFunc(ordinaryErrors, is)
}
