package safety

import (
	"testing"

	"osteon/erasure/place"
)

// A forecast looks at every pack of the archive, each with its shards in another order: it may not weigh every one anew.
func TestForecastTriesNodesOnce(t *testing.T) {
	nodes := ringOf(3, 3)
	w := weakest{nodes: nodes[1:], leaving: nodes[0].ID}
	for i := range 100 {
		p, err := place.Choose(nodes, place.SurviveSiteNode, []byte{byte(i)})
		if err != nil {
			t.Fatal(err)
		}
		w.note(p.Geometry, p.Placement)
	}
	if len(w.tried) != 1 || w.found != place.SurviveSite { // 5+4: one shard on each
		t.Errorf("%d placements tried, the weakest survives %s; want 1 and site", len(w.tried), w.found)
	}
}
