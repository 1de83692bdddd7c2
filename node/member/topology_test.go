package member

import (
	"errors"
	"strings"
	"testing"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// Who replaces a node again, since the token was lost, is told how to get another.
func TestRemovedNodeIsNamedAsSuch(t *testing.T) {
	topo := &Topology{}
	gone, here := place.NodeID{1}, place.NodeID{2}
	topo.current.Store(&members{nodes: []catalog.Node{{ID: gone, Name: "a2", Site: "a", State: catalog.NodeRemoved}, {ID: here, Name: "a1", Site: "a"}}})
	if !topo.Removed(gone) || topo.Removed(here) {
		t.Errorf("removed: a2 %t, a1 %t; want a2 alone", topo.Removed(gone), topo.Removed(here))
	}
	if _, err := topo.Find("a2"); !errors.Is(err, config.ErrNotFound) || !strings.Contains(err.Error(), "osteon token create --site a") {
		t.Errorf("got %v", err)
	}
}

func TestEachNewNodeFillsOnePlace(t *testing.T) {
	nodes := []catalog.Node{{ID: place.NodeID{1}, Site: "c"}, {ID: place.NodeID{2}, Site: "c"}}
	joined := map[place.NodeID]int{{1}: 2, {2}: 2}
	for i, step := range []struct {
		joins catalog.Node
		want  int
	}{
		{catalog.Node{Site: "d"}, 2},
		{catalog.Node{Site: "c", Role: catalog.RoleWitness}, 2},
		{catalog.Node{Site: "c", ID: place.NodeID{3}}, 1},
		{catalog.Node{Site: "c"}, 0},
		{catalog.Node{Site: "c"}, 0},
	} {
		nodes = append(nodes, step.joins)
		if got := unfilled(nodes, joined); len(got) != step.want {
			t.Errorf("step %d: got %v, want %d places", i, got, step.want)
		}
	}
	joined[place.NodeID{3}] = everJoined(nodes, "c")
	if got := unfilled(nodes, joined); len(got) != 1 || got[0].ID != (place.NodeID{3}) {
		t.Errorf("got %v, want the place of the replacement that died", got)
	}
}
