package smallpack

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"osteon/erasure/place"
)

func ringOf(sites ...int) (nodes []place.Node) {
	for site, n := range sites {
		for range n {
			nodes = append(nodes, place.Node{ID: place.NodeID{byte(len(nodes) + 1)}, Site: place.SiteID(fmt.Sprint(site)), Live: true, Data: true})
		}
	}
	return nodes
}

func choose(t *testing.T, nodes []place.Node, want place.Survive, seed int) place.Plan {
	t.Helper()
	plan, err := place.Choose(nodes, want, fmt.Append(nil, seed))
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestGeometryFollowsTheSize(t *testing.T) {
	for _, tc := range []struct {
		sites []int
		want  place.Survive
		codes string // of a tiny, a small and a large pack
	}{
		{[]int{1, 1, 1}, place.SurviveSite, "2+1 2+1 2+1"},
		{[]int{2, 2, 2}, place.SurviveSiteNode, "3+3 3+3 3+3"},
		{[]int{2, 2, 2}, place.SurviveSite, "4+2 4+2 4+2"},
		{[]int{3, 3, 3}, place.SurviveSite, "2+1 2+1 6+3"},
		{[]int{3, 3, 3}, place.SurviveSiteNode, "1+2 5+4 5+4"},
	} {
		wide := choose(t, ringOf(tc.sites...), tc.want, 0)
		got := fmt.Sprint(Narrow(wide, TinyBytes).Geometry, Narrow(wide, SmallBytes).Geometry, Narrow(wide, SmallBytes+1).Geometry)
		if got != tc.codes {
			t.Errorf("%v, %s: got %s, want %s", tc.sites, tc.want, got, tc.codes)
		}
	}
}

func TestNarrowPacksSurviveTheSameLosses(t *testing.T) {
	random, narrowed := rand.New(rand.NewPCG(1, 2)), 0
	classes := []place.Survive{place.SurviveNode, place.SurviveSite, place.SurviveSiteNode, place.SurviveTwoSites}
	for seed := range 300 {
		sites := make([]int, 1+random.IntN(4))
		for i := range sites {
			sites[i] = 1 + random.IntN(5)
		}
		wide, size := choose(t, ringOf(sites...), classes[seed%len(classes)], seed), random.Int64N(2*TinyBytes)
		got := Narrow(wide, size)
		if got.Geometry != wide.Geometry {
			narrowed++
		}
		if len(got.Placement) != got.Geometry.N() || !place.Survives(got.Geometry, got.Placement, nil).Meets(wide.Survives) ||
			size > TinyBytes && got.Geometry.Overhead() > wide.Geometry.Overhead() {
			t.Errorf("%v, %d bytes: %s replaces %s", sites, size, got.Why, wide.Why)
		}
	}
	if narrowed < 10 {
		t.Errorf("only %d plans were narrowed", narrowed)
	}
}

func TestNarrowPacksFillAllNodesAlike(t *testing.T) {
	nodes, shards := ringOf(3, 3, 3), map[place.NodeID]int{}
	for seed := range 900 {
		for _, slot := range Narrow(choose(t, nodes, place.SurviveSite, seed), 1).Placement {
			shards[slot.Node]++
		}
	}
	for _, n := range nodes {
		if got := shards[n.ID]; got < 250 || got > 350 {
			t.Errorf("node %s has %d shards, want about 300", n.ID, got)
		}
	}
}
