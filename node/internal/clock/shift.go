package clock

import (
	"time"
	"unsafe"
)

func isMonotonic(t time.Time) bool { return t != t.Round(0) }

// shiftWall moves the wall clock reading of t, and keeps its monotonic reading. Time.Add moves
// both, which would move each deadline on a socket too, and package time has no other way.
// TestShiftKeepsDeadlines fails if a release of Go changes the layout.
func shiftWall(t time.Time, by time.Duration) time.Time {
	type layout struct {
		_         uint64
		monotonic int64
	}
	if t = t.Add(by); isMonotonic(t) {
		(*layout)(unsafe.Pointer(&t)).monotonic -= int64(by)
	}
	return t
}
