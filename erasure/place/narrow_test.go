package place

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func ringOf(sites ...int) (nodes []Node) {
	for site, n := range sites {
		for range n {
			nodes = append(nodes, Node{ID: NodeID{byte(len(nodes) + 1)}, Site: SiteID(fmt.Sprint(site)), Live: true, Data: true})
		}
	}
	return nodes
}

func widePlan(t *testing.T, nodes []Node, want Survive, seed int) Plan {
	t.Helper()
	plan, err := Choose(nodes, want, fmt.Append(nil, seed))
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestGeometryFollowsTheSize(t *testing.T) {
	for _, tc := range []struct {
		sites []int
		want  Survive
		codes string // of a tiny, a small and a large pack
	}{
		{[]int{1, 1, 1}, SurviveSite, "2+1 2+1 2+1"},
		{[]int{2, 2, 2}, SurviveSiteNode, "3+3 3+3 3+3"},
		{[]int{2, 2, 2}, SurviveSite, "4+2 4+2 4+2"},
		{[]int{3, 3, 3}, SurviveSite, "2+1 2+1 6+3"},
		{[]int{3, 3, 3}, SurviveSiteNode, "1+2 5+4 5+4"},
	} {
		wide := widePlan(t, ringOf(tc.sites...), tc.want, 0)
		got := fmt.Sprint(Narrow(wide, tinyPackBytes).Geometry, Narrow(wide, SmallPackBytes).Geometry, Narrow(wide, SmallPackBytes+1).Geometry)
		if got != tc.codes {
			t.Errorf("%v, %s: got %s, want %s", tc.sites, tc.want, got, tc.codes)
		}
	}
}

func TestNarrowPacksSurviveTheSameLosses(t *testing.T) {
	random, narrowed := rand.New(rand.NewPCG(1, 2)), 0
	classes := []Survive{SurviveNode, SurviveSite, SurviveSiteNode, SurviveTwoSites}
	for seed := range 300 {
		sites := make([]int, 1+random.IntN(4))
		for i := range sites {
			sites[i] = 1 + random.IntN(5)
		}
		wide, size := widePlan(t, ringOf(sites...), classes[seed%len(classes)], seed), random.Int64N(2*tinyPackBytes)
		got := Narrow(wide, size)
		if got.Geometry != wide.Geometry {
			narrowed++
		}
		if len(got.Placement) != got.Geometry.N() || !Survives(got.Geometry, got.Placement, nil).Meets(wide.Survives) ||
			size > tinyPackBytes && got.Geometry.Overhead() > wide.Geometry.Overhead() {
			t.Errorf("%v, %d bytes: %s replaces %s", sites, size, got.Why, wide.Why)
		}
	}
	if narrowed < 10 {
		t.Errorf("only %d plans were narrowed", narrowed)
	}
}

func TestNarrowPacksFillAllNodesAlike(t *testing.T) {
	nodes, shards := ringOf(3, 3, 3), map[NodeID]int{}
	for seed := range 900 {
		for _, slot := range Narrow(widePlan(t, nodes, SurviveSite, seed), 1).Placement {
			shards[slot.Node]++
		}
	}
	for _, n := range nodes {
		if got := shards[n.ID]; got < 250 || got > 350 {
			t.Errorf("node %s has %d shards, want about 300", n.ID, got)
		}
	}
}
