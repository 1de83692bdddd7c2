package audit

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// A Cursor is a durable position in the logs that this Store began. It makes them a queue for one
// reader. A new Cursor begins at the oldest entry. Entries that add counts are not folded.
type Cursor struct {
	s    *Store
	name term
}

// Cursor returns the cursor with the given name. One goroutine at a time may use it.
func (s *Store) Cursor(name string) *Cursor { return &Cursor{s, termOf(name)} }

func (c *Cursor) key(log string) []byte {
	id := termOf(log)
	return append(append([]byte{tableCursor}, c.name[:]...), id[:]...)
}

// unread returns the own logs that have entries after the cursor, with First set to the cursor.
func (c *Cursor) unread() (heads []Head, err error) {
	err = c.s.view(func(db pebble.Reader) error {
		next := map[string]int64{}
		err := scanPrefix(db, append([]byte{tableCursor}, c.name[:]...), func(key, value []byte) error {
			if len(value) == 8 { // otherwise the reader gets the log again
				next[string(key)] = int64(binary.BigEndian.Uint64(value))
			}
			return nil
		})
		for _, h := range c.s.Heads() {
			if h.First = max(h.First, next[string(c.key(h.Log))]); h.Own && h.First < h.Size {
				heads = append(heads, h)
			}
		}
		return err
	})
	return heads, err
}

// Next returns up to limit durable entries after the cursor, and does not move it. They are all
// from one log. The log that Append writes comes last.
func (c *Cursor) Next(limit int) (records []Record, err error) {
	heads, err := c.unread()
	if err != nil || len(heads) == 0 {
		return nil, err
	}
	h := heads[0]
	if h.Log == c.s.Own() && len(heads) > 1 {
		h = heads[1]
	}
	err = c.s.viewLog(h.Log, func(db pebble.Reader, l *logState, durable int64) error {
		from := max(h.First, l.first)
		return l.each(db, from, from+min(durable-from, int64(limit)), func(index int64, value []byte) error {
			r, err := l.record(index, value)
			records = append(records, r)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return records, nil
}

// Advance durably moves the cursor past last, which Next has returned.
func (c *Cursor) Advance(last Record) error {
	if h, ok := c.s.Head(last.Log); !ok || last.Index < 0 || last.Index >= h.Size {
		return fmt.Errorf("advance past entry %d of log %q: %w", last.Index, last.Log, ErrNotFound)
	}
	return c.s.write(func(b *pebble.Batch) error {
		return b.Set(c.key(last.Log), appendIndex(nil, last.Index+1), nil)
	})
}

// Waiting returns the number of durable entries after the cursor.
func (c *Cursor) Waiting() (n int64, err error) {
	heads, err := c.unread()
	for _, h := range heads {
		n += h.Size - h.First
	}
	return n, err
}
