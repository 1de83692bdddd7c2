package admin

import (
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/dispatch"
)

const (
	// sendPoll is how often AwaitSends asks. It gives up after failures without progress for sendStall.
	sendPoll  = time.Second
	sendStall = 2 * time.Minute
)

// sendClient holds the calls for the queue of outgoing studies.
type sendClient struct{ conn }

// Send queues studies for a destination. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a sendClient) Send(ctx context.Context, r SendRequest) (entries []dispatch.Entry, err error) {
	return entries, a.call(ctx, "POST", "/v1/sends", r, &entries)
}

// Sends lists entries of the queue. Errors: ErrNotFound, ErrUsage.
func (a sendClient) Sends(ctx context.Context, f dispatch.Filter) (list dispatch.Listing, err error) {
	return list, a.call(ctx, "POST", "/v1/search/sends", f, &list)
}

// RetrySends has entries sent again at once. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a sendClient) RetrySends(ctx context.Context, r SendChange) (changed SendsChanged, err error) {
	return changed, a.call(ctx, "POST", "/v1/sends/retry", r, &changed)
}

// CancelSends ends entries that wait or failed. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a sendClient) CancelSends(ctx context.Context, r SendChange) (changed SendsChanged, err error) {
	return changed, a.call(ctx, "POST", "/v1/sends/cancel", r, &changed)
}

// QueueSummary describes each destination of the outgoing queue.
func (a sendClient) QueueSummary(ctx context.Context) (s QueueSummary, err error) {
	return s, a.call(ctx, "GET", "/v1/queue", nil, &s)
}

// Queue is Sends for every kind of destination.
func (a sendClient) Queue(ctx context.Context, f dispatch.Filter) (list QueueListing, err error) {
	return list, a.call(ctx, "POST", "/v1/queue/list", f, &list)
}

// RetryQueue is RetrySends for every kind of destination.
func (a sendClient) RetryQueue(ctx context.Context, r SendChange) (changed SendsChanged, err error) {
	return changed, a.call(ctx, "POST", "/v1/queue/retry", r, &changed)
}

// CancelQueue is CancelSends for every kind of destination.
func (a sendClient) CancelQueue(ctx context.Context, r SendChange) (changed SendsChanged, err error) {
	return changed, a.call(ctx, "POST", "/v1/queue/cancel", r, &changed)
}

// AwaitSends follows entries until all have ended, or until they have failed without progress for
// two minutes. It returns their last known state, also with an error. progress gets the number of
// objects that are done, their total, and the current failure, if any. It does not wait for entries
// that are all on hold after a restore, or for the rest of a study that is a part.
func (a sendClient) AwaitSends(ctx context.Context, entries []dispatch.Entry, progress func(done, total int, failure string)) ([]dispatch.Entry, error) {
	var f dispatch.Filter
	for _, e := range entries {
		f.IDs = append(f.IDs, e.ID)
	}
	ticker := time.NewTicker(sendPoll)
	defer ticker.Stop()
	for stalled, before := time.Duration(0), 0; ; stalled += sendPoll {
		done, total, open, failure := 0, 0, false, ""
		for _, e := range entries {
			done, total = done+e.Sent+e.HeldBack, total+e.Instances
			if e.State == dispatch.Waiting && !e.Partial || e.State == dispatch.Sending {
				open, failure = true, max(failure, e.Error)
			}
		}
		if progress(done, total, failure); done > before || failure == "" {
			stalled, before = 0, done
		}
		if !open || stalled >= sendStall {
			return entries, nil
		}
		select {
		case <-ctx.Done():
			return entries, ctx.Err()
		case <-ticker.C:
		}
		list, err := a.Sends(ctx, f)
		if err != nil {
			return entries, err
		}
		entries = nil
		for _, e := range list.Entries {
			entries = append(entries, e.Entry)
		}
		if !slices.ContainsFunc(list.Entries, func(e dispatch.Listed) bool { return !e.OnHold }) {
			return entries, nil
		}
	}
}
