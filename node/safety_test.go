package node

import (
	"math"
	"testing"

	"osteon/erasure/place"
)

// The status of a large archive comes from the last count, says so, and never passes off as true what was counted with other nodes.
func TestStatusDoesNotGoThroughALargeArchive(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	if _, err := Init(t.Context(), cfg, Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, cfg)
	defer n.end(t)
	await(t, "ready", func() bool { return n.Ready() == nil })
	status := func() Status {
		s, err := n.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	store := func(from, to int) {
		for i := from; i <= to; i++ {
			if err := put(n.Node, i); err != nil {
				t.Fatal(err)
			}
		}
		await(t, "applied", func() bool { return n.archive.Waiting() == 0 })
	}
	bytes := func() float64 {
		return n.safety.figure(func(c *census) float64 { return float64(c.bytes[place.SurviveNone]) })
	}
	n.safety.few.Store(3)

	store(1, 3)
	if s := status(); s.Survives.Data != place.SurviveNone || !s.Counted.IsZero() {
		t.Fatalf("small: the data survive %q, counted %v", s.Survives.Data, s.Counted)
	}
	small := bytes()

	store(4, 4)
	if s := status(); s.Survives.Data != SurviveUnknown || !s.Counted.IsZero() || !s.Ready {
		t.Errorf("large, not counted yet: the data survive %q, counted %v, ready %t", s.Survives.Data, s.Counted, s.Ready)
	}
	await(t, "counted", func() bool { return !status().Counted.IsZero() })
	if s := status(); s.Survives.Data != place.SurviveNone || !(bytes() > small) {
		t.Errorf("large: the data survive %q; %v bytes, %v before", s.Survives.Data, bytes(), small)
	}

	other := *n.safety.last.Load()
	other.nodes, other.data = ringOf(3, 1), place.SurviveSite
	n.safety.last.Store(&other)
	await(t, "counted anew", func() bool {
		s := status()
		if s.Survives.Data == place.SurviveSite {
			t.Fatal("what was counted with other nodes is given as true")
		}
		return s.Survives.Data == place.SurviveNone
	})
}

// Before the first count of a large archive no figure is given: 0 would say that the data survive nothing, and raise an alert.
func TestNoFigureBeforeTheFirstCount(t *testing.T) {
	var s safety
	s.last.Store(&census{large: true})
	if got := s.figure(func(*census) float64 { return 0 }); !math.IsNaN(got) {
		t.Errorf("got %v", got)
	}
}
