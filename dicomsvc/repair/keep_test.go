package repair

import (
	"slices"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Two new nodes of one site each take a shard of the same pack. The slower one loses the race.
func TestMoveThatLostARaceIsJudgedAgain(t *testing.T) {
	v := ringView{nodes: ringOf(2, 1, 1, 2), by: map[place.NodeID]place.Node{}}
	var slots place.Placement
	for _, n := range v.nodes {
		v.by[n.ID], slots = n, append(slots, n.Slot(nil, 0))
	}
	was := catalog.Pack{Geometry: place.Geometry{K: 2, M: 1}, Placement: place.Placement{slots[0], slots[2], slots[3]}}
	mine := place.Move{Index: 2, To: slots[5]}
	for other, want := range map[place.Move]bool{{Index: 0, To: slots[4]}: false, {Index: 0, To: slots[1]}: true} {
		now := was
		now.Placement = place.Moved(was.Placement, other)
		if got := v.staysSafe(&was, &now, mine); got != want || v.weakens(&was, mine) {
			t.Errorf("after a move to site %s: got %t, want %t", other.To.Site, got, want)
		}
	}
}

// planOn plans the work on a pack with a shard at each of the first nodes. Those that are down have
// been so for an hour.
func planOn(t *testing.T, g place.Geometry, nodes []place.Node) packPlan {
	now := time.Unix(1e9, 0)
	r := repairerOf(func() time.Time { return now }, func() []place.Node { return nodes }, func() place.Survive { return place.SurviveAuto })
	p := &catalog.Pack{Geometry: g}
	for _, n := range nodes[:g.N()] {
		if p.Placement = append(p.Placement, n.Slot(nil, 0)); !n.Live {
			r.away[n.ID] = now.Add(-time.Hour)
		}
	}
	v := r.view()
	v.isPromised = r.promises(t.Context(), nodes)
	return r.plan(p, &v)
}

func TestLostShardGetsTheFreeNodeBeforeADrainDoes(t *testing.T) {
	nodes := ringOf(1, 1, 1, 1)
	nodes[0].Cordoned, nodes[0].Draining, nodes[2].Live = true, true, false
	moves := planOn(t, place.Geometry{K: 1, M: 2}, nodes).moves
	if len(moves) != 1 || moves[0].Index != 2 || moves[0].To.Node != nodes[3].ID {
		t.Errorf("got %+v, want only the lost copy to go to the free node", moves)
	}
}

func TestDrainingNodeUnderMaintenanceIsNotLost(t *testing.T) {
	for paused, want := range map[bool]int{true: 0, false: 1} {
		nodes := ringOf(1, 1, 1, 1)
		nodes[3].Cordoned, nodes[3].Draining, nodes[3].Live, nodes[3].Paused = true, true, false, paused
		if moves := planOn(t, place.Geometry{K: 3, M: 1}, nodes).moves; len(moves) != want {
			t.Errorf("paused %t: got %+v, want %d moves", paused, moves, want)
		}
	}
}

// A drain waits for the weak packs, so a pack that no reseal can read must not count.
func TestPackThatIsLostForGoodIsNotWeak(t *testing.T) {
	s := newSurveyed(t)
	s.seal(1, []place.Node{s.ring[2], s.ring[3]}) // two copies at one site
	s.seal(1, []place.Node{s.ring[4], s.ring[5]})
	s.ring = slices.Delete(s.ring, 4, 6)
	s.run()
	if got := s.Status(); got.Weak != 1 || got.Unreadable != 1 {
		t.Errorf("got %+v, want one weak pack and one unreadable", got)
	}
}
