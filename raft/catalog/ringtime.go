package catalog

import (
	"context"
	"fmt"
	"time"
)

// Ring time dates each log entry. From EditionTime on, it rises with every entry, so two dates
// compare as their entries do in the log. Ring time that ran ahead is set back, and each later date
// in the catalog becomes the new time. Such dates tie, as do those from a standstill in an earlier
// edition. So a rule that compares two dates must take the safe side of a tie.

const (
	// EditionTime is the edition from which ring time always rises, and can be set back.
	EditionTime = 7
	// TimeAheadMax is how far ring time may be ahead of the nodes before it is set back.
	TimeAheadMax = 30 * time.Second

	numberSetBack  commandNumber = 71
	setBackVersion               = 1
	metaSetBack                  = "set back"
)

// advanceTime dates the next log entry.
func (s *state) advanceTime(proposed time.Time) error {
	if proposed.After(s.now) {
		s.now = proposed
		return nil
	}
	able, err := s.reached(EditionTime)
	if able && !s.now.IsZero() {
		s.now = s.now.Add(time.Nanosecond)
	}
	return err
}

// mayFollow reports whether an act may have come after another, given their dates.
func (s *state) mayFollow(act, other time.Time) bool {
	able, _ := s.reached(EditionTime) // an error stays in s.err
	return act.After(other) || able && act.Equal(other)
}

// setBacks is the row metaSetBack: version u8 | count | times | tables left | next key
type setBacks struct {
	// to lists each time to which ring time was set back.
	to []time.Time
	// left counts the datedTables that may still have later dates. The first goes on at next.
	left int
	next []byte
}

func (get getter) setBacks() (b setBacks, _ error) {
	row, err := get(keyMeta(metaSetBack))
	if row == nil || err != nil {
		return b, err
	}
	d := &decoder{b: row}
	d.version(setBackVersion)
	for n := d.count(len(row)); n > 0; n-- {
		b.to = append(b.to, d.time())
	}
	b.left, b.next = d.size(len(datedTables)), d.bytes(len(row))
	return b, rowError("set back", d)
}

func (b setBacks) encode() []byte {
	row := appendUint([]byte{setBackVersion}, uint64(len(b.to)))
	for _, to := range b.to {
		row = appendTime(row, to)
	}
	return appendBytes(appendUint(row, uint64(b.left)), b.next)
}

// setBack sets ring time back, unless to is zero or near. It then corrects the next rows.
type setBack struct{ to time.Time }

func (setBack) number() commandNumber { return numberSetBack }
func (setBack) edition() int          { return EditionTime }
func (setBack) check() error          { return nil }

// append writes: version u8 | to
func (c setBack) append(b []byte, _ *blobWriter) []byte {
	return appendTime(append(b, setBackVersion), c.to)
}

func decodeSetBack(d *decoder) (Command, error) {
	if v := d.byte(); v != setBackVersion && !d.bad {
		return nil, fmt.Errorf("%w: version %d of setting the time back", ErrUnknownCommand, v)
	}
	return setBack{d.time()}, nil
}

func (c setBack) applyTo(s *state) (Result, error) {
	b, err := getter(s.get).setBacks()
	if err == nil && !c.to.IsZero() && s.now.Sub(c.to) > TimeAheadMax {
		err = s.redateTokens(c.to)
		b = setBacks{to: append(b.to, c.to), left: len(datedTables)}
		s.now, s.isSetBack = c.to, true
	}
	if err == nil && b.left > 0 {
		err = s.redateSome(&b)
		s.set(keyMeta(metaSetBack), b.encode())
	}
	return Result{}, s.fault(err)
}

// RecoverTime sets ring time back if it is ahead of now, and corrects the catalog's later dates. The
// caller must be sure of now, because the old dates are lost. With the zero time, it only finishes
// an interrupted call. It returns by how much it set the time back. The error may be ErrEdition.
func RecoverTime(ctx context.Context, c *Catalog, by Principal, now time.Time) (back time.Duration, _ error) {
	for first := true; ; first = false {
		at, b, err := ringTimeOf(ctx, c.Reader)
		var step setBack
		if first && !now.IsZero() && at.Sub(now) > TimeAheadMax {
			step.to = now
		}
		if err != nil || step.to.IsZero() && b.left == 0 {
			return back, err
		}
		results, index, err := c.Do(ctx, by, step)
		if err == nil {
			err = firstError(results[0].Err(), c.WaitApplied(ctx, index))
		}
		if err != nil {
			return back, err
		}
		if !step.to.IsZero() {
			back = at.Sub(now)
		}
	}
}

// ringTimeOf reads ring time and its set-backs from one state.
func ringTimeOf(ctx context.Context, r *Reader) (at time.Time, b setBacks, err error) {
	err = r.read(ctx, func(v *view) error {
		if at, err = readTime(v.shared.snapshot); err == nil {
			b, err = getter(v.get).setBacks()
		}
		return err
	})
	return at, b, err
}

// followSetBacks gives the earlier catalog of a Rewind the set-backs that the newest has had since.
// Otherwise its acts would seem to be the later ones.
func (w *Rewind) followSetBacks() error {
	b, err1 := getter(w.s.get).setBacks()
	newest, err2 := getter(w.n.get).setBacks()
	if err := firstError(err1, err2); err != nil || len(newest.to) == 0 {
		return err
	}
	for {
		for b.left > 0 {
			if err := firstError(w.s.redateSome(&b), w.commit()); err != nil {
				return err
			}
		}
		if len(b.to) >= len(newest.to) {
			w.s.set(keyMeta(metaSetBack), b.encode())
			return nil
		}
		to := newest.to[len(b.to)]
		if b.to = append(b.to, to); w.Then.After(to) {
			w.Then, w.s.now, w.isTied, b.left = to, to, true, len(datedTables)
		}
	}
}

// mayBeSince reports whether an act of the newest catalog may have come after the earlier catalog.
func (w *Rewind) mayBeSince(act time.Time) bool {
	return act.After(w.Then) || w.isTied && act.Equal(w.Then)
}
