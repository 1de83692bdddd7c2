package admin

import (
	"slices"
	"testing"

	"osteon/erasure/place"
)

func TestTheCostOfEachLevel(t *testing.T) {
	// Each letter is a node at that site. The costs are those of node, site, site+node and two-sites.
	for sites, want := range map[string][]float64{
		"a":    {0, 0, 0, 0},
		"aa":   {2, 0, 0, 0},
		"abc":  {1.5, 1.5, 3, 3},
		"aabb": {4.0 / 3, 2, 4, 0},
	} {
		var nodes []place.Node
		for i, site := range sites { // a node that is down must not change the cost
			nodes = append(nodes, place.Node{ID: place.NodeID{byte(i + 1)}, Site: place.SiteID(site), Data: true, Live: i > 0})
		}
		var got []float64
		choices := surviveChoices(nodes, place.SurviveSite)
		for _, c := range choices {
			got = append(got, c.Overhead)
		}
		if !slices.Equal(got, want) || choices[0].Commits != (sites == "abc") {
			t.Errorf("sites %s: %+v, want the costs %v", sites, choices, want)
		}
	}
}
