package repair

import (
	"context"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// This file keeps planned moves from lowering the protection of a pack (P15).

// promises returns the test of whether a class of losses is all that was promised for a pack, as
// far as the nodes can give it. The test reads the pack's study only if the rules make a difference.
func (r *Repairer) promises(ctx context.Context, nodes []place.Node) func(*catalog.Pack, place.Survive) bool {
	ring := r.cfg.Ring
	var goals []place.Survive
	return func(p *catalog.Pack, class place.Survive) bool {
		if goals == nil {
			for _, want := range append(ring.SurviveByRules(), ring.Survive()) {
				goals = append(goals, place.Goal(nodes, want))
			}
		}
		meets := class.Meets(goals[0])
		if !slices.ContainsFunc(goals, func(goal place.Survive) bool { return class.Meets(goal) != meets }) {
			return meets
		}
		want, err := ring.Wanted(ctx, p.Study)
		return err == nil && class.Meets(place.Goal(nodes, want)) // after an error the shard stays
	}
}

// withoutWeakening drops the planned moves of a pack if they would break its promise. The pack is
// then resealed, or waits. A move that stands in for a lost shard always stays.
func (r *Repairer) withoutWeakening(p *catalog.Pack, moves []place.Move, v *ringView, urgent bool) []place.Move {
	isPlanned := func(m place.Move) bool {
		from := p.Placement[m.Index]
		switch n := v.by[from.Node]; {
		case v.lost[from.Disk]:
			return false
		case n.Live:
			return true
		default: // a draining node may only be restarting, or under maintenance
			helps := urgent && place.Held(p.Placement, m.To.Node) == 0
			return n.Draining && (n.Paused || r.awayFor(n.ID, v.now) < r.cfg.Policy.Grace) && !helps
		}
	}
	rescues := slices.DeleteFunc(slices.Clone(moves), isPlanned)
	if len(rescues) == len(moves) || v.isPromised == nil {
		return moves
	}
	planned := slices.DeleteFunc(slices.Clone(moves), func(m place.Move) bool { return !isPlanned(m) })
	if v.isPromised(p, place.Kept(p.Geometry, p.Placement, planned, v.nodes)) {
		return moves
	}
	return rescues
}

// weakens reports whether a move lets a pack survive less than it does.
func (v *ringView) weakens(p *catalog.Pack, m place.Move) bool {
	return place.Kept(p.Geometry, p.Placement, []place.Move{m}, v.nodes) != place.SurviveTwoSites
}

// staysSafe reports whether a move that was planned for the pack as it was is as safe for the pack
// as it is now. Two moves that are harmless by themselves can fill one site together.
func (v *ringView) staysSafe(was, now *catalog.Pack, m place.Move) bool {
	if from := was.Placement[m.Index]; !v.live(from.Node) || v.lost[from.Disk] {
		return true
	}
	kept := func(p *catalog.Pack) place.Survive {
		return place.Kept(p.Geometry, p.Placement, []place.Move{m}, v.nodes)
	}
	return kept(now).Meets(kept(was))
}
