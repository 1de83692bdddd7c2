package place

import "testing"

func TestKept(t *testing.T) {
	var nodes []Node
	for i, site := range []SiteID{"a", "b", "c", "d", "e", "e"} {
		nodes = append(nodes, Node{ID: NodeID{byte(i + 1)}, Site: site, Live: true, Data: true})
	}
	slot := func(i int) Slot { return Slot{Node: nodes[i].ID, Site: nodes[i].Site} }
	p := Placement{slot(0), slot(1), slot(2), slot(3)}
	for name, tt := range map[string]struct {
		parity  int
		moves   []Move
		down    int // so many of the first nodes
		removed int
		want    Survive
	}{
		"to a new site":             {parity: 1, moves: []Move{{3, slot(4)}}, want: SurviveTwoSites},
		"to a holder":               {parity: 1, moves: []Move{{3, slot(2)}}, want: SurviveNone},
		"two to one site":           {parity: 1, moves: []Move{{2, slot(4)}, {3, slot(5)}}, want: SurviveNode},
		"a swap, one after another": {parity: 1, moves: []Move{{2, slot(3)}, {3, slot(2)}}, want: SurviveNone},
		"with parity to spare":      {parity: 2, moves: []Move{{3, slot(2)}}, want: SurviveSite},
		"while a node is down":      {parity: 2, moves: []Move{{3, slot(2)}}, down: 1, want: SurviveNone},
		"lost for good":             {parity: 1, moves: []Move{{3, slot(2)}}, removed: 2, want: SurviveTwoSites},
	} {
		for i := range nodes {
			nodes[i].Live = i >= tt.down
		}
		if got := Kept(Geometry{4 - tt.parity, tt.parity}, p, tt.moves, nodes[tt.removed:]); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
