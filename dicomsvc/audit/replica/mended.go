package replica

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"osteon/dicomsvc/audit"
)

const (
	// MendedSuffix follows the name of a log in Sizes once this node has dropped its own version.
	// A backup that knows the log by its plain name may hold the dropped version.
	MendedSuffix = "+mended"
	// forkPrefix starts the name under which the store keeps a fork. It includes the format's version.
	forkPrefix  = "fork1/"
	queueCursor = "syslog"
)

// A fork marks a log whose branch this node has moved. An older release ignores it.
type fork struct {
	At      int64  `json:"at"`      // the first entry that differed
	Dropped []byte `json:"dropped"` // SHA-256 of this node's version of that entry
	Unsent  int64  `json:"unsent"`  // the next entry for the Queue
}

// droppedIn reports whether a run would bring the dropped branch back.
func (f fork) droppedIn(run audit.Run) bool {
	i := f.At - run.From
	if i < 0 || i >= int64(len(run.Entries)) {
		return false
	}
	sum := sha256.Sum256(run.Entries[i])
	return bytes.Equal(sum[:], f.Dropped)
}

// loadForks reads the marks. A damaged one counts as missing, as a seal does.
func (s *shelf) loadForks() error {
	kept, err := s.store.Kept(forkPrefix)
	if err != nil && !errors.Is(err, audit.ErrDamaged) {
		return fmt.Errorf("read the marks of mended audit logs: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, value := range kept {
		var f fork
		if json.Unmarshal(value, &f) == nil {
			s.forks[strings.TrimPrefix(name, forkPrefix)] = f
		}
	}
	return nil
}

func (s *shelf) fork(log string) (fork, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, ok := s.forks[log]
	return f, ok
}

func (s *shelf) keepFork(log string, f fork) error {
	value, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := s.store.Keep(forkPrefix+log, value); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forks[log] = f
	return nil
}

// sizeName returns the name of a log in Sizes.
func (s *shelf) sizeName(log string) string {
	if _, ok := s.fork(log); ok {
		if head, _ := s.store.Head(log); !head.Own {
			return log + MendedSuffix
		}
	}
	return log
}

// A Queue has this node's records for an audit repository. It is an audit.Cursor that also reads
// mended logs, which the store no longer counts as its own. One goroutine at a time may move it.
type Queue struct {
	k        *Keeper
	cursor   *audit.Cursor
	inMended bool // Next last read a mended log
}

// Queue returns the queue at its durable position.
func (k *Keeper) Queue() *Queue { return &Queue{k: k, cursor: k.store.Cursor(queueCursor)} }

// unsent returns the mended logs that have entries to send, with First set to the next one.
func (q *Queue) unsent() (heads []audit.Head) {
	for _, h := range q.k.store.Heads() {
		f, ok := q.k.shelf.fork(h.Log)
		if h.First = max(h.First, f.Unsent); ok && !h.Own && h.First < h.Size {
			heads = append(heads, h)
		}
	}
	return heads
}

// Next returns up to limit entries of one log, and does not move the queue.
func (q *Queue) Next(limit int) (records []audit.Record, err error) {
	heads := q.unsent()
	if q.inMended = len(heads) > 0; !q.inMended {
		return q.cursor.Next(limit)
	}
	h := heads[0]
	for index := h.First; index < h.Size && len(records) < limit; index++ {
		r, err := q.k.record(h.Log, index)
		if err != nil {
			return nil, err
		}
		r.Log, r.Index = h.Log, index
		records = append(records, r)
	}
	return records, nil
}

// Advance durably moves the queue past last, which the latest call of Next has returned.
func (q *Queue) Advance(last audit.Record) error {
	f, ok := q.k.shelf.fork(last.Log)
	if !ok || !q.inMended {
		return q.cursor.Advance(last)
	}
	f.Unsent = last.Index + 1
	return q.k.shelf.keepFork(last.Log, f)
}

// Waiting returns the number of entries in the queue.
func (q *Queue) Waiting() (int64, error) {
	n, err := q.cursor.Waiting()
	for _, h := range q.unsent() {
		n += h.Size - h.First
	}
	return n, err
}
