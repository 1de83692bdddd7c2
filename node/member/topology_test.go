package member

import (
	"errors"
	"strings"
	"testing"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// Who replaces a node again, since the token was lost, is told how to get another.
func TestRemovedNodeIsNamedAsSuch(t *testing.T) {
	topo := &Topology{}
	gone, here := place.NodeID{1}, place.NodeID{2}
	topo.current.Store(&members{nodes: []catalog.Node{{ID: gone, Name: "a2", Site: "a", State: catalog.NodeRemoved}, {ID: here, Name: "a1", Site: "a"}}})
	if !topo.Removed(gone) || topo.Removed(here) {
		t.Errorf("removed: a2 %t, a1 %t; want a2 alone", topo.Removed(gone), topo.Removed(here))
	}
	if _, err := topo.Find("a2"); !errors.Is(err, config.ErrNotFound) || !strings.Contains(err.Error(), "osteon token create --site a") {
		t.Errorf("got %v", err)
	}
}
