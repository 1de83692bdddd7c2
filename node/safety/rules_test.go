package safety

import (
	"testing"

	"osteon/erasure/place"
	"osteon/raft/setting"
)

// Where every node has a site of its own, what survives a node survives a site: it is committed.
func TestOnlyWhatIsNotCommittedIsCalledSo(t *testing.T) {
	rules := []setting.SurviveRule{{Modality: "CT", Survive: place.SurviveNode}}
	for nodes, want := range map[int]int{1: 0, 2: 1} {
		if got := uncommitted(ringOf(3, nodes), place.SurviveSite, rules); len(got) != want {
			t.Errorf("%d nodes a site: %q, want %d", nodes, got, want)
		}
	}
}
