package dicomsvc_test

import (
	"slices"
	"testing"
)

// A node that keeps second copies for others is no idler than one that has senders: its sealing yields to them too.
func TestSealingYieldsToSecondCopies(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, nil)
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 300_000, "P1")
	c.nodes[0].mustPut(b)
	second := slices.Collect(c.nodes[1].archive.Store().Journal().Keys)
	if len(second) != 1 {
		t.Fatalf("%d second copies, want 1", len(second))
	}
	for i, want := range []int64{int64(len(b)), second[0].Size} { // the partner gets the stored form
		m := c.nodes[i]
		if got := m.archive.Arrived(); got != want {
			t.Errorf("%s: %d bytes arrived as far as sealing knows, want %d", m.place.Name, got, want)
		}
	}
}
