package member

import (
	"math/rand/v2"
	"slices"
	"testing"

	"osteon/erasure/place"
)

// nodesAt returns one live node for each letter, which names its site.
func nodesAt(sites string) (nodes []place.Node) {
	for i, site := range sites {
		id := place.NodeID{byte(i + 1)}
		nodes = append(nodes, place.Node{ID: id, Site: place.SiteID(site), Live: true, Data: true})
	}
	return nodes
}

func TestMajorityGoesToTheChosenSite(t *testing.T) {
	for _, tc := range []struct {
		nodes string
		down  byte // the number of a node, from 1
		want  string
	}{
		{"ab", 0, "b"},
		{"aabb", 0, "abb"},
		{"aaabbb", 0, "aabbb"},
		{"aaabb", 0, "abb"},
		{"abbbb", 0, "abbbb"},
		{"aab", 0, "aab"},
		{"aabbc", 0, "aabbc"},
		{"aacc", 0, "aac"},
		{"aabb", 4, "aab"},
		{"ab", 2, "a"},
	} {
		nodes, got := nodesAt(tc.nodes), ""
		isUp := func(id place.NodeID) bool { return id[0] != tc.down }
		voters := planVotes(nodes, WantedVotes(nodes, nil), "b", isUp)
		for _, n := range nodes {
			if slices.Contains(voters, n.ID) {
				got += string(n.Site)
			}
		}
		if got != tc.want {
			t.Errorf("%s with node %d down: the voters are %s, want %s", tc.nodes, tc.down, got, tc.want)
		}
	}
}

func TestMajorityPlansAreOddAndSettle(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := nodesAt("aaaabbbbc"[rng.IntN(4) : 5+rng.IntN(5)])
		var voters []place.NodeID
		for i := range nodes {
			nodes[i].Live, nodes[i].Draining = rng.IntN(5) > 0, rng.IntN(8) == 0
			if rng.IntN(2) == 0 {
				voters = append(voters, nodes[i].ID)
			}
		}
		least := min(3, len(WantedVotes(nodes, voters)))
		for round := range 4 {
			next := planVotes(nodes, voters, "b", func(id place.NodeID) bool { return nodes[id[0]-1].Live })
			slices.SortFunc(next, func(a, b place.NodeID) int { return slices.Compare(a[:], b[:]) })
			if len(next)%2 == 0 || len(next) < least || round > 1 && !slices.Equal(next, voters) {
				t.Fatalf("seed %d, round %d: the voters go from %v to %v", seed, round, voters, next)
			}
			voters = next
		}
	}
}
