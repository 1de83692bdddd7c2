package retrieve

import (
	"bytes"
	"context"
	"iter"
	"sync"
	"sync/atomic"
)

// wholes has the memory of fetched objects, a *bytes.Buffer each.
var wholes sync.Pool

// Fetch reads an object of at most fetchBytesMax whole and checks it, so that [Object.WriteTo] has it at once and cannot fail any
// more for want of shards. It leaves a larger one as it is. Errors are those of WriteTo.
func (o *Object) Fetch() error {
	if o.Size() > fetchBytesMax {
		return nil
	}
	b, _ := wholes.Get().(*bytes.Buffer)
	if b == nil {
		b = new(bytes.Buffer)
	}
	b.Reset()
	b.Grow(int(o.Size()))
	if _, err := o.WriteTo(b); err != nil {
		wholes.Put(b)
		return err
	}
	o.whole = b
	return nil
}

// aheads counts the loops over Ahead, which share the memory of the process.
var aheads atomic.Int32

// Ahead yields what ready returns for each of items, in their order. While one is used the next are made ready, side by side.
// What is not yielded any more goes to drop. All that Ahead began has ended when the loop over it has. ctx ends the loop early.
func Ahead[I, O any](ctx context.Context, items iter.Seq[I], ready func(context.Context, I) O, drop func(O)) iter.Seq[O] {
	return func(yield func(O) bool) {
		depth := min(max(aheadShared/aheads.Add(1), aheadMin), aheadMax)
		defer aheads.Add(-1)
		AheadBy(ctx, int(depth), items, ready, drop)(yield)
	}
}

// AheadBy is Ahead with a fixed depth of at least 1. It does not reduce the depth of other readers.
func AheadBy[I, O any](ctx context.Context, depth int, items iter.Seq[I], ready func(context.Context, I) O, drop func(O)) iter.Seq[O] {
	return func(yield func(O) bool) {
		ctx, stop := context.WithCancel(ctx)
		waiting := make(chan chan O, depth-1)
		go func() { // ends with items or with ctx; the loop waits for it
			defer close(waiting)
			idle := make(chan func()) // a used goroutine has its stack, which is costly to grow
			defer close(idle)
			for item := range items {
				one := make(chan O, 1)
				work := func() { one <- ready(ctx, item) } // whoever has one waits for it
				select {
				case idle <- work:
				default:
					go func() { // ends with idle
						for ; work != nil; work = <-idle {
							work()
						}
					}()
				}
				select {
				case waiting <- one:
				case <-ctx.Done():
					drop(<-one)
					return
				}
			}
		}()
		defer func() {
			stop()
			for one := range waiting {
				drop(<-one)
			}
		}()
		for one := range waiting {
			if !yield(<-one) {
				return
			}
		}
	}
}
