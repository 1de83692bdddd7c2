package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// removeBytes is the size of one batch of deletions. New records wait for at most one such batch.
const removeBytes = 256 << 10

// seenPrefix starts the name under which Retain keeps the time at which it first saw a log.
const seenPrefix = "seen/"

// Retain applies the retention. It is Expire for the logs that an earlier call saw before the cutoff,
// so a wrong clock at the origin of a log cannot have new entries removed. The caller must trust now.
func (s *Store) Retain(ctx context.Context, now, cutoff time.Time) (int64, error) {
	seen, err := s.Kept(seenPrefix)
	if err != nil {
		return 0, err
	}
	var due []Head
	for _, h := range s.Heads() {
		if stop := s.interrupted(ctx); stop != nil {
			return 0, stop
		}
		d := decoder{rest: seen[seenPrefix+h.Log]}
		if at := d.time(); !d.whole() {
			err = cmp.Or(err, s.Keep(seenPrefix+h.Log, appendTime(nil, now)))
		} else if at.Before(cutoff) {
			due = append(due, h)
		}
	}
	removed, failure := s.expire(ctx, due, cutoff)
	return removed, errors.Join(err, failure)
}

// HasUnexpired reports whether the Store has an entry of a log below the index end whose last
// request is after the given time.
func (s *Store) HasUnexpired(log string, end int64, after time.Time) (has bool, err error) {
	if s.state(log) == nil {
		return false, nil
	}
	err = s.viewLog(log, func(db pebble.Reader, l *logState, durable int64) error {
		return l.each(db, l.first, min(end, durable), func(index int64, value []byte) error {
			r, err := l.record(index, value)
			if has = err == nil && r.Last.After(after); has {
				return errStop
			}
			return err
		})
	})
	return has, err
}

// Expire removes the entries whose last request is before the given time, and returns their number.
// It removes only the beginning of each log, so a newer entry protects all that follow it. Roots
// stay the same. The bytes leave the files at the next compaction or Rewrite.
func (s *Store) Expire(ctx context.Context, before time.Time) (removed int64, err error) {
	return s.expire(ctx, s.Heads(), before)
}

func (s *Store) expire(ctx context.Context, heads []Head, before time.Time) (removed int64, err error) {
	for _, h := range heads {
		for n := h.Size - h.First; n > 0; removed += n {
			if stop := s.interrupted(ctx); stop != nil {
				return removed, stop
			}
			if stop := s.lock(ctx); stop != nil {
				return removed, stop
			}
			var failure error
			n, failure = s.expireSome(h.Log, before)
			s.unlock()
			err = errors.Join(err, failure) // one damaged log must not keep the others
		}
	}
	return removed, err
}

// expireSome removes one batch of expired entries. The caller holds the lock.
func (s *Store) expireSome(log string, before time.Time) (int64, error) {
	old := s.state(log)
	if old == nil {
		return 0, nil
	}
	l, b := old.clone(), s.db.NewBatch()
	t, _ := decodeStart(l.start, l.first)
	err := l.each(s.db, l.first, l.size, func(index int64, value []byte) error {
		r, err := l.record(index, value)
		if err != nil {
			return err
		}
		if !r.Last.Before(before) || b.Len() >= removeBytes {
			return errStop
		}
		hashes, entry := split(index, value)
		leaf := t.leafOf(entry, r.Last)
		l.first, l.start = index+1, append(t.appendPeaks(nil), leaf...)
		if string(t.add(nil, leaf)) != string(hashes) { // keep the evidence
			return l.lost(index)
		}
		for _, key := range append(indexKeys(l.id, index, &r), entryKey(l.id, index)) {
			err = errors.Join(err, b.Delete(key, nil))
		}
		return err
	})
	if err != nil || l.first == old.first {
		return 0, err
	}
	if err := s.commit(b, l); err != nil {
		return 0, err
	}
	return l.first - old.first, nil
}

// Drop forgets a log, so that a damaged replica can be fetched again. It refuses the log that Append
// writes. It reads all indexes, because it cannot trust the entries to name their keys. If Drop is
// interrupted, Verify reports the log until Drop is repeated.
func (s *Store) Drop(ctx context.Context, log string) error {
	if err := s.lock(ctx); err != nil {
		return err
	}
	defer s.unlock()
	if log == s.Own() {
		return fmt.Errorf("%w: this node still writes log %s", ErrInvalid, log)
	}
	if err := s.flush(); err != nil {
		return err
	}
	id, b := termOf(log), s.db.NewBatch()
	err := scanPrefix(s.db, []byte{tableIndex}, func(key, _ []byte) error {
		if of, _, _ := pointsAt(key); of != id {
			return s.interrupted(ctx)
		}
		if b.Len() >= removeBytes {
			if err := errors.Join(s.commit(b), s.flush()); err != nil {
				return err
			}
			b = s.db.NewBatch()
		}
		return b.Delete(key, nil)
	})
	if err != nil {
		return err
	}
	entries := append([]byte{tableEntry}, id[:]...)
	if err := errors.Join(b.DeleteRange(entries, prefixEnd(entries), nil), b.Delete(logKey(id), nil)); err != nil {
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.logs, log)
	return nil
}
