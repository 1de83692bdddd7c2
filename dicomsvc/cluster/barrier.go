package cluster

import (
	"context"
	"time"

	"osteon/dicomsvc/load"
	"osteon/raft/catalog"
)

// WaitCommitted blocks until c has applied every entry that the ring committed before the call.
// readIndex asks the ring for its commit index; its error is returned unchanged.
func WaitCommitted(ctx context.Context, readIndex func(context.Context) (uint64, error), c *catalog.Catalog) error {
	index, err := readIndex(ctx)
	if err != nil {
		return err
	}
	return c.WaitApplied(ctx, index)
}

// A Barrier is WaitCommitted for one node. A nil Barrier stands for a catalog that never lags.
type Barrier func(context.Context) error

// Wait makes one attempt to catch up. It has no time limit but that of ctx.
func (b Barrier) Wait(ctx context.Context) error {
	if b == nil {
		return nil
	}
	return b(ctx)
}

// CatchUp makes one attempt to catch up, and fails if that takes longer than timeout.
func (b Barrier) CatchUp(ctx context.Context, timeout time.Duration) error {
	if b == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return b(ctx)
}

// TryCatchUp is CatchUp for a caller that can go on with a stale catalog. It reports whether the
// catalog caught up.
func (b Barrier) TryCatchUp(ctx context.Context, timeout time.Duration) bool {
	return b.CatchUp(ctx, timeout) == nil
}

// AwaitCatchUp retries CatchUp, across leader elections, until it succeeds or ctx ends. It returns
// the error of the last attempt.
func (b Barrier) AwaitCatchUp(ctx context.Context) error {
	for {
		err := b.CatchUp(ctx, CatchUpTimeout)
		if err == nil || load.Pause(ctx, catchUpRetry) != nil {
			return err
		}
	}
}
