package repair

import (
	"testing"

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
