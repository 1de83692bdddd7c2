package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/raft/catalog"
)

// The catalog's words for the change feed that front ends use.
type (
	ChangeEntry = catalog.ChangeEntry
	ChangeKind  = catalog.ChangeKind
)

// Changes returns up to limit entries of the ring's change feed that follow the number since, in order. Where there is none it
// waits up to wait for the next one and returns what there is then, maybe nothing. last is where the feed is at this node, or
// since where the node lags behind that. Errors: ErrDenied, and ErrGone when entries behind since were forgotten.
func (a *Archive) Changes(ctx context.Context, p Principal, since uint64, limit int, wait time.Duration) (changes []ChangeEntry, last uint64, err error) {
	if err := a.Authorize(ctx, p, ActionQuery); err != nil {
		return nil, 0, err
	}
	if wait > 0 {
		waiting, cancel := context.WithTimeout(ctx, wait)
		err := a.catalog.AwaitChange(waiting, since)
		cancel()
		if err != nil && ctx.Err() != nil {
			return nil, since, ctx.Err()
		}
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, since, err
		}
		if err := a.Authorize(ctx, p, ActionQuery); err != nil { // it may have been revoked meanwhile
			return nil, 0, err
		}
	}
	changes, last, err = a.catalog.Changes(ctx, since, limit)
	if errors.Is(err, catalog.ErrTooOld) {
		return nil, last, fmt.Errorf("%w: %w", ErrGone, err)
	}
	last = max(last, since)
	if view := a.scopeOf(p); err == nil && view != nil && len(changes) > 0 {
		if len(changes) == limit {
			last = changes[limit-1].Number
		}
		changes, err = view.changes(ctx, changes)
	}
	return changes, last, err
}

// LastChange returns where the feed is at this node.
func (a *Archive) LastChange(ctx context.Context, p Principal) (uint64, error) {
	if err := a.Authorize(ctx, p, ActionQuery); err != nil {
		return 0, err
	}
	return a.catalog.LastChange(ctx)
}
