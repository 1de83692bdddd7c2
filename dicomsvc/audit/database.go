package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/engine"
)

const (
	// Pebble takes this memory only as the store grows.
	cacheBytes    = 32 << 20
	memTableBytes = 8 << 20
	openFilesMax  = 128
	// reserveBytes of the disk must be free for a commit. Pebble does not recover from a failed
	// write, so the Store stops before the disk is full.
	reserveBytes = 64 << 20
	// damagePause slows a compaction that meets the same damaged table again and again.
	damagePause = time.Second
)

var (
	errNoRoom = errors.New("the disk of the audit store is full; free some space on it")
	// errStop ends a scan without an error.
	errStop = errors.New("stop")
)

func (s *Store) openEngine() (*pebble.DB, error) {
	cache := pebble.NewCache(cacheBytes)
	defer cache.Unref()
	var opened atomic.Bool
	defer opened.Store(true)
	return engine.Open(s.cfg.Dir, &pebble.Options{
		FS: calmFS{s.cfg.FS, s}, Cache: cache, MemTableSize: memTableBytes, MaxOpenFiles: openFilesMax,
		FormatMajorVersion: pebble.FormatWALSyncChunks, Logger: engineLog{s},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				s.cfg.Log.Warn("audit store failed in the background", "err", err)
				if opened.Load() && s.failure() != nil {
					runtime.Goexit() // Pebble would try again for ever, and nobody closes a failed store
				}
			},
			// The details can quote keys, which hold only hashes of names.
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				s.noteDamage(fmt.Errorf("%w: %w", ErrDamaged, info.Details))
				s.pause(damagePause)
			},
		},
	})
}

// engineLog passes on Pebble's messages.
type engineLog struct{ s *Store }

func (engineLog) Infof(string, ...any) {}

func (l engineLog) Errorf(format string, args ...any) {
	l.s.cfg.Log.Warn("audit store reported an error", "text", fmt.Sprintf(format, args...))
}

// Fatalf must not return. It ends the goroutine and leaves the process running.
func (l engineLog) Fatalf(format string, args ...any) {
	cause := fmt.Errorf(format, args...)
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			cause = err
		}
	}
	_ = l.s.fail(cause)
	runtime.Goexit()
}

// pause waits for the given time or until Close.
func (s *Store) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.closing:
	}
}

// fail ends all use of the database, and returns the first cause.
func (s *Store) fail(cause error) error {
	s.mu.Lock()
	first := s.fault == nil
	if first {
		s.fault = fmt.Errorf("the audit store has failed; correct the cause and restart the node: %w", cause)
		close(s.failed)
	}
	s.mu.Unlock()
	if first {
		s.cfg.Log.Error("audit store failed", "err", cause)
	}
	return s.failure()
}

func (s *Store) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault
}

func (s *Store) noteDamage(err error) {
	s.mu.Lock()
	first := s.damage == nil || errors.Is(s.damage, ErrSetAside)
	if first {
		s.damage = err
	}
	s.mu.Unlock()
	if first {
		s.cfg.Log.Error("audit store is damaged", "err", err)
	}
}

// guard runs a write on a goroutine of its own, because Pebble answers some disk errors with Fatalf
// or a panic.
func (s *Store) guard(write func() error) error {
	done := make(chan error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				_ = s.fail(fmt.Errorf("%v", p))
			}
		}()
		done <- write()
	}()
	select {
	case err := <-done:
		return cmp.Or(s.failure(), err)
	case <-s.failed:
		return s.failure()
	}
}

// unusable returns why the database cannot be used. The caller holds mu.
func (s *Store) unusable() error {
	if s.closed {
		return ErrClosed
	}
	return s.fault
}

// enter holds off Close until the caller calls users.Done.
func (s *Store) enter() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.unusable()
	if err == nil {
		s.users.Add(1)
	}
	return err
}

// interrupted returns why a long call must end, or nil.
func (s *Store) interrupted(ctx context.Context) error {
	select {
	case <-s.closing:
		return ErrClosed
	default:
		return ctx.Err()
	}
}

// lock makes the caller the only one who changes logs, until unlock.
func (s *Store) lock(ctx context.Context) error {
	if err := s.enter(); err != nil {
		return err
	}
	select {
	case s.writing <- struct{}{}:
		return nil
	case <-ctx.Done():
		s.users.Done()
		return ctx.Err()
	}
}

func (s *Store) unlock() {
	<-s.writing
	s.users.Done()
}

// view calls read with a snapshot.
func (s *Store) view(read func(pebble.Reader) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.users.Done()
	snapshot := s.db.NewSnapshot()
	err := read(snapshot)
	if errors.Is(err, ErrDamaged) {
		s.noteDamage(err)
	}
	return errors.Join(err, snapshot.Close())
}

// write commits a change that concerns no log.
func (s *Store) write(fill func(*pebble.Batch) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.users.Done()
	b := s.db.NewBatch()
	if err := fill(b); err != nil {
		return err
	}
	return s.commit(b)
}

// commit makes b durable together with the new states of logs, and then publishes the states. A
// caller that passes states holds the lock.
func (s *Store) commit(b *pebble.Batch, logs ...*logState) error {
	if err := cmp.Or(s.failure(), s.checkRoom()); err != nil {
		return err
	}
	err := b.Set([]byte{tableFormat}, []byte(formatRecord), nil)
	for _, l := range logs {
		err = errors.Join(err, b.Set(logKey(l.id), l.encode(), nil))
	}
	if err == nil {
		err = s.guard(func() error { return b.Commit(pebble.Sync) })
	}
	if err != nil {
		return s.fail(err)
	}
	if len(logs) > 0 {
		s.mu.Lock()
		for _, l := range logs {
			s.logs[l.name] = l
		}
		close(s.changed)
		s.changed = make(chan struct{})
		s.mu.Unlock()
	}
	return b.Close()
}

// checkRoom returns errNoRoom if the disk is nearly full. A disk that cannot tell counts as free.
func (s *Store) checkRoom() error {
	var full error
	if u, err := s.cfg.FS.GetDiskUsage(s.cfg.Dir); err == nil && u.AvailBytes < min(reserveBytes, u.TotalBytes/100) {
		full = errNoRoom
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noRoom = full
	return full
}

// get returns a copy of a value, or nil if the key is missing.
func get(db pebble.Reader, key []byte) ([]byte, error) {
	value, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, readError(err)
	}
	value = append([]byte{}, value...)
	return value, closer.Close()
}

func readError(err error) error {
	switch {
	case err == nil:
		return nil
	case pebble.IsCorruptionError(err):
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return fmt.Errorf("read the audit store: %w", err)
}

// scan visits the rows in [lower, upper) until visit returns an error, which may be errStop.
func scan(db pebble.Reader, lower, upper []byte, visit func(key, value []byte) error) error {
	return iterate(db, lower, upper, (*pebble.Iterator).First, (*pebble.Iterator).Next, visit)
}

func scanPrefix(db pebble.Reader, prefix []byte, visit func(key, value []byte) error) error {
	return scan(db, prefix, prefixEnd(prefix), visit)
}

func iterate(db pebble.Reader, lower, upper []byte, first, next func(*pebble.Iterator) bool, visit func(key, value []byte) error) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return readError(err)
	}
	for ok := first(it); ok; ok = next(it) {
		if err = visit(it.Key(), it.Value()); err != nil {
			break
		}
	}
	if errors.Is(err, errStop) {
		err = nil
	}
	return cmp.Or(readError(it.Close()), err)
}
