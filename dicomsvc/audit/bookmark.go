package audit

import (
	"encoding/binary"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Bookmark returns the time that SetBookmark has stored under a name, or the zero time.
func (s *Store) Bookmark(name string) (at time.Time, err error) {
	err = s.view(func(db pebble.Reader) error {
		return scanPrefix(db, s.Cursor(name).key(""), func(_, value []byte) error {
			if len(value) == 8 {
				at = time.Unix(0, int64(binary.BigEndian.Uint64(value)))
			}
			return nil
		})
	})
	return at, err
}

// SetBookmark durably stores the time up to which a writer has recorded its events.
func (s *Store) SetBookmark(name string, at time.Time) error {
	return s.write(func(b *pebble.Batch) error {
		return b.Set(s.Cursor(name).key(""), appendIndex(nil, at.UnixNano()), nil)
	})
}
