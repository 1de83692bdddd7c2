package cluster

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// The ring answers only after an election that takes ten seconds.
func TestBarrierDuringAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, began := t.Context(), time.Now()
		b := Barrier(func(ctx context.Context) error {
			if time.Since(began) >= 10*time.Second {
				return nil
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if err := b.CatchUp(ctx, time.Second); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("CatchUp = %v after %s, want a timeout after 1s", err, time.Since(began))
		}
		if b.TryCatchUp(ctx, time.Second) {
			t.Error("TryCatchUp succeeded without a leader")
		}
		short, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if b.AwaitCatchUp(short) == nil {
			t.Error("AwaitCatchUp succeeded although its context ended first")
		}
		if err := b.AwaitCatchUp(ctx); err != nil {
			t.Errorf("AwaitCatchUp = %v, want it to outlast the election", err)
		}
	})
}

func TestNilBarrierIsCaughtUp(t *testing.T) {
	var b Barrier
	if err := errors.Join(b.Wait(t.Context()), b.CatchUp(t.Context(), 0), b.AwaitCatchUp(t.Context())); err != nil {
		t.Error(err)
	}
}
