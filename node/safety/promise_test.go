package safety

import (
	"strings"
	"testing"

	"osteon/node/member"
)

func TestAnEarlierReleaseStopsADrainThatReseals(t *testing.T) {
	stops := releaseStops([]member.Release{{Node: "new", Edition: 8}, {Node: "old", Edition: 7}, {Node: "down"}})
	if len(stops) != 1 || !strings.Contains(stops[0], "node old ") {
		t.Errorf("got %q, want one stop for the old node", stops)
	}
}
