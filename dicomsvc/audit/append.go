package audit

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// commitPause is the time between commits that nobody waits for. It bounds both the fsyncs of a
	// busy node and the records that a crash loses.
	commitPause = 50 * time.Millisecond
	// retryPause is the time between attempts while the disk is full.
	retryPause    = time.Second
	queueBytesMax = 32 << 20
)

var errQueueFull = errors.New("too many audit records wait for the disk; check that it is neither full nor stalled")

// A queue holds the entries that Append has accepted and that are not yet durable.
type queue struct {
	log     string // the log that Append writes
	next    int64  // the index of its next entry
	entries []queued
	bytes   int
	written int64 // entries that have left the queue since Open
	active  bool  // the writer's goroutine runs
}

type queued struct {
	log   string
	entry []byte
}

// Own returns the log that Append writes. It is empty until the first Begin.
func (s *Store) Own() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queue.log
}

// Begin durably begins a new log, which Append writes from now on. No log in the ring may have had
// the name before.
func (s *Store) Begin(log string) error {
	l, err := newLog(log)
	if err != nil {
		return err
	}
	l.own = true
	if err := s.lock(context.Background()); err != nil {
		return err
	}
	defer s.unlock()
	if err := s.checkUnused(l); err != nil {
		return err
	}
	b := s.db.NewBatch()
	if err := b.Set([]byte{tableOwn}, []byte(log), nil); err != nil {
		return err
	}
	if err := s.commit(b, l); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.log, s.queue.next = log, 0
	return nil
}

// checkUnused returns an error if the Store has a log with the name or the ID of l.
func (s *Store) checkUnused(l *logState) error {
	value, err := get(s.db, logKey(l.id))
	if value != nil {
		return fmt.Errorf("%w: the name of log %s is taken", ErrInvalid, l.name)
	}
	return err
}

// refusal returns why Append accepts nothing. The caller holds mu.
func (s *Store) refusal() error {
	err := s.unusable()
	if err == nil && s.queue.bytes >= queueBytesMax {
		err = errors.Join(errQueueFull, s.noRoom)
	}
	return err
}

// Append queues a record for this node's log, and returns it with Log and Index. It does no I/O.
// An idle Store commits the record at once, and a busy one after commitPause. Sync waits for that.
// While the disk is full, records wait in the queue, and Err says so.
//
// A record with AddsTo adds its counts to an earlier record and raises that record's Last. Lists
// ignore its other fields. Its Log, if set, must be the log that Append writes.
func (s *Store) Append(r Record) (Record, error) {
	entry, err := encodeEntry(&r)
	if err != nil {
		return Record{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.queue
	switch err := s.refusal(); {
	case err != nil:
		return Record{}, err
	case q.log == "":
		return Record{}, fmt.Errorf("this node has not begun an audit log: %w", ErrNotFound)
	case r.AddsTo != nil && r.Log != "" && r.Log != q.log:
		return Record{}, ErrOtherLog
	case r.AddsTo != nil && *r.AddsTo >= q.next:
		return Record{}, fmt.Errorf("%w: counts for record %d, which does not exist", ErrInvalid, *r.AddsTo)
	}
	r.Log, r.Index = q.log, q.next
	q.next++
	q.entries = append(q.entries, queued{q.log, entry})
	q.bytes += cap(entry)
	if !q.active {
		q.active = true
		s.users.Add(1)
		go s.writeQueue()
	}
	return r, nil
}

// writeQueue commits the queue until it stays empty. An idle Store has no goroutine for this.
func (s *Store) writeQueue() {
	defer s.users.Done()
	for active := true; active; {
		if err := s.Sync(context.Background()); err != nil { // Err reports it
			s.pause(retryPause)
		} else {
			s.pause(commitPause)
		}
		s.mu.Lock()
		active = len(s.queue.entries) > 0 && s.unusable() == nil
		s.queue.active = active
		s.mu.Unlock()
	}
}

// Sync waits until all records that Append has accepted are durable. Concurrent callers share one
// fsync.
func (s *Store) Sync(ctx context.Context) error {
	s.mu.Lock()
	waiting, err := len(s.queue.entries), s.unusable()
	goal := s.queue.written + int64(waiting)
	s.mu.Unlock()
	if waiting == 0 || err != nil {
		return err
	}
	if err := s.lock(ctx); err != nil {
		return err
	}
	if s.queue.written >= goal { // only the holder of the lock changes it
		s.unlock()
		return nil
	}
	done := make(chan error, 1)
	go func() {
		defer s.unlock()
		done <- s.flush()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// flush commits the queue. The caller holds the lock.
func (s *Store) flush() error {
	s.mu.Lock()
	entries, bytes, err := s.queue.entries, s.queue.bytes, s.fault
	s.mu.Unlock()
	if len(entries) == 0 {
		return nil
	}
	if err == nil {
		err = s.checkRoom()
	}
	if err != nil {
		return err
	}
	b := s.db.NewBatch()
	var logs []*logState
	for _, e := range entries {
		if len(logs) == 0 || logs[len(logs)-1].name != e.log {
			logs = append(logs, s.state(e.log).clone())
		}
		if err := logs[len(logs)-1].add(b, e.entry); err != nil {
			return s.fail(err)
		}
	}
	if err := s.commit(b, logs...); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue.entries = append([]queued(nil), s.queue.entries[len(entries):]...)
	s.queue.bytes -= bytes
	s.queue.written += int64(len(entries))
	return nil
}

// Unwritten returns the records that Append has accepted and that are not durable, without mere counts.
func (s *Store) Unwritten() (list []Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, e := range s.queue.entries {
		if r, ok := decodeEntry(e.entry); ok && r.AddsTo == nil && e.log == s.queue.log {
			r.Log, r.Index = e.log, s.queue.next-int64(len(s.queue.entries)-i)
			list = append(list, r)
		}
	}
	return list
}
