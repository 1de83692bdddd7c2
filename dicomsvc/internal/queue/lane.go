package queue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// OnHold explains why the entries of a restored ring wait.
const OnHold = "on hold since the ring was restored; osteon queue retry --to NAME releases the destination"

// holdPatience bounds AwaitHolds.
const holdPatience = 10 * time.Second

// A Summary describes a lane. It holds no patient data.
type Summary struct {
	Lane
	Waiting, Failed int
	// Oldest is the entry that has waited longest for the destination, if any does. Refused is the waiting entry that
	// was refused first.
	Oldest, Refused Entry
	// Pause has the Error of an unreachable destination, and its first failure in Queued. Restored
	// is set while the lane is on hold.
	Pause Entry
}

// Lanes returns the lanes that have waiting or failed entries, or are on hold, by name.
func (q *Queue) Lanes(ctx context.Context) (lanes []Lane, err error) {
	seen := map[string]bool{}
	for _, shelf := range []Shelf{ShelfQueued, ShelfFailed, shelfPaused} {
		heads, err := q.heads(ctx, shelf)
		if err != nil {
			return nil, err
		}
		for _, head := range append(heads, q.Spool.under(string(shelf))...) {
			if !seen[head.id()] && (shelf != shelfPaused || head.Restored) {
				seen[head.id()], lanes = true, append(lanes, head.Lane)
			}
		}
	}
	slices.SortFunc(lanes, func(a, b Lane) int { return cmp.Or(strings.Compare(a.To, b.To), strings.Compare(a.Kind, b.Kind)) })
	return lanes, nil
}

// heads returns the first entry of each lane on a shelf. It reads no others.
func (q *Queue) heads(ctx context.Context, shelf Shelf) (heads []Entry, err error) {
	for low := string(shelf); ; {
		next, err := entries.First(ctx, q.Catalog.Reader, low, string(shelf), 1)
		if err != nil || len(next) == 0 {
			return heads, err
		}
		heads, low = append(heads, next[0]), next[0].on(shelf)+"~"
	}
}

// head returns the entry that a lane sends next. Its State is empty if none waits.
func (q *Queue) head(ctx context.Context, l Lane) (Entry, error) {
	for e, err := range entries.Scan(ctx, q.Catalog.Reader, l.on(ShelfQueued), l.on(ShelfQueued)) {
		return e, err
	}
	return Entry{}, nil
}

// Summarize describes a lane. It counts up to most entries on each shelf.
func (q *Queue) Summarize(ctx context.Context, l Lane, most int) (Summary, error) {
	waiting, err1 := q.Catalog.CountWork(ctx, catalog.WorkSend, l.on(ShelfQueued), most)
	failed, err2 := q.Catalog.CountWork(ctx, catalog.WorkSend, l.on(ShelfFailed), most)
	oldest, err3 := q.first(ctx, l, termSince)
	if IsRest(oldest.Error) {
		oldest = Entry{}
	}
	refused, err5 := q.first(ctx, l, termRefused)
	pause, err4 := q.Pause(ctx, l)
	s := Summary{l, waiting, failed, oldest, refused, pause}
	q.Spool.addTo(&s)
	return s, errors.Join(err1, err2, err3, err4, err5)
}

// first returns a lane's first entry in an index. Without the index, the next entry stands for it.
func (q *Queue) first(ctx context.Context, l Lane, term string) (Entry, error) {
	if records := q.Ring.Records(); !policyOf(l.Kind).ordered && records.Indexed(catalog.WorkSend) {
		for e, err := range entries.Find(ctx, records, term+l.id(), term+l.id()+"~") {
			return e, err
		}
	}
	return q.head(ctx, l)
}

// Pause returns the pause of a lane. Its Due is zero if the lane has none. A lane counts as on hold
// from the moment of a restore, before its hold is recorded.
func (q *Queue) Pause(ctx context.Context, l Lane) (Entry, error) {
	isDue, err1 := q.needsHold(l.Kind)
	pause, err2 := q.Get(ctx, l.pauseKey())
	pause.Restored = pause.Restored || isDue
	return pause, errors.Join(err1, err2)
}

// AwaitHolds waits until a restore has recorded the holds of some lanes, because that would undo an
// earlier Release. It returns the lanes that can be released now.
func (q *Queue) AwaitHolds(ctx context.Context, lanes []Lane) (ready []Lane, err error) {
	patience := holdPatience
	for _, l := range lanes {
		isDue, err := q.needsHold(l.Kind)
		for ; isDue && err == nil && patience > 0; patience -= tick / 4 {
			if err = load.Pause(ctx, tick/4); err == nil {
				isDue, err = q.needsHold(l.Kind)
			}
		}
		if err != nil {
			return nil, err
		}
		if !isDue {
			ready = append(ready, l)
		}
	}
	return ready, nil
}

// Explain adds the pause of its lane to a waiting entry.
func (q *Queue) Explain(ctx context.Context, e *Entry) error {
	if e.State != Waiting {
		return nil
	}
	pause, err := q.Pause(ctx, e.Lane)
	if pause.Restored {
		e.Due, e.Error = time.Time{}, OnHold
	} else if pause.Due.After(e.Due) && !q.Spool.Has(e.ID) {
		e.Due, e.Error = pause.Due, pause.Error
	}
	return err
}

// pause delays all entries of a destination that could not be reached, or that asked for a pause.
func (q *Queue) pause(ctx context.Context, l Lane, failure error) error {
	_, err := q.update(ctx, l.pauseKey(), func(p *Entry) error {
		if p.Tries++; p.Tries == 1 {
			p.Lane, p.Queued = l, q.now()
		}
		asked := retryAfter(failure, q.now())
		p.Error, p.Asked = job.Cause(failure), asked > 0
		// A restart or a retry adds a try ahead of its time, so the outage's length bounds the pause too.
		longest := min(pauseMax, pauseFirst+2*min(q.now().Sub(p.Queued).Abs(), pauseMax))
		p.Due = q.now().Add(max(asked, job.Backoff(p.ID, p.Tries, pauseFirst, longest)))
		return nil
	})
	return err
}

// editPause ends the pause of a lane if ends reports true. ends may change the pause further.
func (q *Queue) editPause(ctx context.Context, l Lane, ends func(*Entry) bool) error {
	_, err := q.edit(ctx, []string{l.pauseKey()}, func(_ int, p *Entry) bool {
		changed := ends(p)
		p.Lane, p.Due = l, time.Time{}
		return changed
	})
	return err
}

// Wake lets an unreachable destination be tried at once, unless it has asked for its pause.
func (q *Queue) Wake(ctx context.Context, l Lane) error {
	return q.editPause(ctx, l, func(p *Entry) bool { return !p.Due.IsZero() && !p.Asked })
}

// Hurry ends the backoff of a lane's next entry.
func (q *Queue) Hurry(ctx context.Context, l Lane) error {
	head, err := q.head(ctx, l)
	if err == nil && head.Tries > 0 {
		_, err = q.edit(ctx, []string{head.ID}, func(_ int, e *Entry) bool {
			e.Due = e.earliest(q.now())
			return e.State == Waiting
		})
	}
	return cmp.Or(err, q.Wake(ctx, l))
}

// Release ends the hold of a lane.
func (q *Queue) Release(ctx context.Context, l Lane) error { return q.setHold(ctx, l, false) }

func (q *Queue) setHold(ctx context.Context, l Lane, held bool) error {
	return q.editPause(ctx, l, func(p *Entry) (changed bool) {
		changed, p.Restored = p.Restored != held, held
		return changed
	})
}

// needsHold reports whether a restore has yet to put the lanes of a kind on hold.
func (q *Queue) needsHold(kind string) (bool, error) {
	held, err := setting.Restored.Get(q.Catalog)
	if status.IsNotFound(err) {
		return false, nil
	}
	return !slices.Contains(held, kind), err
}

// hold puts a sender's lanes on hold after a restore. Their studies may not be back yet, and every
// study that comes back looks new to the subscribers. It also marks the entries, because their
// numbers belong to the feed of the old ring.
func (q *Queue) hold(ctx context.Context, s Sender) error {
	var ids []string
	lanes := map[Lane]bool{}
	for e, err := range q.Each(ctx, "") {
		if err != nil {
			return err
		}
		if e.Kind == s.Kind && e.State != "" {
			ids, lanes[e.Lane] = append(ids, e.ID), lanes[e.Lane] || e.Waits()
		}
	}
	if s.Subscribers != nil {
		for _, to := range s.Subscribers() {
			lanes[Lane{s.Kind, to}] = true
		}
	}
	_, err := q.edit(ctx, ids, func(_ int, e *Entry) bool {
		if e.Restored = true; e.State == Sending {
			e.State = Waiting
		}
		return e.State != ""
	})
	for l, waits := range lanes {
		if waits && err == nil {
			err = q.setHold(ctx, l, true)
		}
	}
	if err != nil {
		return err
	}
	return q.Catalog.UpdateSetting(ctx, q.Ring.AsNode(), setting.Restored.Name(), func(was []byte) ([]byte, error) {
		held, err := setting.Restored.Decode(was)
		return setting.Restored.Put(append(held, s.Kind)).Value, err
	})
}
