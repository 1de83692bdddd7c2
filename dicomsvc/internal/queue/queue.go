// Package queue is the one queue for everything that the ring sends by itself: studies, webhooks,
// HL7 messages and DICOM notifications.
//
// Each destination has one lane, and one node at a time works on it. That node records an attempt
// before it calls anybody, so a node without a quorum sends only its own [Spool]. Another node
// resumes after a crash, so everything is delivered at least once. A [Sender] supplies the protocol.
//
// An entry holds UIDs, the patient of a send, and a destination's reason for a refusal. Its index
// starts with a shelf:
//
//	q LANE TIME  an entry that waits; TIME is when it is due, or its event in an ordered lane
//	f LANE TIME  an entry that failed
//	d AGE        an entry that was sent or cancelled, newest first
//	p LANE       the pause of a destination that could not be reached, or that is on hold
package queue

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// editsAtOnce is how many entries are changed in one proposal.
const editsAtOnce = 256

// A Queue is a handle on the ring's queue. It checks no permission. Its durable state is in the catalog,
// so each service has its own. All fields but Spool are required.
type Queue struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Now     func() time.Time
	Log     *slog.Logger
	Spool   *Spool

	seen sync.Map // a sighting for each lane
}

func (q *Queue) now() time.Time { return q.Now().UTC() }

// TakesAll reports whether the ring's edition allows the subscribed kinds in the queue.
func (q *Queue) TakesAll() bool { return q.Catalog.Reached(catalog.EditionRecords) }

// FollowsChanges reports whether the ring's edition allows the records by which copies follow a study.
func (q *Queue) FollowsChanges() bool { return q.Catalog.Reached(catalog.EditionRedescribe) }

// Like returns the entry that a request would queue again. Its State is empty if there is none.
func (q *Queue) Like(ctx context.Context, asked Entry) (Entry, error) { return q.Get(ctx, asked.key()) }

// Get returns an entry. Its State is empty if there is none.
func (q *Queue) Get(ctx context.Context, id string) (Entry, error) {
	if e, ok := q.Spool.get(id); ok {
		return e, nil
	}
	return entries.Load(ctx, q.Catalog.Reader, id)
}

// Each yields the entries on a shelf.
func (q *Queue) Each(ctx context.Context, shelf Shelf) iter.Seq2[Entry, error] {
	return q.scan(ctx, string(shelf))
}

// EachOf yields the entries of a lane on ShelfQueued or ShelfFailed.
func (q *Queue) EachOf(ctx context.Context, l Lane, shelf Shelf) iter.Seq2[Entry, error] {
	return q.scan(ctx, l.on(shelf))
}

func (q *Queue) update(ctx context.Context, id string, edit func(*Entry) error) (Entry, error) {
	if e, err := q.Spool.update(ctx, id, edit); errors.Is(err, record.ErrUnchanged) {
		return e, nil
	} else if !errors.Is(err, errNotSpooled) {
		return e, err
	}
	return entries.Update(ctx, q.Ring.Records(), q.Ring.AsNode(), id, edit)
}

// edit changes entries in their order, and returns how many it changed. Its function gets the position of
// the ID, and reports whether it changed the entry. It runs again for an entry that lost a race.
func (q *Queue) edit(ctx context.Context, ids []string, edit func(int, *Entry) bool) (n int, err error) {
	for start := 0; start < len(ids); start += editsAtOnce {
		var changes []record.Change
		var positions, spooled []int
		for i := start; i < min(start+editsAtOnce, len(ids)); i++ {
			if q.Spool.Has(ids[i]) {
				spooled = append(spooled, i)
				continue
			}
			e, err := q.Get(ctx, ids[i])
			if err != nil {
				return n, err
			}
			if edit(i, &e) {
				changes, positions = append(changes, entries.Put(e)), append(positions, i)
			}
		}
		won, err := q.Ring.Records().Try(ctx, q.Ring.AsNode(), changes...)
		if err != nil {
			return n, err
		}
		won = append(won, make([]bool, len(spooled))...) // update changes these one by one
		for k, i := range append(positions, spooled...) {
			if !won[k] {
				_, err = q.update(ctx, ids[i], func(e *Entry) error {
					won[k] = edit(i, e)
					return unchangedUnless(won[k])
				})
			}
			if err != nil {
				return n, err
			}
			if won[k] {
				n++
			}
		}
	}
	return n, nil
}

func unchangedUnless(changed bool) error {
	if changed {
		return nil
	}
	return record.ErrUnchanged
}

// Add queues entries, and returns them as they are stored. It is safe to repeat.
//
// An ordered entry needs the time of its event in Queued, and is queued once. Any other entry starts
// the next round of an entry for the same study, unless that one has seen its Change. An entry that
// comes with a State keeps it.
func (q *Queue) Add(ctx context.Context, asked ...Entry) ([]Entry, error) {
	ids, stored := make([]string, len(asked)), make([]Entry, len(asked))
	for i := range asked {
		if ids[i] = asked[i].key(); Subscribed(asked[i].Kind) && !q.TakesAll() {
			return nil, catalog.ErrEdition
		}
	}
	_, err := q.edit(ctx, ids, func(i int, e *Entry) bool {
		changed := e.ask(asked[i], q.now())
		stored[i] = *e
		return changed
	})
	return stored, err
}

func (e *Entry) ask(asked Entry, now time.Time) (changed bool) {
	switch {
	case e.base == 0, asked.By != "" && !e.Waits(): // a user's send starts from nothing
		asked.ID, asked.Round, asked.Turn, asked.base = e.ID, e.Round, e.Turn, e.base
		if *e = asked; e.State != "" {
			return true
		}
	case e.Route != "" && e.OnlyCorrected && !asked.Corrected: // a correction has overtaken the route, and may send less
	case policyOf(e.Kind).ordered, asked.By == "" && asked.Change != 0 && asked.Change <= e.Change && asked.Restored == e.Restored:
		return false
	}
	e.nextRound(asked, now)
	return true
}

// nextRound queues an entry for a request.
func (e *Entry) nextRound(asked Entry, now time.Time) {
	e.Change, e.Owner, e.Round, e.Restored = asked.Change, asked.Owner, e.Round+1, asked.Restored
	e.Holder, e.Mandate = asked.Holder, asked.Mandate
	e.Local = asked.Local
	isOpen := e.Waits() || e.State == Failed
	e.Corrected, e.OnlyCorrected = asked.Corrected || isOpen && e.Corrected, asked.Corrected && (!isOpen || e.OnlyCorrected)
	if !e.OnlyCorrected {
		e.Declined = time.Time{}
	}
	e.renewFollowWait()
	if asked.By != "" && e.AwaitsRest() { // the destination may have lost the part, so the user's send starts from nothing
		e.Has, e.Marks, e.Queued = nil, nil, now
	} else if !e.Waits() {
		e.Queued = cmp.Or(asked.Queued.UTC(), now)
	}
	if e.Again = e.State == Sending; !e.Again { // otherwise the sender sees the new round, and starts again
		e.requeue(e.earliest(now))
	}
}

// Adopt queues the entries of an earlier edition, and then removes their old records. It is safe to
// repeat. In a restored ring, such entries come from the backup.
func (q *Queue) Adopt(ctx context.Context, list []Entry, removals []record.Change) error {
	if len(list) == 0 {
		return nil
	}
	_, err := setting.Restored.Get(q.Catalog)
	for i := range list {
		list[i].Restored = err == nil
	}
	if _, err := q.Add(ctx, list...); err != nil {
		return err
	}
	return q.Ring.Records().Apply(ctx, removals...)
}

// Adopting reports whether entries of a kind still wait in the records of edition 5 for Adopt.
func (q *Queue) Adopting(ctx context.Context, kind string) (bool, error) {
	switch {
	case !q.TakesAll():
	case kind == Forward:
		for _, err := range q.Catalog.Records(ctx, catalog.WorkOwed, "", "") {
			return err == nil, err
		}
	case kind == HL7:
		n, err := q.Catalog.CountWork(ctx, catalog.WorkOutbound, string(ShelfQueued), 1)
		return n > 0, err
	}
	return false, nil
}

// Gap returns the failed entry that tells an admin that a feed has dropped events for a lane.
func Gap(l Lane, position uint64, now time.Time) Entry {
	return Entry{
		Lane: l, Change: position, Gap: true, State: Failed, Queued: now.UTC(), Ended: now.UTC(),
		Error: "the destination fell behind the feed of events and has missed some; tell its admin, then cancel this entry",
	}
}

// Retry makes entries due at once, and ends the pauses of their lanes. It returns their number.
//
// Unless a person has named the entries, it leaves alone those that have ended or await an answer,
// and the failed entries of a lane on hold. If they were selected by a state, it leaves alone those
// that have left that state since.
func (q *Queue) Retry(ctx context.Context, ids []string, state string, named bool) (int, error) {
	pauses, due := map[Lane]Entry{}, 0
	var fault error
	n, err := q.edit(ctx, ids, func(_ int, e *Entry) bool {
		if e.State == "" || e.State == Sending || e.Gap || !named && e.State != Waiting && e.State != Failed {
			return false
		}
		if state != "" && e.State != state {
			return false
		}
		if _, known := pauses[e.Lane]; !known && !q.Spool.Has(e.ID) {
			pause, err := q.Pause(ctx, e.Lane)
			pauses[e.Lane], fault = pause, cmp.Or(fault, err)
		}
		switch {
		case e.State == Waiting && e.Tries == 0:
			due++
			return false
		case e.Waits():
		case !named && pauses[e.Lane].Restored:
			return false
		case policyOf(e.Kind).ordered:
			e.Retries, e.Reason = e.Retries+1, ""
		default:
			e.Queued = q.now()
		}
		e.requeue(e.earliest(q.now()))
		return true
	})
	for l := range pauses {
		err = cmp.Or(err, q.editPause(ctx, l, func(p *Entry) bool { return !p.Due.IsZero() }))
	}
	return n + due, cmp.Or(err, fault)
}

// Cancel ends entries that wait, are being sent or have failed. It returns their number.
func (q *Queue) Cancel(ctx context.Context, ids []string) (int, error) {
	return q.CancelFor(ctx, ids, "")
}

// CancelFor is Cancel with a reason, which replaces the error of each entry.
func (q *Queue) CancelFor(ctx context.Context, ids []string, why string) (int, error) {
	return q.edit(ctx, ids, func(_ int, e *Entry) bool {
		open := e.Waits() || e.State == Failed
		if e.end(Cancelled, q.now()); !e.Newest.IsZero() && !e.OnlyCorrected {
			e.Declined = e.Ended
		}
		e.Error = cmp.Or(why, e.Error)
		return open
	})
}

// Select returns the IDs of a lane's entries on some shelves. A nil wanted selects all.
func (q *Queue) Select(ctx context.Context, l Lane, wanted func(Entry) bool, shelves ...Shelf) (ids []string, err error) {
	for _, shelf := range shelves {
		for e, err := range q.EachOf(ctx, l, shelf) {
			if err != nil {
				return nil, err
			}
			if wanted == nil || wanted(e) {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids, nil
}

// Awaiter returns the entry that awaits the answer with a token. Its State is empty if none does.
func (q *Queue) Awaiter(ctx context.Context, token string) (Entry, error) {
	for e, err := range entries.Find(ctx, q.Ring.Records(), termAwaits+token, termAwaits+token) {
		return e, err
	}
	return Entry{}, nil
}

// Answer records the answer that an entry awaits. denied is the reason of a negative answer.
func (q *Queue) Answer(ctx context.Context, id, token, denied string) error {
	_, err := q.edit(ctx, []string{id}, func(_ int, e *Entry) bool {
		at := slices.Index(e.Awaits, token)
		if at < 0 {
			return false
		}
		if e.Awaits, e.Denied = slices.Delete(e.Awaits, at, at+1), denied; denied != "" {
			e.Awaits = nil
		}
		if e.State == Awaiting && IsRest(e.Error) {
			e.settle(Fail(Partial, errors.New(e.Error)), q.now())
		} else if e.State == Awaiting || e.State == Sending && !e.Again && !IsRest(e.Error) && len(e.Awaits) == 0 && denied == "" {
			e.settle(nil, q.now())
		}
		return true
	})
	return err
}

// Erasable returns the commands that remove the entries of erased studies.
func (q *Queue) Erasable(ctx context.Context, e record.Erased) ([]catalog.PutWork, error) {
	return entries.Erasable(ctx, q.Ring.Records(), e)
}
