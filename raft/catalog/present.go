package catalog

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// sharedSnapshot closes with the last reader that uses it.
type sharedSnapshot struct {
	db       *database
	snapshot *pebble.Snapshot
	users    atomic.Int32

	mu   sync.Mutex
	meta map[string][]byte // rows of tableMeta that were read, nil for one that is not there
}

// close gives up one use; nil has none.
func (s *sharedSnapshot) close() error {
	if s == nil || s.users.Add(-1) > 0 {
		return nil
	}
	return firstError(s.snapshot.Close(), s.db.release())
}

// get returns a copy of the value at key, nil when there is none. The few rows of tableMeta, which nearly every read asks for, are read once.
func (s *sharedSnapshot) get(key []byte) ([]byte, error) {
	if table(key[1]) != tableMeta {
		return readKey(s.snapshot, key)
	}
	s.mu.Lock()
	row, known := s.meta[string(key)]
	s.mu.Unlock()
	if known {
		return bytes.Clone(row), nil
	}
	row, err := readKey(s.snapshot, key)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.meta[string(key)] = bytes.Clone(row)
	return row, nil
}

// present returns a snapshot of the applied state, which the caller closes. All reads between two changes have the same one: making and closing
// one takes Pebble's lock and has it look for compactions. Since it is given up before the next change, it keeps no old row alive.
func (c *Catalog) present() (*sharedSnapshot, error) {
	c.mu.Lock()
	s := c.shared
	if s != nil {
		s.users.Add(1)
	}
	c.mu.Unlock()
	if s != nil {
		return s, nil
	}
	moment := c.Now()
	db, err := c.use()
	if err != nil {
		return nil, err
	}
	s = &sharedSnapshot{db: db, snapshot: db.NewSnapshot(), meta: map[string][]byte{}}
	s.users.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shared == nil && c.db == db && c.Still(moment) {
		s.users.Add(1)
		c.shared = s
	}
	return s, nil
}

// unshare gives up the snapshot of the present, once a change has been counted in writes.
func (c *Catalog) unshare() error {
	c.mu.Lock()
	s := c.shared
	c.shared = nil
	c.mu.Unlock()
	return s.close()
}

// tableCache keeps the instance tables that reads have decoded last, tableVersionsKept versions in all: a viewer asks for the images of a series one by
// one. A table is known by the bytes of its row, so none is ever out of date. Nobody may change one. The zero value works; safe for concurrent use.
type tableCache struct {
	mu sync.Mutex

	kept     []keptTable // least recently used first
	versions int
}

type keptTable struct {
	row []byte
	*instanceTable
}

// decode is codec.decode. It keeps row.
func (c *tableCache) decode(codec *tableCodec, row []byte) (*instanceTable, error) {
	if t := c.find(row); t != nil {
		return t, nil
	}
	t, err := codec.decode(row)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kept, c.versions = append(c.kept, keptTable{row, t}), c.versions+len(t.versions)
	for c.versions > tableVersionsKept || len(c.kept) > tablesShared {
		c.versions -= len(c.kept[0].versions)
		c.kept = slices.Delete(c.kept, 0, 1)
	}
	return t, nil
}

func (c *tableCache) find(row []byte) *instanceTable {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, k := range slices.Backward(c.kept) {
		if bytes.Equal(k.row, row) {
			c.kept = append(slices.Delete(c.kept, i, i+1), k)
			return k.instanceTable
		}
	}
	return nil
}
