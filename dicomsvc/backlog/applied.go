package backlog

import (
	"context"

	"osteon/dicomsvc/load"
	"osteon/erasure/place"
)

// Applied waits until the catalog has applied the instances of a study that this node had
// acknowledged at the call, or until ctx ends. An empty study means all studies. It returns the log
// index that the local catalog has reached.
func (q *Queue) Applied(ctx context.Context, study string) uint64 {
	if last := q.pending.lastOffered(q.cfg.Now(), study); last != nil {
		select {
		case <-last:
		case <-ctx.Done():
		}
	}
	return q.catalog.Applied()
}

// HeldApplied is Applied for all instances of a study that this node holds and asker does not,
// second copies included. It does not wait for postponed instances.
func (q *Queue) HeldApplied(ctx context.Context, study string, asker place.NodeID) uint64 {
	for _, v := range q.pending.beyond(study, asker) {
		for q.pending.isAboutToGo(v) { // a second copy waits on for a while after the receiver's offer was applied
			if has, _, err := q.catalog.Has(ctx, v); has || err != nil || load.Pause(ctx, OfferEvery) != nil {
				break
			}
		}
	}
	return q.catalog.Applied()
}
