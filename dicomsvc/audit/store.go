package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/engine"
)

var (
	// ErrInvalid reports a malformed argument.
	ErrInvalid = errors.New("invalid audit request")
	// ErrNotFound reports a log or an entry that the Store does not have.
	ErrNotFound = errors.New("not in the audit store")
	// ErrExpired reports entries that retention has removed.
	ErrExpired = errors.New("audit entries have expired")
	// ErrDiverged reports a run that contradicts the log in the Store, or its own root.
	ErrDiverged = errors.New("audit logs differ")
	// ErrGap reports a run that begins after the end of the log in the Store.
	ErrGap = errors.New("audit entries are missing before the run")
	// ErrOtherLog reports counts for a record in a log that Append no longer writes.
	ErrOtherLog = errors.New("the record is in an earlier audit log")
	// ErrClosed reports a call after Close.
	ErrClosed = errors.New("the audit store is closed")
	// ErrDamaged reports stored data that is missing or malformed.
	ErrDamaged = errors.New("the audit store is damaged")
	// ErrSetAside marks the damage for which Open began an empty store.
	ErrSetAside = errors.New("an empty store was created")

	errNewer = errors.New("a newer release wrote it; run that release")
)

const (
	formatRecord = "OSAUDIT\x01"
	// asideMax is the number of damaged directories that Open keeps. It never deletes one.
	asideMax = 5
)

// Config is what Open needs.
type Config struct {
	// FS is the encrypting file system.
	FS  vfs.FS
	Dir string
	// Log receives disk errors. Nil discards them.
	Log *slog.Logger
}

// A Store holds audit logs. It is safe for concurrent use.
type Store struct {
	cfg Config
	db  *pebble.DB // nil if Open failed

	writing chan struct{} // holds a token while one goroutine changes logs
	closing chan struct{} // closed when Close begins
	failed  chan struct{} // closed when fault is set
	users   sync.WaitGroup

	mu      sync.Mutex // never held during I/O
	logs    map[string]*logState
	changed chan struct{}
	closed  bool
	fault   error // ends all use of the database
	noRoom  error // lasts until the disk has room again
	damage  error
	queue   queue
}

// Open opens the store in cfg.Dir, which it creates at first use. The caller closes the Store.
//
// Open never fails, because a node must start without its audit store. It renames a damaged
// directory to Dir.damaged.N, begins an empty store, and reports that through Damage. After any
// other failure, all methods return Err.
func Open(cfg Config) *Store {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s, err := open(cfg)
	if first := err; err != nil && isDamage(err) {
		// Pebble reports some disk errors as text alone. Only damage shows a second time.
		if s, err = open(cfg); err != nil && !isDamage(err) {
			err = errors.Join(first, err)
		}
	}
	if err != nil && isDamage(err) {
		if aside, asideErr := setAside(cfg); asideErr != nil {
			err = errors.Join(err, asideErr)
		} else {
			damage := fmt.Errorf("%w: it was moved to %s, and %w: %w", ErrDamaged, aside, ErrSetAside, err)
			s, err = open(cfg)
			s.noteDamage(damage)
		}
	}
	if err != nil {
		s = newStore(cfg)
		_ = s.fail(fmt.Errorf("open %s: %w", cfg.Dir, err))
	}
	return s
}

func newStore(cfg Config) *Store {
	return &Store{
		cfg: cfg, logs: map[string]*logState{}, writing: make(chan struct{}, 1),
		closing: make(chan struct{}), failed: make(chan struct{}), changed: make(chan struct{}),
	}
}

func open(cfg Config) (*Store, error) {
	s := newStore(cfg)
	db, err := s.openEngine()
	if err != nil {
		return s, errors.Join(err, s.failure())
	}
	s.db = db
	if err := s.load(); err != nil {
		return s, errors.Join(err, s.Close())
	}
	return s, nil
}

// isDamage tells damaged files from a refusal by the operating system, a lock and a newer format.
// Pebble has no error of its own for files that make no sense, or for a lock of this process.
func isDamage(err error) bool {
	var refused syscall.Errno
	if errors.As(err, &refused) && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return !errors.Is(err, errNewer) && !strings.Contains(err.Error(), "lock held")
}

func setAside(cfg Config) (string, error) {
	for n := 1; n <= asideMax; n++ {
		aside := fmt.Sprintf("%s.damaged.%d", cfg.Dir, n)
		if _, err := cfg.FS.Stat(aside); errors.Is(err, fs.ErrNotExist) {
			return aside, cfg.FS.Rename(cfg.Dir, aside) // Pebble syncs the parent when it opens
		}
	}
	return "", fmt.Errorf("%d damaged copies exist already; move %s.damaged.* elsewhere", asideMax, cfg.Dir)
}

// load checks the format and reads the heads of the logs.
func (s *Store) load() error {
	format, err := get(s.db, []byte{tableFormat})
	if err != nil {
		return err
	}
	if format != nil && string(format) != formatRecord {
		return errNewer
	}
	logs, err := readLogs(s.db)
	if err != nil {
		return err
	}
	for _, l := range logs {
		s.logs[l.name] = l
	}
	own, err := get(s.db, []byte{tableOwn})
	if err != nil || own == nil {
		return err
	}
	l := s.logs[string(own)]
	if l == nil {
		return fmt.Errorf("%w: the head of this node's log is missing", ErrDamaged)
	}
	s.queue.log, s.queue.next = l.name, l.size
	return nil
}

// Close writes the queued records, waits for calls under way, and closes the database. It returns
// an error if records were lost. A second call returns nil.
func (s *Store) Close() error {
	s.mu.Lock()
	again := s.closed
	s.closed = true
	s.mu.Unlock()
	if again {
		return nil
	}
	close(s.closing)
	s.users.Wait()
	err := s.flush()
	if err != nil {
		err = fmt.Errorf("%d audit records were not written: %w", len(s.queue.entries), err)
	}
	if s.failure() != nil {
		return err // a failed engine would wait for ever to flush
	}
	return errors.Join(err, s.guard(s.db.Close))
}

// Err returns why records cannot be written now, or nil. A full disk or queue passes by itself.
// After a disk error the node must restart.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.refusal(); err != nil || len(s.queue.entries) == 0 {
		return err
	}
	return s.noRoom
}

// Damage returns the first damage that the Store has met since Open, else the damage for which Open
// began an empty store, or nil.
func (s *Store) Damage() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damage
}

// Changed returns a channel that is closed at the next durable change of a log.
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Rewrite writes all files anew, under the present key epoch and without the expired entries. Other
// calls go on beside it.
func (s *Store) Rewrite(ctx context.Context) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.users.Done()
	if err := s.guard(func() error { return engine.Rewrite(ctx, s.db) }); err != nil {
		return fmt.Errorf("rewrite the audit store: %w", err)
	}
	return nil
}

// Keep stores a small value durably, such as a signed checkpoint. A nil value deletes the name.
func (s *Store) Keep(name string, value []byte) error {
	key := append([]byte{tableKept}, name...)
	return s.write(func(b *pebble.Batch) error {
		if value == nil {
			return b.Delete(key, nil)
		}
		return b.Set(key, value, nil)
	})
}

// Kept returns the values of Keep whose names begin with prefix, by their whole names.
func (s *Store) Kept(prefix string) (map[string][]byte, error) {
	kept := map[string][]byte{}
	err := s.view(func(db pebble.Reader) error {
		return scanPrefix(db, append([]byte{tableKept}, prefix...), func(key, value []byte) error {
			kept[string(key[1:])] = bytes.Clone(value)
			return nil
		})
	})
	return kept, err
}
