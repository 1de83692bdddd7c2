package repair

import (
	"context"
	"slices"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/room"
	"osteon/raft/catalog"
)

// This file keeps repair from doing more harm than the fault (P15).

// budgeted returns a view that knows the room that repair must leave, and the promises for packs.
func (r *Repairer) budgeted(ctx context.Context) ringView {
	v := r.view()
	v.isPromised = r.promises(ctx, v.nodes)
	if !plant.Is(plant.RepairTakesReserve) {
		v.reserve = r.cfg.Ring.Reserve(ctx, v.nodes)
	}
	return v
}

// takers returns the nodes as they are for a shard of p.
func (v *ringView) takers(p *catalog.Pack) []place.Node {
	return v.reserve.Limit(v.nodes, shardBytes(p))
}

// withoutLimits returns the nodes as if each had room, or nil if each live one has.
func withoutLimits(nodes []place.Node) []place.Node {
	if !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.Live && n.Free == place.NoRoom }) {
		return nil
	}
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Free = 0
	}
	return nodes
}

// blocksReseals reports whether the reserve keeps weak packs from getting the geometry that they need.
func (v *ringView) blocksReseals(want place.Survive) bool {
	plan, err := place.Choose(v.nodes, want, nil)
	return err == nil && !v.reserve.Fits(v.nodes, plan)
}

// hasRoomToReseal reports whether a new pack outside the reserve would keep the promise of p.
func (v *ringView) hasRoomToReseal(p *catalog.Pack, want place.Survive) bool {
	plan, err := place.Choose(room.Placeable(v.takers(p)), want, nil)
	return err == nil && plan.Survives.Meets(seal.Promise(p, v.nodes, want))
}

// worthwhile drops each move that gives a node a second shard of p, unless the pack then survives
// more. It keeps a move within a site, which lets that site stand in for the others again. It also
// keeps those that empty a node or a disk for an admin.
func (v *ringView) worthwhile(p *catalog.Pack, moves []place.Move) []place.Move {
	after := func(moves []place.Move) place.Placement { return place.Moved(v.lost.Strike(p.Placement), moves...) }
	for i := len(moves) - 1; i >= 0; i-- {
		from, with := p.Placement[moves[i].Index], after(moves)
		n, listed := v.by[from.Node]
		isOrdered := !listed && !v.hasHeir(with, from.Site) || n.Draining || n.Live && !v.lost[from.Disk]
		if to := moves[i].To; isOrdered || to.Site == from.Site || place.Held(with, to.Node) == 1 {
			continue
		}
		rest := slices.Delete(slices.Clone(moves), i, i+1)
		if place.Survives(p.Geometry, after(rest), v.live).Meets(place.Survives(p.Geometry, with, v.live)) {
			moves = rest
		}
	}
	return moves
}

// hasHeir reports whether a site has a node for one more shard, even if that node is not up yet.
func (v *ringView) hasHeir(p place.Placement, site place.SiteID) bool {
	return slices.ContainsFunc(v.nodes, func(n place.Node) bool {
		return n.Site == site && n.Data && !n.Cordoned && place.Held(p, n.ID) == 0
	})
}

// doubled counts the readable shards of p that share a node with an earlier one.
func (v *ringView) doubled(p *catalog.Pack) (shards int) {
	left := v.lost.Strike(p.Placement)
	for i, slot := range left {
		if v.live(slot.Node) && place.Held(left[:i], slot.Node) > 0 {
			shards++
		}
	}
	return shards
}

// safety orders jobs; the lowest goes first. A second shard on a node adds nothing to it. Such a
// pack even goes before its equals, because that shard pays off only with the other moves.
func (j repairJob) safety() int {
	if j.margin <= 0 {
		return j.margin - 2
	}
	return 2*max(0, j.margin-j.doubled) - min(1, j.doubled)
}

// ration drops the jobs whose room is needed for packs in more danger. Those may be outside this
// survey's sample. wanted gives the bytes that this node is to rebuild, by safety.
func (v *ringView) ration(jobs []repairJob, wanted map[int]int64, self place.NodeID) []repairJob {
	return slices.DeleteFunc(jobs, func(j repairJob) bool {
		var before int64
		for safety, bytes := range wanted {
			if safety < j.safety() {
				before += bytes
			}
		}
		return !j.whole && before > 0 && !v.reserve.Allows(v.by[self], before+wanted[j.safety()])
	})
}
