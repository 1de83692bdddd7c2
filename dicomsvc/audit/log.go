package audit

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"golang.org/x/mod/sumdb/tlog"
)

const nameBytesMax = 128

// A Head is the durable state of one log in a Store.
type Head struct {
	Log string
	// The Store has the entries from First up to Size. Those before First have expired.
	First, Size int64
	// Root is the hash of all Size entries.
	Root Hash
	// Own is set if this Store began the log.
	Own bool
	// Expired is the latest time in any expired entry, or zero. Root covers it.
	Expired time.Time
}

// A logState is what the Store knows of a log beside its entries. A published state never changes.
type logState struct {
	tree
	name  string
	id    term
	own   bool
	first int64
	start []byte
}

func newLog(name string) (*logState, error) {
	if name == "" || len(name) > nameBytesMax || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return nil, fmt.Errorf("%w: a log's name has 1 to %d printable ASCII characters and no space", ErrInvalid, nameBytesMax)
	}
	return &logState{name: name, id: termOf(name)}, nil
}

func (l *logState) clone() *logState {
	c := *l
	c.peaks = slices.Clone(l.peaks)
	return &c
}

func (l *logState) head() Head {
	h := Head{Log: l.name, First: l.first, Size: l.size, Root: l.root(), Own: l.own}
	if l.first > 0 {
		h.Expired = timeOf(l.start[len(l.start)-leafBytes:])
	}
	return h
}

func (l *logState) encode() []byte {
	own := int64(0)
	if l.own {
		own = 1
	}
	b := appendNumber(appendBytes(nil, l.name), own)
	b = appendBytes(appendNumber(appendNumber(b, l.size), l.first), l.start)
	return appendTime(l.appendPeaks(b), l.newest)
}

func decodeLog(key, value []byte) (*logState, error) {
	d := decoder{rest: value}
	if l, err := newLog(string(d.bytes(nameBytesMax))); err == nil {
		l.own = d.number(1) == 1
		size := d.number(sizeMax)
		l.first = d.number(size)
		l.start = bytes.Clone(d.bytes(startBytesMax))
		l.tree = d.tree(size)
		l.newest = d.time()
		if _, ok := decodeStart(l.start, l.first); ok && d.whole() && bytes.Equal(key, logKey(l.id)) {
			return l, nil
		}
	}
	return nil, fmt.Errorf("%w: the head of a log is malformed", ErrDamaged)
}

// add puts an entry with its hashes and index keys into b.
func (l *logState) add(b *pebble.Batch, entry []byte) error {
	index := l.size
	r, ok := decodeEntry(entry)
	if !ok || index == sizeMax || r.AddsTo != nil && *r.AddsTo >= index {
		return fmt.Errorf("%w: entry %d of log %s is malformed, or a newer release wrote it", ErrInvalid, index, l.name)
	}
	hashes := l.tree.add(make([]byte, 0, hashBytes(index)+len(entry)), l.leafOf(entry, r.Last))
	err := b.Set(entryKey(l.id, index), append(hashes, entry...), nil)
	for _, key := range indexKeys(l.id, index, &r) {
		err = errors.Join(err, b.Set(key, nil, nil))
	}
	return err
}

// split returns the hashes and the entry in the stored value of an index.
func split(index int64, value []byte) (hashes, entry []byte) {
	n := min(hashBytes(index), len(value))
	return value[:n], value[n:]
}

// record decodes the stored value of an index.
func (l *logState) record(index int64, value []byte) (Record, error) {
	_, entry := split(index, value)
	r, ok := decodeEntry(entry)
	if !ok {
		return Record{}, l.lost(index)
	}
	r.Log, r.Index = l.name, index
	return r, nil
}

func (l *logState) lost(index int64) error {
	return fmt.Errorf("%w: entry %d of log %s is missing or malformed; run osteon audit verify", ErrDamaged, index, l.name)
}

// read returns the stored value of an index.
func (l *logState) read(db pebble.Reader, index int64) ([]byte, error) {
	value, err := get(db, entryKey(l.id, index))
	if err == nil && len(value) < hashBytes(index) {
		err = l.lost(index)
	}
	return value, err
}

// each visits the stored values of the indexes in [from, to) until visit returns errStop.
func (l *logState) each(db pebble.Reader, from, to int64, visit func(index int64, value []byte) error) error {
	if from >= to {
		return nil
	}
	next, stopped := from, false
	err := scan(db, entryKey(l.id, from), entryKey(l.id, to), func(key, value []byte) error {
		if !bytes.Equal(key, entryKey(l.id, next)) {
			return l.lost(next)
		}
		err := visit(next, value)
		next, stopped = next+1, err != nil
		return err
	})
	if err == nil && !stopped && next < to {
		return l.lost(next)
	}
	return err
}

// subtree returns the hash of the n-th complete subtree of a level.
func (l *logState) subtree(db pebble.Reader, level int, n int64) (Hash, error) {
	end := (n + 1) << level
	if end > l.first {
		value, err := l.read(db, end-1)
		if err != nil {
			return Hash{}, err
		}
		return Hash(value[level*tlog.HashSize:]), nil
	}
	if n&1 == 1 || l.first>>level != n+1 { // of the expired entries, only the peaks are left
		return Hash{}, ErrExpired
	}
	expired, _ := decodeStart(l.start, l.first)
	return expired.peaks[bits.OnesCount64(uint64(n))], nil
}

func (l *logState) hashes(db pebble.Reader) tlog.HashReaderFunc {
	return func(indexes []int64) (hashes []Hash, err error) {
		hashes = make([]Hash, len(indexes))
		for i, index := range indexes {
			level, n := tlog.SplitStoredHashIndex(index)
			if hashes[i], err = l.subtree(db, level, n); err != nil {
				return nil, err
			}
		}
		return hashes, nil
	}
}

// rootAt returns the root that the log had at a size from first to its present size.
func (l *logState) rootAt(db pebble.Reader, size int64) (Hash, error) {
	if size == l.size {
		return l.root(), nil
	}
	return tlog.TreeHash(size, l.hashes(db))
}

// readLog returns the state of a log as db has it, or ErrNotFound.
func readLog(db pebble.Reader, id term) (*logState, error) {
	value, err := get(db, logKey(id))
	if err != nil {
		return nil, err
	}
	if value == nil {
		return nil, ErrNotFound
	}
	return decodeLog(logKey(id), value)
}

// readLogs returns the states of all logs in db.
func readLogs(db pebble.Reader) (logs []*logState, err error) {
	err = scanPrefix(db, []byte{tableLog}, func(key, value []byte) error {
		l, err := decodeLog(key, value)
		logs = append(logs, l)
		return err
	})
	return logs, err
}

// state returns the durable state of a log, or nil.
func (s *Store) state(name string) *logState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[name]
}

// Head returns the durable state of a log, and whether the Store has the log.
func (s *Store) Head(log string) (Head, bool) {
	if l := s.state(log); l != nil {
		return l.head(), true
	}
	return Head{}, false
}

// Heads returns the durable states of all logs, sorted by name. It reads no file.
func (s *Store) Heads() []Head {
	s.mu.Lock()
	logs := make([]*logState, 0, len(s.logs))
	for _, l := range s.logs {
		logs = append(logs, l)
	}
	s.mu.Unlock()
	return headsOf(logs)
}

func headsOf(logs []*logState) []Head {
	heads := make([]Head, len(logs))
	for i, l := range logs {
		heads[i] = l.head()
	}
	slices.SortFunc(heads, func(a, b Head) int { return strings.Compare(a.Log, b.Log) })
	return heads
}

// viewLog calls read with a snapshot, the log's state in it, and the number of durable entries. A
// snapshot can show entries whose fsync has not ended. They must not leave the node, because a
// crash would make the log fork.
func (s *Store) viewLog(log string, read func(db pebble.Reader, l *logState, durable int64) error) error {
	return s.view(func(db pebble.Reader) error {
		l, err := readLog(db, termOf(log))
		durable := s.state(log)
		if errors.Is(err, ErrNotFound) || err == nil && durable == nil {
			return fmt.Errorf("log %q: %w", cut(log, nameBytesMax), ErrNotFound)
		}
		if err != nil {
			return err
		}
		return read(db, l, max(l.first, min(l.size, durable.size)))
	})
}

// Root returns the root hash that a log had at a size. It returns ErrNotFound if the Store has fewer
// entries, and ErrExpired if size is below Head.First. It trusts the stored hashes, which Verify
// checks.
func (s *Store) Root(log string, size int64) (root Hash, err error) {
	err = s.viewLog(log, func(db pebble.Reader, l *logState, durable int64) error {
		if err = l.checkSizes(size, size, durable); err == nil {
			root, err = l.rootAt(db, size)
		}
		return err
	})
	return root, err
}

// Prove returns the proof for tlog.CheckTree that a log at size extends the log at oldSize. Its
// errors are those of Root.
func (s *Store) Prove(log string, size, oldSize int64) (proof tlog.TreeProof, err error) {
	if oldSize < 1 || oldSize > size {
		return nil, fmt.Errorf("%w: no proof leads from size %d to size %d", ErrInvalid, oldSize, size)
	}
	err = s.viewLog(log, func(db pebble.Reader, l *logState, durable int64) error {
		if err = l.checkSizes(oldSize, size, durable); err == nil {
			proof, err = tlog.ProveTree(size, oldSize, l.hashes(db))
		}
		return err
	})
	return proof, err
}

// checkSizes returns an error unless the Store has the roots for the sizes from low to high.
func (l *logState) checkSizes(low, high, durable int64) error {
	switch {
	case low < 0 || high > durable:
		return fmt.Errorf("log %s has %d entries, not %d: %w", l.name, durable, high, ErrNotFound)
	case low < l.first:
		return fmt.Errorf("the first %d entries of log %s: %w", l.first, l.name, ErrExpired)
	}
	return nil
}
