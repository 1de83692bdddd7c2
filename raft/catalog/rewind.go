package catalog

import (
	"bytes"
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// rewoundAtOnce bounds the rows that a Rewind compares or writes between two commits.
const rewoundAtOnce = 1024

// A Rewind changes an earlier catalog of a ring, so that it can take the place of the newest one. No
// ring may use either. It only reads the newest. After an error, discard the earlier catalog.
type Rewind struct {
	Earlier, Newest *Catalog
	// Then is the ring time that the earlier catalog had.
	Then time.Time
	// RequestsAbout returns the requests for erasure that named a patient. It may be nil.
	RequestsAbout func(PatientKey) [][16]byte

	s, n *state // of Earlier and Newest; each commit replaces them
	// isTied is set if a set-back gave later acts the date Then too.
	isTied bool
	// erased holds the hashes of the studies that were erased since, and erasedAt the ring times at
	// which their versions were deleted.
	erased   map[[32]byte]bool
	erasedAt map[int64]bool
	erasures []*RequestRecord
	// ongoing has the end of each erasure that had not ended in the earlier catalog, by its request.
	ongoing  map[[16]byte]time.Time
	erasedID ErasedIDs
	// givenTo lists the patients that merges and moves have named since, by the correction's target.
	givenTo map[string][]PatientKey
	// refusal says why the Rewind cannot go back beyond refusedAt. It is nil if it can.
	refusal   error
	refusedAt time.Time
	// copies names the copies of images that only the newest catalog has.
	copies []Removal
	counts Rewound
}

// Rewound counts what has happened since the time of the earlier catalog.
type Rewound struct {
	// Erasures stay done. Unfinished counts those among them that have studies left.
	Erasures, Unfinished int
	// Deletions of studies, series or instances, Corrections and Requests are undone.
	Deletions, Corrections, Requests int
	// Doubted counts the studies that got a question, because they would change their patient.
	Doubted int
}

// RewindTo calls change with a Rewind, and commits what it has changed.
func RewindTo(earlier, newest *Catalog, now time.Time, change func(*Rewind) error) error {
	old, err := earlier.use()
	if err != nil {
		return err
	}
	defer old.release()
	last, err := newest.use()
	if err != nil {
		return err
	}
	defer last.release()
	if earlier.RingTag() != newest.RingTag() {
		return invalid("RewindTo", "want two catalogs of one ring")
	}
	w := &Rewind{Earlier: earlier, Newest: newest, erased: map[[32]byte]bool{}, erasedAt: map[int64]bool{}}
	if w.Then, err = readTime(old); err != nil {
		return err
	}
	w.open(old, last, w.Then)
	defer w.close()
	if err := w.followSetBacks(); err != nil {
		return err
	}
	if now.After(w.Then) {
		w.s.now = now
	}
	w.s.set(keyMeta(metaTime), appendTime(nil, w.s.now))
	if err := change(w); err != nil {
		return err
	}
	return w.commit()
}

func (w *Rewind) open(earlier, newest pebble.Reader, now time.Time) {
	w.s, w.n = newState(earlier, w.Earlier.uids, w.Earlier.tables), newState(newest, w.Newest.uids, w.Newest.tables)
	w.s.now = now
}

func (w *Rewind) close() {
	w.s.close()
	w.n.close()
}

func (w *Rewind) commit() error {
	err := firstError(w.s.dropGone(), w.s.err, w.n.err)
	if w.s.finish(); err == nil && len(w.s.writes) > 0 {
		err = w.Earlier.Load(func(take RowFunc) (err error) {
			for key, value := range w.s.writes {
				err = firstError(err, take([]byte(key), value))
			}
			return err
		})
	}
	w.close()
	w.open(w.s.base, w.n.base, w.s.now)
	return err
}

// diff visits the rows under a prefix that differ between the two catalogs. A missing row is nil. It
// commits before, now and then, and afterwards.
func (w *Rewind) diff(ctx context.Context, prefix []byte, visit func(key, old, last []byte) error) error {
	if err := w.commit(); err != nil {
		return err
	}
	var sides [2]*pebble.Iterator
	for i, s := range []*state{w.s, w.n} {
		iter, err := s.base.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
		if err != nil {
			return err
		}
		defer iter.Close()
		iter.First()
		sides[i] = iter
	}
	for a, b, rows, size := sides[0], sides[1], 0, 0; a.Valid() || b.Valid(); {
		key, old, last := nextPair(a, b)
		err := firstError(a.Error(), b.Error(), ctx.Err())
		if err == nil && (old == nil || last == nil || !bytes.Equal(old, last)) {
			rows, size, err = rows+1, size+len(last), visit(key, old, last)
		}
		if err == nil && (max(rows, len(w.s.writes)) >= rewoundAtOnce || size >= loadBytes) {
			rows, size, err = 0, 0, w.commit()
		}
		if err != nil {
			return err
		}
	}
	return firstError(sides[0].Error(), sides[1].Error(), w.commit())
}

// nextPair takes the lowest key of two iterators, with its value in each.
func nextPair(a, b *pebble.Iterator) (key, inA, inB []byte) {
	lowest := a
	if !a.Valid() || b.Valid() && bytes.Compare(b.Key(), a.Key()) < 0 {
		lowest = b
	}
	key = bytes.Clone(lowest.Key())
	take := func(iter *pebble.Iterator) (value []byte) {
		if iter.Valid() && bytes.Equal(iter.Key(), key) {
			value = append([]byte{}, iter.Value()...)
			iter.Next()
		}
		return value
	}
	return key, take(a), take(b)
}

// mirror takes the rows under some prefixes from the newest catalog.
func (w *Rewind) mirror(ctx context.Context, prefixes ...[]byte) (err error) {
	for i := 0; i < len(prefixes) && err == nil; i++ {
		err = w.diff(ctx, prefixes[i], func(key, _, last []byte) error {
			w.s.set(key, last)
			return nil
		})
	}
	return err
}

// Do applies commands to the earlier catalog. A refusal is an error.
func (w *Rewind) Do(commands ...Command) error {
	for _, c := range commands {
		if result, err := w.s.apply(c); err != nil || result.Code != CodeOK {
			return firstError(err, result.Err())
		}
	}
	return nil
}

// Settings lets choose pick the value of each setting under a prefix that has changed. id is the rest of
// its name, and a missing value is nil.
func (w *Rewind) Settings(ctx context.Context, prefix string, choose func(id string, old, last []byte) []byte) error {
	return w.diff(ctx, appendKeyPrefix(keyOf(tableSetting), prefix), func(key, old, last []byte) error {
		name, _ := keyStringAt(key, 0)
		old, last = old[min(1, len(old)):], last[min(1, len(last)):]
		if value := choose(name[len(prefix):], old, last); !bytes.Equal(value, old) {
			return w.Do(PutSetting{Key: name, Value: value})
		}
		return nil
	})
}

// Records visits the records of a kind that have changed. A missing record has the number zero.
func (w *Rewind) Records(ctx context.Context, kind WorkKind, visit func(old, last WorkRecord) error) error {
	return w.diff(ctx, kind.rows(), func(row, _, _ []byte) error {
		key, _, _ := cutKeyString(row[len(kind.rows()):])
		old, err1 := getter(w.s.get).record(kind, key)
		last, err2 := getter(w.n.get).record(kind, key)
		if err := firstError(err1, err2); err != nil {
			return err
		}
		return visit(old, last)
	})
}

// Take stores a work record of the newest catalog, or removes a missing one. The caller may have changed
// its body and its index, so it gets its envelope anew.
func (w *Rewind) Take(last WorkRecord) error {
	old, err := getter(w.s.get).record(last.Kind, last.Key)
	if err != nil {
		return err
	}
	w.s.delete(keyWork(old.Kind, old.Key))
	w.s.delete(keyWorkIndex(old.Kind, old.Index, old.Key))
	w.s.countInLane(old.Kind, old.Index, -1)
	if last.Number == 0 {
		return w.s.wrap(old.Kind, old.Key)
	}
	return w.Do(CarryRecord{last})
}

// Tags returns the envelope of a record in the earlier catalog.
func (w *Rewind) Tags(r WorkRecord) ([]string, error) {
	row, err := w.s.get(keyEnvelope(r.Kind, r.Key))
	if row == nil || err != nil {
		return nil, err
	}
	d := &decoder{b: row}
	d.version(envelopeVersion)
	tags := d.tags()
	return tags, rowError("envelope", d)
}

// Keep carries over what must not go back in the catalog's own tables. Call it once, before any other
// change. Settings and work records are left to the caller, unless the catalog writes them itself.
func (w *Rewind) Keep(ctx context.Context, erased ErasedIDs) (Rewound, error) {
	w.erasedID, w.ongoing = erased, map[[16]byte]time.Time{}
	for _, step := range []func(context.Context) error{
		w.keepRing, w.keepCopyState, w.keepPacks, w.keepNumbers, w.keepRequests, w.keepErasureNotes,
		w.noteOwners, w.checkMoves, w.separateErased,
		w.compareStudies, func(context.Context) error { return w.refusal }, w.keepTombstones,
		w.keepDeleted, w.keepBlanks, w.keepSafeguards, w.keepDense, w.keepCopies, w.hideNewCopies,
	} {
		if err := step(ctx); err != nil {
			return Rewound{}, firstError(w.refusal, err)
		}
	}
	return w.counts, w.commit()
}
