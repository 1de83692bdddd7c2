package dispatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/notify"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Run works on the queues that this node owns, until ctx ends. It returns when all sends have ended.
func (q *Queue) Run(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	swept := q.now()
	for range q.cfg.Ring.SettledTicks(ctx, tick) {
		heads, err := q.heads(ctx, shelfQueued)
		q.report(ctx, err)
		for _, head := range heads {
			if destination := head.destination(); q.owns(destination) && q.tasks.Enter(destination) {
				sending.Go(func() { // ends when nothing is due, or with ctx
					defer q.tasks.Leave(destination)
					q.report(ctx, q.drain(ctx, destination))
				})
			}
		}
		if q.cfg.Ring.Leads() && q.now().Sub(swept) >= sweepEvery {
			swept = q.now()
			q.report(ctx, q.sweep(ctx))
		}
	}
}

func (q *Queue) owns(destination string) bool {
	return q.cfg.Ring.Owns("send "+destination, place.NodeID{})
}

func (q *Queue) report(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		q.cfg.Log.Warn("the send queue waits for the catalog", "err", err)
	}
}

// drain sends the studies that are due for a destination, one after the other.
func (q *Queue) drain(ctx context.Context, destination string) error {
	for caughtUp := false; q.owns(destination); caughtUp = true {
		pause, err := q.get(ctx, pauseKey(destination))
		if err != nil || pause.Due.After(q.now()) {
			return err
		}
		head, err := q.first(ctx, shelfQueued+destination, shelfQueued+destination, 1)
		if err != nil || len(head) == 0 || head[0].Tries > 0 && head[0].Due.After(q.now()) {
			return err
		}
		if caughtUp {
			err = q.attempt(ctx, head[0].ID)
		} else if !q.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
			return nil // the ring reports a missing quorum itself
		}
		if err != nil && !errors.Is(err, errOvertaken) {
			return err
		}
	}
	return nil
}

// errOvertaken means that an entry was cancelled or removed, or that another node took it over.
var errOvertaken = errors.New("the entry is no longer this node's to send")

// attempt sends a study once, and records the result. The attempt is recorded first, so a node
// without a quorum sends nothing.
func (q *Queue) attempt(ctx context.Context, id string) error {
	r, err := q.update(ctx, id, func(r *record) error {
		if !r.waits() {
			return errOvertaken
		}
		r.State, r.Turn = Sending, r.Turn+1
		return nil
	})
	if err != nil {
		return err
	}
	t := &transfer{Queue: q, began: r}
	failure := t.runWatched(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := t.save(ctx, func(r *record) { t.conclude(r, failure) }); err != nil {
		return err
	}
	if failure != nil {
		q.cfg.Log.Warn("study not sent; see osteon route queue", "to", r.To, "entry", r.ID, "err", failure)
	}
	if failure != nil && !concernsStudy(failure) {
		return q.pause(ctx, r.Item, failure)
	}
	if !t.reached {
		return nil
	}
	pause, err := q.get(ctx, pauseKey(r.destination()))
	if err != nil || pause.base == 0 {
		return err
	}
	return q.remove(ctx, pause)
}

// conclude decides the state of a record after an attempt.
func (t *transfer) conclude(r *record, failure error) {
	now := t.now()
	r.Tries, r.Error = r.Tries+1, ""
	if failure != nil {
		r.Error = notify.Reason(failure)
	}
	if t.all != nil {
		r.Has = t.holdings()
	}
	var final *finalError
	switch {
	case r.Round != t.began.Round: // the study was queued again meanwhile
		r.requeue(now)
	case failure == nil:
		r.end(Sent, now)
	case errors.Is(failure, errGone):
		r.end(Cancelled, now)
	case errors.As(failure, &final):
		r.end(Failed, now)
	case concernsStudy(failure):
		if r.Refusals++; r.Refusals >= refusalsMax {
			r.end(Failed, now)
		} else {
			r.State, r.Due = Waiting, now.Add(notify.Backoff(r.Refusals))
		}
	case r.Tries >= unreachableTries && now.Sub(r.Queued) >= unreachableFor:
		r.end(Failed, now)
	default: // it goes to the back, in case this study is what breaks the destination
		r.State, r.Due = Waiting, now
	}
}

// pause delays all studies of a destination that could not be reached.
func (q *Queue) pause(ctx context.Context, item Item, failure error) error {
	_, err := q.update(ctx, pauseKey(item.destination()), func(r *record) error {
		if r.base == 0 {
			r.Kind, r.To, r.Queued = item.Kind, item.To, q.now()
		}
		r.Tries++
		r.Error, r.Due = notify.Reason(failure), q.now().Add(min(notify.Backoff(r.Tries), pauseMax))
		return nil
	})
	return err
}

// wake lets a paused destination be tried at once.
func (q *Queue) wake(ctx context.Context, destination string) error {
	_, err := q.update(ctx, pauseKey(destination), func(r *record) error {
		if r.Due.IsZero() {
			return errUnchanged
		}
		r.Due = time.Time{}
		return nil
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

// sweep removes old finished entries, and the pauses of empty queues.
func (q *Queue) sweep(ctx context.Context) error {
	for {
		old, err := q.first(ctx, doneIndex(q.now().Add(-doneKept)), shelfDone, page)
		if err == nil {
			err = q.remove(ctx, old...)
		}
		if err != nil {
			return err
		}
		if len(old) < page {
			break
		}
	}
	pauses, err := q.heads(ctx, shelfPaused)
	for _, pause := range pauses {
		queue := shelfQueued + pause.destination()
		head, err := q.first(ctx, queue, queue, 1)
		if err == nil && len(head) == 0 {
			err = q.remove(ctx, pause)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// Erasable returns the entries of erased studies.
func (q *Queue) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	for r, err := range q.each(ctx, "", "") {
		if err != nil {
			return nil, err
		}
		if r.Study != "" && erased.Studies[r.Study] {
			removals = append(removals, r.removal())
		}
	}
	return removals, nil
}
