package safety

import (
	"math"
	"testing"
)

// Before the first count of a large archive no figure is given: 0 would say that the data survive nothing, and raise an alert.
func TestNoFigureBeforeTheFirstCount(t *testing.T) {
	var s Assessor
	s.last.Store(&census{large: true})
	if got := s.figure(func(*census) float64 { return 0 }); !math.IsNaN(got) {
		t.Errorf("got %v", got)
	}
}
