package restore

import (
	"testing"
	"time"

	"osteon/erasure/place"
)

func TestForceWaitsForAPackThatAWorkingCopyWouldComplete(t *testing.T) {
	var inCopy place.NodeID
	back, gone := place.NodeID{1}, place.NodeID{2}
	nodes := roll{{Node: place.Node{ID: back}, started: time.Unix(1, 0)}, {Node: place.Node{ID: gone}}}
	at := func(node place.NodeID, index int) (s stray) {
		s.Slot.Node, s.Index, s.Geometry = node, index, place.Geometry{K: 2, M: 1}
		return s
	}
	for name, c := range map[string]struct {
		shards []stray
		want   bool
	}{
		"whole in the copy":          {[]stray{at(inCopy, 0), at(inCopy, 1)}, true},
		"a node has the rest":        {[]stray{at(inCopy, 0), at(back, 2)}, true},
		"that node has left again":   {[]stray{at(inCopy, 0), at(gone, 2)}, false},
		"the node has the same part": {[]stray{at(inCopy, 0), at(back, 0)}, false},
		"the nodes have enough":      {[]stray{at(inCopy, 0), at(back, 1), at(back, 2)}, false},
		"nothing in the copy":        {[]stray{at(back, 0), at(back, 1)}, false},
		"no shards":                  {nil, false},
	} {
		if got := nodes.decodesWithCopy(c.shards); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
