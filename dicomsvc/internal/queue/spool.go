package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

const (
	// spoolPrefix and an ID name an entry in the node's own database. The value is the entry's record.
	spoolPrefix = "send/"
	// spooledMax bounds the entries of a Spool, which are all in memory.
	spooledMax = 20_000
)

// A Spool holds the sends that users asked of this node while it had no quorum. Only this node
// sends them, so they need no claim. An entry moves to the catalog once it is idle and there is a
// quorum. A nil Spool is empty.
type Spool struct {
	db   *local.DB
	turn chan struct{} // holds a token during a change, which waits for the disk or the ring
	err  error         // why entries could not be loaded

	awaitOwn func(ctx context.Context, study string) error

	mu sync.Mutex

	entries map[string]Entry
}

// OpenSpool loads the entries in db. It returns nil if db is nil. Queue.Run reports a failure.
// awaitOwn waits until the catalog has this node's waiting instances of a study.
func OpenSpool(db *local.DB, awaitOwn func(context.Context, string) error) *Spool {
	if db == nil {
		return nil
	}
	s := &Spool{db: db, awaitOwn: awaitOwn, turn: make(chan struct{}, 1), entries: map[string]Entry{}}
	names, err := db.Names(spoolPrefix)
	for _, name := range names {
		body, readErr := db.Get(name)
		e, decodeErr := decode(catalog.WorkRecord{Body: body})
		if err = cmp.Or(err, readErr, decodeErr); decodeErr == nil {
			s.entries[e.ID] = e
		}
	}
	if err != nil {
		s.err = fmt.Errorf("read the sends that were queued without a quorum; send them again: %w", err)
	}
	return s
}

// Has reports whether an entry is in the spool.
func (s *Spool) Has(id string) bool {
	_, ok := s.get(id)
	return ok
}

func (s *Spool) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries) == 0
}

func (s *Spool) get(id string) (Entry, bool) {
	if s == nil {
		return Entry{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.entries[id]
	return e, ok
}

// list returns the wanted entries by due time, or with the latest end first.
func (s *Spool) list(wanted func(*Entry) bool) (list []Entry) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var e Entry
	for _, e = range s.entries {
		if wanted(&e) {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b Entry) int {
		return cmp.Or(a.Due.Compare(b.Due), b.Ended.Compare(a.Ended), cmp.Compare(a.ID, b.ID))
	})
	return list
}

// under returns the entries whose index has a prefix.
func (s *Spool) under(prefix string) []Entry {
	return s.list(func(e *Entry) bool { return strings.HasPrefix(e.index(), prefix) })
}

// exclusively runs a change while no other one runs.
func (s *Spool) exclusively(ctx context.Context, change func() error) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		return change()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Spool) put(e Entry) error {
	if err := s.db.Put(spoolPrefix+e.ID, entries.Put(e).Record().Body); err != nil {
		return fmt.Errorf("record a send at this node: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries[e.ID] = e
	return nil
}

func (s *Spool) remove(id string) error {
	if err := s.db.Delete(spoolPrefix + id); err != nil {
		return fmt.Errorf("remove a finished send from this node: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.entries, id)
	return nil
}

// errNotSpooled means that an entry is in the catalog, if it exists.
var errNotSpooled = errors.New("the entry is not in this node's spool")

// update changes an entry, unless edit returns an error.
func (s *Spool) update(ctx context.Context, id string, edit func(*Entry) error) (e Entry, err error) {
	if !s.Has(id) {
		return e, errNotSpooled
	}
	err = s.exclusively(ctx, func() error {
		var ok bool
		if e, ok = s.get(id); !ok {
			return errNotSpooled
		}
		if err := edit(&e); err != nil {
			return err
		}
		return s.put(e)
	})
	return e, err
}

// scan yields the entries whose index has a prefix, first from the spool and then from the catalog.
func (q *Queue) scan(ctx context.Context, prefix string) iter.Seq2[Entry, error] {
	return q.afterSpool(prefix, entries.Scan(ctx, q.Catalog.Reader, prefix, prefix))
}

func (q *Queue) afterSpool(prefix string, stored iter.Seq2[Entry, error]) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		spooled := map[string]bool{}
		for _, e := range q.Spool.under(prefix) {
			if spooled[e.ID] = true; !yield(e, nil) {
				return
			}
		}
		for e, err := range stored {
			if (err != nil || !spooled[e.ID]) && !yield(e, err) {
				return
			}
		}
	}
}

// AddHere is Add for the sends of a user while there is no quorum. It needs a Spool.
func (q *Queue) AddHere(ctx context.Context, asked ...Entry) (stored []Entry, err error) {
	err = q.Spool.exclusively(ctx, func() error {
		all, waiting := q.Spool.under(""), map[string]Entry{}
		if len(all)+len(asked) > spooledMax {
			return fmt.Errorf("%w: a node keeps at most %d sends while there is no quorum; use another node",
				status.ErrLimit, spooledMax)
		}
		for _, e := range all {
			if e.Waits() {
				waiting[e.key()] = e
			}
		}
		for _, a := range asked {
			e, again := waiting[a.key()]
			if !again { // the ring may have an entry under the usual ID
				e = a
				e.ID = Digest(a.key(), q.Ring.Self().String(), q.now().String())
			}
			e.nextRound(a, q.now())
			if err := q.Spool.put(e); err != nil {
				return err
			}
			waiting[a.key()], stored = e, append(stored, e)
		}
		return nil
	})
	return stored, err
}

// addTo adds the spooled entries of a lane to its summary.
func (s *Spool) addTo(sum *Summary) {
	sum.Failed += len(s.under(sum.on(ShelfFailed)))
	for _, e := range s.under(sum.on(ShelfQueued)) {
		if sum.Waiting++; IsRest(e.Error) {
			continue
		}
		if sum.Oldest.State == "" || e.Queued.Before(sum.Oldest.Queued) {
			sum.Oldest = e
		}
		switch {
		case e.IsRefused() && !sum.Refused.IsRefused():
			sum.Refused = e
		case !e.IsRefused() && e.Error != "" && sum.Pause.Error == "":
			sum.Pause.Error, sum.Pause.Queued = e.Error, e.Queued
		}
	}
}
