package catalog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The trail lists the keys that each commit has changed, so that a backup can copy just those rows.
// It lies in the database, so a crash cannot part it from the rows. It is not replicated state.
//
//	f0 f0 index(u64) -> version u8 | index before | ring time | (bytes shared with the last key, rest)...
const (
	// EditionBackup is the edition that brought the continuous backup and the restore in place.
	EditionBackup = 6
	// SettingEscrow names the recipients of the automatic backups. Without it, no trail is kept.
	SettingEscrow = "ring/escrow"

	trailGroup   = 0xf0
	trailVersion = 1
	// changedAtOnce bounds the keys that Changed holds, and loadBytes the rows that Load holds.
	changedAtOnce = 1 << 16
	loadBytes     = 4 << 20
)

// ErrTrailGap means that the catalog no longer knows which rows have changed since an index.
var ErrTrailGap = errors.New("the changes since the last backup are not known")

// A RowFunc takes one row of the catalog. A nil value stands for a row that was removed. It must not
// keep its arguments.
type RowFunc func(key, value []byte) error

func keyTrail(index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{trailGroup, trailGroup}, index)
}

// replicated selects the rows that all replicas share.
func replicated() *pebble.IterOptions { return &pebble.IterOptions{UpperBound: []byte{trailGroup}} }

// leaveTrail adds the keys that s has written to its batch.
func (s *state) leaveTrail(batch *pebble.Batch, from, to uint64) error {
	if recipients, err := s.get(keyText(tableSetting, SettingEscrow)); recipients == nil || err != nil {
		return err
	}
	if able, err := s.reached(EditionBackup); !able || err != nil {
		return err
	}
	row := appendTime(appendUint([]byte{trailVersion}, from), s.now)
	var last []byte
	for written := batch.Reader(); ; {
		_, key, _, ok, err := written.Next()
		if !ok {
			if s.isSetBack { // TrimTrail would stop at the later dates
				err = firstError(err, batch.DeleteRange(keyTrail(0), keyTrail(to), nil))
			}
			return firstError(err, batch.Set(keyTrail(to), row, nil))
		}
		shared := 0
		for shared < min(len(key), len(last)) && key[shared] == last[shared] {
			shared++
		}
		row, last = appendBytes(appendUint(row, uint64(shared)), key[shared:]), key
	}
}

// decodeTrail reads a row of the trail. It adds the keys to a set, unless that is nil.
func decodeTrail(row []byte, keys map[string]bool) (from uint64, at time.Time, err error) {
	d := &decoder{b: row}
	d.version(trailVersion)
	from, at = d.uint(), d.time()
	if keys == nil {
		d.b = nil
	}
	for key := ""; len(d.b) > 0 && !d.bad; keys[key] = true {
		key = key[:d.size(len(key))] + d.string(len(row))
	}
	return from, at, rowError("trail", d)
}

// Rows passes every replicated row to take, whatever its table.
func (f *Frozen) Rows(ctx context.Context, take RowFunc) error {
	iter, err := f.rows.NewIter(replicated())
	if err != nil {
		return err
	}
	for valid := iter.First(); valid && err == nil; valid = iter.Next() {
		value := iter.Value()
		if value == nil {
			value = []byte{}
		}
		err = firstError(ctx.Err(), take(iter.Key(), value))
	}
	return firstError(err, iter.Close())
}

// Time returns the ring time at f.
func (f *Frozen) Time() (time.Time, error) { return readTime(f.rows) }

// Changed passes to take the rows that have changed since an index, some of them more than once. They
// bring any state between that index and f up to f. then is the ring time at that index. It reveals a
// catalog that was put back from a file backup, and has another history. The error may be ErrTrailGap.
func (f *Frozen) Changed(ctx context.Context, since uint64, then time.Time, take RowFunc) error {
	iter, err := f.rows.NewIter(&pebble.IterOptions{LowerBound: keyTrail(0)})
	if err != nil {
		return err
	}
	defer iter.Close()
	if iter.SeekLT(keyTrail(since + 1)) {
		if _, at, err := decodeTrail(iter.Value(), nil); err != nil || at.After(then) {
			return firstError(err, ErrTrailGap)
		}
	}
	keys := map[string]bool{}
	for valid := iter.SeekGE(keyTrail(since + 1)); since < f.Index; valid = iter.Next() {
		if !valid {
			return firstError(iter.Error(), ErrTrailGap)
		}
		if from, _, err := decodeTrail(iter.Value(), keys); err != nil || from > since {
			return firstError(err, ErrTrailGap)
		}
		if since = binary.BigEndian.Uint64(iter.Key()[2:]); len(keys) < changedAtOnce && since < f.Index {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			value, err := readKey(f.rows, []byte(key))
			if err = firstError(err, ctx.Err()); err == nil {
				err = take([]byte(key), value)
			}
			if err != nil {
				return err
			}
		}
		clear(keys)
	}
	return nil
}

// TrimTrail forgets the oldest commits, as long as done returns true for their index and ring time.
func (c *Catalog) TrimTrail(done func(index uint64, at time.Time) bool) error {
	db, err := c.use()
	if err != nil {
		return err
	}
	defer db.release()
	iter, err := db.NewIter(&pebble.IterOptions{LowerBound: keyTrail(0)})
	if err != nil {
		return err
	}
	var first, last []byte
	for valid := iter.First(); valid; valid = iter.Next() {
		if _, at, _ := decodeTrail(iter.Value(), nil); !done(binary.BigEndian.Uint64(iter.Key()[2:]), at) {
			break
		}
		if last = append(last[:0], iter.Key()...); first == nil {
			first = bytes.Clone(last)
		}
	}
	if err := iter.Close(); err != nil || first == nil {
		return err
	}
	return db.guarded(func() error { return db.DeleteRange(first, after(last), pebble.NoSync) })
}

// Load writes rows from Rows and Changed into a catalog that no ring uses. After an error the catalog
// must be discarded. The error wraps ErrUnknownCommand for the rows of a newer release.
func (c *Catalog) Load(rows func(RowFunc) error) error {
	db, err := c.use()
	if err != nil {
		return err
	}
	defer db.release()
	defer func() { c.watcher.Load().note(nil) }()
	c.writes.Add(1)
	defer c.writes.Add(1)
	batch := db.NewBatch()
	defer batch.Close()
	if err := dropCounters(db, batch); err != nil {
		return err
	}
	commit := func(o *pebble.WriteOptions) error {
		defer batch.Reset()
		return db.guarded(func() error { return batch.Commit(o) })
	}
	err = rows(func(key, value []byte) (err error) {
		if len(key) < 2 || key[0] != ringGroup {
			return fmt.Errorf("%w key of a row", ErrMalformed)
		}
		if batch.Len() >= loadBytes {
			err = commit(pebble.NoSync)
		}
		if value == nil {
			return firstError(err, batch.Delete(key, nil))
		}
		return firstError(err, batch.Set(key, value, nil))
	})
	if err = firstError(err, commit(pebble.Sync), c.unshare()); err != nil {
		return err
	}
	applied, err := begin(db)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applied = applied
	return err
}
