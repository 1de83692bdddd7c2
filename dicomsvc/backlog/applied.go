package backlog

import (
	"context"

	"osteon/erasure/place"
)

// Applied waits until the ring has applied what this node had acknowledged of a study at the call, of any where study is empty, or until ctx ends. It
// returns the index of the log up to which the catalog here is then.
func (q *Queue) Applied(ctx context.Context, study string) uint64 {
	if last := q.pending.lastOffered(q.cfg.Now(), study); last != nil {
		select {
		case <-last:
		case <-ctx.Done():
		}
	}
	return q.catalog.Applied()
}

// HeldApplied is Applied for all that this node has of a study and another one, which asks, has not: second copies too. What was put off is not waited for.
func (q *Queue) HeldApplied(ctx context.Context, study string, asker place.NodeID) uint64 {
	for _, v := range q.pending.beyond(study, asker) {
		for q.pending.isAboutToGo(v) { // a second copy waits on for a while after the receiver's offer was applied
			if has, _, err := q.catalog.Has(ctx, v); has || err != nil || pause(ctx, OfferEvery) != nil {
				break
			}
		}
	}
	return q.catalog.Applied()
}
