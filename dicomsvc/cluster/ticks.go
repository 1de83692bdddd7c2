package cluster

import (
	"context"
	"time"
)

// Ticks runs the body of a range loop at an interval until ctx ends. The first run comes after one
// interval.
func Ticks(ctx context.Context, every time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if !yield() {
				return
			}
		}
	}
}

// SettledTicks is Ticks, but skips the runs at which the view is not settled.
func (v *View) SettledTicks(ctx context.Context, every time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		for range Ticks(ctx, every) {
			if v.Settled() && !yield() {
				return
			}
		}
	}
}
