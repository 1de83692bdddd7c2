package retrieve

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestAhead: what is made ready comes in the order of the items however long each takes, is made while another is used, and is dropped
// when the loop ends before it.
func TestAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		ready := func(ctx context.Context, i int) int {
			open.Add(1)
			time.Sleep(time.Duration(3-i%3) * time.Second)
			return i
		}
		drop := func(int) { open.Add(-1) }
		const count = 2 * aheadMax
		items := func(yield func(int) bool) {
			for i := 0; i < count && yield(i); i++ {
			}
		}

		var got []int
		start := time.Now()
		for i := range Ahead(t.Context(), items, ready, drop) {
			got = append(got, i)
			time.Sleep(2 * time.Second)
			drop(i)
		}
		if !slices.Equal(got, slices.Collect(items)) || open.Load() != 0 {
			t.Errorf("yielded %v, %d left open", got, open.Load())
		}
		if took := time.Since(start); took > (2*count+5)*time.Second { // one after the other: 4 s each
			t.Errorf("took %s", took)
		}

		for i := range Ahead(t.Context(), items, ready, drop) {
			drop(i)
			if i == 4 {
				break
			}
		}
		if open.Load() != 0 {
			t.Errorf("%d left open after the loop was left", open.Load())
		}

		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		n := 0
		for i := range Ahead(ctx, items, ready, drop) {
			drop(i)
			if n++; n == 3 {
				cancel(errors.New("enough"))
			}
		}
		if n == count || open.Load() != 0 {
			t.Errorf("%d came although the context had ended, %d left open", n, open.Load())
		}
	})
}
