package node

import (
	"fmt"
	"testing"

	"osteon/erasure/place"
	"osteon/node/config"
)

// ringOf returns sites x nodes live data nodes; their IDs begin with site and number.
func ringOf(sites, nodes int) []place.Node {
	var out []place.Node
	for s := range sites {
		for n := range nodes {
			site := string(rune('a' + s))
			out = append(out, place.Node{
				ID: place.NodeID{byte(s + 1), byte(n + 1)}, Name: fmt.Sprintf("%s%d", site, n+1), Site: place.SiteID(site), Live: true, Data: true,
			})
		}
	}
	return out
}

func votersOf(nodes []place.Node, names ...string) map[place.NodeID]bool {
	out := map[place.NodeID]bool{}
	for _, n := range nodes {
		for _, name := range names {
			if n.Name == name {
				out[n.ID] = true
			}
		}
	}
	return out
}

// Nothing is committed without a quorum, so nobody is told that commitment survives what the quorum does not.
func TestCommitmentEndsWithTheQuorum(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(*config.Config) {})
	nodes := ringOf(3, 2)
	for want, voters := range map[place.Survive][]string{
		place.SurviveSite: {"a1", "a2", "b1", "b2", "c1"}, place.SurviveNone: {"a1"}, place.SurviveLost: {},
	} {
		if got := n.assessor.RingSurvival(nodes, votersOf(nodes, voters...)); got.Commitment != want || got.Stores != place.SurviveTwoSites {
			t.Errorf("votes at %v: %+v, want commitment to survive %q and stores two sites", voters, got, want)
		}
	}
}

// A node that nobody can give a second copy to refuses stores, so it must not be called ready.
func TestLacksPartner(t *testing.T) {
	down := func(nodes []place.Node, which ...int) []place.Node {
		for _, i := range which {
			nodes[i].Live = false
		}
		return nodes
	}
	witness := ringOf(3, 1)
	witness[2].Data = false
	self := place.NodeID{1, 1}
	for _, tt := range []struct {
		name  string
		nodes []place.Node
		self  place.NodeID
		want  bool
	}{
		{"alone in its ring", ringOf(1, 1), self, false},
		{"all alive", ringOf(3, 2), self, false},
		{"one other alive", down(ringOf(3, 1), 1), self, false},
		{"no other alive", down(ringOf(3, 1), 1, 2), self, true},
		{"only a witness alive", down(witness, 1), self, true},
		{"a witness itself", down(witness, 0), place.NodeID{3, 1}, false},
	} {
		if got := lacksPartner(tt.nodes, tt.self); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}
