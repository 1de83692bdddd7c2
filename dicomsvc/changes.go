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

// stableLoop tells the ring which studies have got nothing for a while, once for all nodes: the one that would seal the study does.
func (a *Archive) stableLoop(ctx context.Context) {
	watch := stableWatch{}
	for range a.settledTicks(ctx, sealTick) {
		restless, err := a.catalog.Restless(ctx)
		if err != nil {
			a.cfg.Log.Error("look for studies that are stable", "err", err)
			continue
		}
		var commands []catalog.Command
		for _, r := range watch.stable(restless, a.cfg.Now(), a.cfg.Seal.Quiet) {
			if a.sealsHere(r.Study) && len(commands) < offerItemsMax {
				commands = append(commands, catalog.StudyStable{Study: r.Study, Since: r.Since})
			}
		}
		if len(commands) == 0 {
			continue
		}
		proposing, cancel := context.WithTimeout(ctx, offerTimeout)
		// One to which more came meanwhile is refused, and seen again later.
		if _, _, err := a.catalog.Do(proposing, Principal{Kind: PrincipalNode, Node: a.cfg.Self}, commands...); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("stable studies not recorded, will be tried again", "studies", len(commands), "err", err)
		}
		cancel()
	}
}

// stableWatch is since when, by this node's clock, each restless study has got nothing.
type stableWatch map[string]restlessSeen

type restlessSeen struct {
	since uint64
	at    time.Time
}

// stable returns the studies that have been quiet for long enough, by this node's clock or by ring time, and forgets those that
// are not listed any more.
func (w stableWatch) stable(restless []catalog.Restless, now time.Time, quiet time.Duration) (stable []catalog.Restless) {
	listed := make(map[string]bool, len(restless))
	for _, r := range restless {
		listed[r.Study] = true
		seen, known := w[r.Study]
		if !known || seen.since != r.Since {
			seen = restlessSeen{r.Since, now}
			w[r.Study] = seen
		}
		if max(now.Sub(seen.at), now.Sub(r.At)) >= quiet {
			stable = append(stable, r)
		}
	}
	for study := range w {
		if !listed[study] {
			delete(w, study)
		}
	}
	return stable
}
