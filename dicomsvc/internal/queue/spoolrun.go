package queue

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
)

// serveSpool starts to drain each lane of the spool, and moves the idle entries to the catalog.
func (r *runner) serveSpool(ctx context.Context, senders []Sender) error {
	if r.Spool == nil || r.Ring.Restoring() || r.Ring.LeftBehind() != nil {
		return nil
	}
	lanes := map[Lane][]Entry{}
	for _, e := range r.Spool.list((*Entry).Waits) {
		lanes[e.Lane] = append(lanes[e.Lane], e)
	}
	for l, waiting := range lanes {
		if i := slices.IndexFunc(senders, func(s Sender) bool { return s.Kind == l.Kind }); i >= 0 {
			r.start(ctx, "spool ", l, func() error { return r.drainSpool(ctx, senders[i], waiting) })
		}
	}
	return cmp.Or(r.handOver(ctx), r.Spool.err)
}

// drainSpool sends the due entries of one lane. It stops at a destination that cannot be reached.
func (q *Queue) drainSpool(ctx context.Context, s Sender, waiting []Entry) error {
	if pause, err := q.Pause(ctx, waiting[0].Lane); err != nil || pause.Restored {
		return err
	}
	for _, e := range waiting {
		// A time beyond the longest pause comes from a wrong clock.
		if rest := e.Due.Sub(q.now()); rest > 0 && rest <= retryAfterMax {
			continue
		}
		// While a leader answers, the entry waits for the ring's corrections and removed users.
		if err := q.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil && !errors.Is(err, job.ErrNoQuorum) {
			return job.ErrNoQuorum
		}
		a := &Attempt{q: q}
		failure, err := a.runSpooled(ctx, s, e)
		if err != nil && !errors.Is(err, errOvertaken) {
			return err
		}
		if failure != nil && (VerdictOf(failure) == Unreachable || retryAfter(failure, q.now()) > 0) {
			return nil
		}
	}
	return nil
}

// runSpooled is run for an entry of the spool. The entry itself waits where its lane would pause.
func (a *Attempt) runSpooled(ctx context.Context, s Sender, head Entry) (failure, err error) {
	if err := a.claim(ctx, head); err != nil {
		return nil, err
	}
	if failure = a.watch(ctx, s); ctx.Err() != nil {
		return nil, ctx.Err()
	}
	a.logFailure(failure)
	return failure, a.Save(ctx, func(e *Entry) bool {
		if a.finish(e, failure); e.State == Waiting && e.Tries > 0 {
			now := a.q.now()
			e.Due = now.Add(max(retryAfter(failure, now), job.Backoff(e.ID, e.Tries, pauseFirst, pauseMax)))
		}
		return true
	})
}

// handOver moves idle entries to the catalog, where every node can list and send them. It drops
// those of a study that was erased meanwhile. A waiting entry stays until the catalog has this
// node's instances of its study.
func (q *Queue) handOver(ctx context.Context) error {
	isIdle := func(e *Entry) bool { return !e.Waits() || e.State == Waiting }
	if q.Spool.isEmpty() || !q.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, tick)
	defer cancel()
	return q.Spool.exclusively(ctx, func() error {
		var changes []record.Change
		var leaving []string
		for _, e := range q.Spool.list(isIdle) {
			erased, err := q.Catalog.Erased(ctx, e.Study)
			if err != nil {
				return err
			}
			if !erased && e.State == Waiting && q.Spool.awaitOwn(wait, e.Study) != nil {
				continue
			}
			if e.State == Waiting {
				e.Turn++ // drainSpool may still list the entry, and must not claim it
			}
			if !erased {
				changes = append(changes, entries.Put(e))
			}
			if leaving = append(leaving, e.ID); len(leaving) == editsAtOnce {
				break
			}
		}
		err := q.Ring.Records().Apply(ctx, changes...)
		for i := 0; i < len(leaving) && err == nil; i++ {
			err = q.Spool.remove(leaving[i])
		}
		return err
	})
}
