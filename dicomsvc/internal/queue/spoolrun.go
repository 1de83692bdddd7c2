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

// serveSpool starts to drain each lane of the spool, and moves the ended entries to the catalog.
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
	unheld, err := q.needsHold(s.Kind)
	pause, pauseErr := q.Pause(ctx, waiting[0].Lane)
	if err = cmp.Or(err, pauseErr); err != nil || unheld || pause.Restored {
		return err
	}
	for _, e := range waiting {
		// A time beyond the longest pause comes from a wrong clock.
		if rest := e.Due.Sub(q.now()); rest > 0 && rest <= retryAfterMax {
			continue
		}
		q.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) // a correction or a removed user counts at once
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

// handOver moves ended entries to the catalog, where every node lists them and they expire. It
// drops those of a study that was erased meanwhile.
func (q *Queue) handOver(ctx context.Context) error {
	hasEnded := func(e *Entry) bool { return !e.Waits() }
	if q.Spool.isEmpty() || !q.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return nil
	}
	return q.Spool.exclusively(ctx, func() error {
		ended := q.Spool.list(hasEnded)
		ended = ended[:min(len(ended), editsAtOnce)]
		var changes []record.Change
		for _, e := range ended {
			if erased, err := q.Catalog.Erased(ctx, e.Study); err != nil {
				return err
			} else if !erased {
				changes = append(changes, entries.Put(e))
			}
		}
		err := q.Ring.Records().Apply(ctx, changes...)
		for i := 0; i < len(ended) && err == nil; i++ {
			err = q.Spool.remove(ended[i].ID)
		}
		return err
	})
}
