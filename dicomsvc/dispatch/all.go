package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// KindSend selects sends and routes to AEs and DICOMweb servers in a Filter. The Kind of their
// entries is empty.
const KindSend = "send"

// Kinds returns the kinds of destinations that a Filter can select.
func Kinds() []string {
	return []string{KindSend, queue.Webhook, queue.Forward, queue.HL7, queue.IAN, queue.MPPS, queue.Rejection}
}

// All returns a view of the whole outgoing queue. Its List, Retry, Cancel and Backlogs also cover
// forwarded studies, HL7 messages and DICOM notifications.
func (q *Queue) All() *Queue {
	if q == nil {
		return nil
	}
	all := *q
	all.all = true
	return &all
}

// Lacks returns the kinds that are not in the queue yet, because the ring has not reached edition 6.
func (q *Queue) Lacks() []string {
	return slices.DeleteFunc(Kinds(), func(kind string) bool { return !queue.Subscribed(kind) || q.queue.TakesAll() })
}

// Name returns the destination without secrets: a digest replaces the path and the query of a URL.
// A Filter takes this name too.
func (b Backlog) Name() string { return publicName(b.To) }

func publicName(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.Host == "" {
		return to
	}
	return u.Scheme + "://" + u.Host + "/..." + queue.Digest(to)[:8]
}

func (q *Queue) covers(l queue.Lane) bool { return q.all || !queue.Subscribed(l.Kind) }

// lanes returns the lanes of this view that a filter reaches.
func (q *Queue) lanes(ctx context.Context, f Filter) ([]queue.Lane, error) {
	lanes, err := q.queue.Lanes(ctx)
	return slices.DeleteFunc(lanes, func(l queue.Lane) bool { return !q.covers(l) || !f.reaches(l) }), err
}

// Retried is the result of a retry.
type Retried struct {
	Entries int
	// Released counts the destinations whose hold has ended, and OnHold those that still send nothing.
	Released, OnHold int
}

// RetryAndRelease is Retry, and also tells what became of the destinations that a restore put on
// hold. A retry releases those that it selects whole, if p may see all entries.
func (q *Queue) RetryAndRelease(ctx context.Context, p catalog.Principal, f Filter) (r Retried, err error) {
	err = q.change(ctx, p, "retry a send", f, func(ids []string, lanes []queue.Lane) (err error) {
		if r.Entries, err = q.queue.Retry(ctx, ids, string(f.State), len(f.IDs) > 0 || f.State == Committing); err != nil {
			return err
		}
		whole := len(f.IDs) == 0 && f.Route == "" && f.Study == "" && f.State == ""
		if whole { // a lane can be on hold without entries
			if lanes, err = q.lanes(ctx, f); err != nil {
				return err
			}
		}
		held, err := q.held(ctx, lanes)
		if err != nil || !whole || !q.cfg.Guard.PermitsAll(p, access.Curate) {
			r.OnHold = len(held)
			return err
		}
		ready, err := q.queue.AwaitHolds(ctx, held)
		r.OnHold = len(held) - len(ready)
		for _, l := range ready {
			if err := q.queue.Release(ctx, l); err != nil {
				return err
			}
			r.Released++
		}
		return err
	})
	return r, err
}

func (q *Queue) held(ctx context.Context, lanes []queue.Lane) (held []queue.Lane, err error) {
	for _, l := range lanes {
		if pause, err := q.queue.Pause(ctx, l); err != nil {
			return nil, err
		} else if pause.Restored {
			held = append(held, l)
		}
	}
	return held, nil
}

// checkAdopted returns an error if a filter may also select entries that have yet to reach the queue.
func (q *Queue) checkAdopted(ctx context.Context, f Filter) error {
	for _, kind := range []string{queue.Forward, queue.HL7} {
		if !q.all || len(f.IDs) > 0 || f.Route != "" || cmp.Or(f.Kind, kind) != kind {
			continue
		}
		if moving, err := q.queue.Adopting(ctx, kind); moving || err != nil {
			return cmp.Or(err, fmt.Errorf("%w: entries of the kind %s are still moving into the queue after the upgrade, "+
				"and only those that have arrived were cancelled; repeat the command in a minute", status.ErrConflict, kind))
		}
	}
	return nil
}
