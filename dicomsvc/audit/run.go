package audit

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	runVersion = 1
	// entryBytesMin is the length of an entry without any text.
	entryBytesMin = 35
)

// A Run is a sequence of entries of one log, on its way to another Store.
type Run struct {
	Log string
	// From is the index of the first entry.
	From int64
	// Start stands for the entries before From, if they have expired.
	Start   []byte
	Entries [][]byte
	// Root is the root hash of the log up to the run's last entry.
	Root Hash
}

// MarshalBinary encodes the run. The result is not encrypted.
func (r Run) MarshalBinary() ([]byte, error) {
	b := appendBytes(appendNumber(appendBytes([]byte{runVersion}, r.Log), r.From), r.Start)
	b = appendNumber(append(b, r.Root[:]...), int64(len(r.Entries)))
	for _, entry := range r.Entries {
		b = appendBytes(b, entry)
	}
	return b, nil
}

// UnmarshalBinary decodes a run. Import checks its content.
func (r *Run) UnmarshalBinary(data []byte) error {
	d := decoder{rest: bytes.Clone(data)}
	version := d.number(runVersion)
	run := Run{Log: string(d.bytes(nameBytesMax)), From: d.number(sizeMax)}
	if start := d.bytes(startBytesMax); len(start) > 0 {
		run.Start = start
	}
	copy(run.Root[:], d.take(int64(len(run.Root))))
	for n := d.number(int64(len(data) / entryBytesMin)); n > 0 && !d.bad; n-- {
		run.Entries = append(run.Entries, d.bytes(int64(len(data))))
	}
	if version != runVersion || !d.whole() {
		return fmt.Errorf("%w: a run of entries is malformed, or a newer release wrote it", ErrInvalid)
	}
	*r = run
	return nil
}

// Export returns the durable entries of a log in [from, to), as far as the Store has them. The run
// holds at most bytesMax bytes of entries, but at least one entry if the range has any.
func (s *Store) Export(log string, from, to int64, bytesMax int) (Run, error) {
	run := Run{Log: log}
	err := s.viewLog(log, func(db pebble.Reader, l *logState, durable int64) error {
		if run.From = min(max(from, l.first), durable); run.From == l.first && l.first > 0 {
			run.Start = l.start
		}
		size := 0
		err := l.each(db, run.From, min(to, durable), func(index int64, value []byte) error {
			_, entry := split(index, value)
			if size += len(entry); size > bytesMax && len(run.Entries) > 0 {
				return errStop
			}
			run.Entries = append(run.Entries, bytes.Clone(entry))
			return nil
		})
		if err == nil {
			run.Root, err = l.rootAt(db, run.From+int64(len(run.Entries)))
		}
		return err
	})
	if err != nil {
		return Run{}, err
	}
	return run, nil
}

// Import durably adds the entries of a run that the Store does not have yet, or none of them. It
// checks the entries against run.Root. The caller checks run.Root against a signed checkpoint.
//
// It returns ErrDiverged if the log would get another root, or if the run extends the log that
// Append writes. It returns ErrGap if the run begins after the end of the log, unless run.Start
// proves that the entries before the run are older than expiredBefore.
func (s *Store) Import(run Run, expiredBefore time.Time) error {
	l, err := newLog(run.Log)
	if err != nil {
		return err
	}
	if run.From < 0 || run.From > sizeMax {
		return fmt.Errorf("%w: a run begins at index %d", ErrInvalid, run.From)
	}
	if err := s.lock(context.Background()); err != nil {
		return err
	}
	defer s.unlock()
	if have := s.state(run.Log); have == nil {
		err = s.checkUnused(l)
	} else {
		if have.own { // the queue may hold entries of this log
			err = s.flush()
		}
		l = s.state(run.Log).clone()
	}
	if err != nil {
		return err
	}
	end := run.From + int64(len(run.Entries))
	switch {
	case end < l.first:
		return nil
	case end <= l.size:
		root, err := l.rootAt(s.db, end)
		if err != nil {
			return err
		}
		return run.check(root)
	case run.Log == s.Own():
		return fmt.Errorf("%w: another node has more of log %s than this node, which writes it", ErrDiverged, run.Log)
	case run.From > l.size:
		if l, err = s.skipTo(l, run, expiredBefore); err != nil {
			return err
		}
	}
	b := s.db.NewBatch()
	for _, entry := range run.Entries[l.size-run.From:] {
		if err := l.add(b, entry); err != nil {
			return err
		}
	}
	if err := run.check(l.root()); err != nil {
		return err
	}
	return s.commit(b, l)
}

func (r Run) check(root Hash) error {
	if root != r.Root {
		return fmt.Errorf("%w: log %s has another root at size %d", ErrDiverged, r.Log, r.From+int64(len(r.Entries)))
	}
	return nil
}

// skipTo returns the state of a log that begins at the run's start. All entries that the Store has
// must have expired too, so that a forged start cannot remove any.
func (s *Store) skipTo(l *logState, run Run, expiredBefore time.Time) (*logState, error) {
	gap := fmt.Errorf("%w: log %s has %d entries here, and the run begins at %d", ErrGap, l.name, l.size, run.From)
	t, ok := decodeStart(run.Start, run.From)
	if !ok || !t.newest.Before(expiredBefore) {
		return nil, gap
	}
	for l.first < l.size {
		n, err := s.expireSome(l.name, expiredBefore)
		if err != nil {
			return nil, err
		}
		if n == 0 {
			return nil, gap
		}
		l = s.state(l.name).clone()
	}
	l.tree, l.first, l.start = t, run.From, bytes.Clone(run.Start)
	return l, nil
}
