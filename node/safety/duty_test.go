package safety

import (
	"testing"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// What a drained node was given by others that did not know yet is not thrown away with it.
func TestDrainedNodeStaysWhileItHoldsCopies(t *testing.T) {
	du := &Duties{}
	du.id.Node = place.NodeID{1}
	m := catalog.Node{ID: place.NodeID{2}, Name: "c1"}
	for copies, refused := range map[int]bool{0: false, 1: true} {
		r := DutyResult{Preflight: Preflight{Copies: copies}}
		if err := du.mayChange(m, catalog.DutyRemoved, true, catalog.DutyDrained, r, false); (err != nil) != refused {
			t.Errorf("remove with %d copies: %v", copies, err)
		}
	}
}
