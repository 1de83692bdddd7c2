package member

import (
	"testing"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A node cannot join at a site whose name differs from that of another only in case.
func TestOtherSpellingOfASite(t *testing.T) {
	nodes := []catalog.Node{{Site: "a"}, {Site: "b"}, {Site: "B"}, {Site: "c", State: catalog.NodeRemoved}}
	for site, want := range map[place.SiteID]place.SiteID{"a": "", "A": "a", "B": "", "C": "", "d": ""} {
		if got := otherSpelling(nodes, site); got != want {
			t.Errorf("site %s clashes with %q, want %q", site, got, want)
		}
	}
}
