package catalog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// The tables of a queue, by the first byte of their keys. Numbers are big-endian.
const (
	queueItem    = 'i' // number -> changed | due | item
	queueChanged = 'c' // changed -> number, for items that were put again
	queueVersion = 'v' // version -> number
	queueUID     = 'u' // SOP Instance UID -> number | version, for each of its items
	queueStudy   = 's' // Study Instance UID -> number of its last item
	queueMember  = 'm' // Study Instance UID, number -> SOP Instance UID
	queuePatient = 'p' // Patient ID, number -> Study Instance UID, for the first item of each study

	numberBytes    = 8
	queueUIDRecord = numberBytes + len(VersionID{})
)

// Queued is an item that waits for the ring.
type Queued struct {
	Item *AddItem
	// Number is its place in the order of arrival. Changed comes from the same counter: it equals
	// Number at first, and is higher each time the item is put again. Neither is zero.
	Number, Changed uint64
	Due             time.Time
}

// Queue keeps waiting items in a scratch database, in the order of their arrival. Its memory does
// not depend on their number. Their disk space comes back when it is closed. It is not safe for
// concurrent use, but its snapshots are independent of it.
type Queue struct {
	queueRows
	db      *database
	waiting int
}

// queueRows reads a queue. Rows are never deleted: items up to the number taken have left.
type queueRows struct {
	rows  pebble.Reader
	taken uint64
}

// NewQueue returns an empty queue. The caller closes it.
func (c *Catalog) NewQueue() (*Queue, error) {
	db, err := c.openScratch(c.scratchDir())
	if err != nil {
		return nil, err
	}
	return &Queue{queueRows: queueRows{rows: db}, db: db}, nil
}

func appendNumber(b []byte, n uint64) []byte { return binary.BigEndian.AppendUint64(b, n) }

func queueKey(table byte, n uint64) []byte { return appendNumber([]byte{table}, n) }

func queueKeyOf(table byte, uid string) []byte { return appendKeyString([]byte{table}, uid) }

// Len returns how many items wait.
func (q *Queue) Len() int { return q.waiting }

// Close removes the queue from the disk as soon as its last snapshot is closed.
func (q *Queue) Close() error { return q.db.release() }

// Put appends a new item, or replaces the waiting item that has the same Number.
func (q *Queue) Put(e Queued) error {
	item, err := EncodeItem(*e.Item)
	if err != nil {
		return err
	}
	batch := q.db.NewBatch()
	defer batch.Close()
	set := func(key, value []byte) { err = firstError(err, batch.Set(key, value, nil)) }
	set(queueKey(queueItem, e.Number), append(appendTime(appendUint(nil, e.Changed), e.Due), item...))
	number, isNew := appendNumber(nil, e.Number), e.Changed == e.Number
	if isNew {
		var earlier []byte
		uid, study := e.Item.SOPInstanceUID, e.Item.StudyInstanceUID
		if earlier, err = readKey(q.rows, queueKeyOf(queueUID, uid)); err != nil {
			return err
		}
		var last uint64
		if last, err = q.LastOf(study); err != nil {
			return err
		} else if last == 0 {
			set(appendNumber(queueKeyOf(queuePatient, e.Item.PatientKey.ID), e.Number), []byte(study))
		}
		set(queueKeyOf(queueUID, uid), slices.Concat(earlier, number, e.Item.Version[:]))
		set(append([]byte{queueVersion}, e.Item.Version[:]...), number)
		set(queueKeyOf(queueStudy, study), number)
		set(appendNumber(queueKeyOf(queueMember, study), e.Number), []byte(uid))
	} else {
		set(queueKey(queueChanged, e.Changed), number)
	}
	if err == nil {
		err = batch.Commit(pebble.NoSync) // not guarded: without a log, a commit touches no file
	}
	if err == nil && isNew {
		q.waiting++
	}
	return err
}

// Take removes up to most of the oldest items and returns them. After an error it has removed none.
func (q *Queue) Take(most int) (list []Queued, err error) {
	for e, err := range q.after(0) {
		if err != nil {
			return nil, err
		}
		if list = append(list, e); len(list) >= most {
			break
		}
	}
	if len(list) > 0 {
		q.taken, q.waiting = list[len(list)-1].Number, q.waiting-len(list)
	}
	return list, nil
}

// NumberOf returns the number of a version, 0 when it does not wait.
func (q *queueRows) NumberOf(v VersionID) (uint64, error) {
	return q.number(append([]byte{queueVersion}, v[:]...))
}

// LastOf returns the number of a study's newest item, 0 when none waits.
func (q *queueRows) LastOf(study string) (uint64, error) {
	return q.number(queueKeyOf(queueStudy, study))
}

func (q *queueRows) number(key []byte) (uint64, error) {
	row, err := readKey(q.rows, key)
	if len(row) != numberBytes || binary.BigEndian.Uint64(row) <= q.taken {
		return 0, err
	}
	return binary.BigEndian.Uint64(row), nil
}

// Under returns the items that wait under a SOP Instance UID, oldest first.
func (q *queueRows) Under(uid string) (numbers []uint64, versions []VersionID, err error) {
	row, err := readKey(q.rows, queueKeyOf(queueUID, uid))
	for ; len(row) >= queueUIDRecord; row = row[queueUIDRecord:] {
		if n := binary.BigEndian.Uint64(row); n > q.taken {
			numbers, versions = append(numbers, n), append(versions, VersionID(row[numberBytes:queueUIDRecord]))
		}
	}
	return numbers, versions, err
}

// Get returns the waiting item with a number.
func (q *queueRows) Get(number uint64) (Queued, error) {
	row, err := readKey(q.rows, queueKey(queueItem, number))
	if err != nil {
		return Queued{}, err
	}
	return decodeQueued(number, row)
}

func decodeQueued(number uint64, row []byte) (Queued, error) {
	d := &decoder{b: row}
	e := Queued{Number: number, Changed: d.uint(), Due: d.time()}
	item, err := DecodeItem(d.b)
	if err != nil {
		return Queued{}, fmt.Errorf("read a queued item: %w", err)
	}
	e.Item = &item
	return e, nil
}

// scan calls f with the rows whose keys are prefix and a number above n, until f returns false.
func (q *queueRows) scan(prefix []byte, n uint64, f func(number uint64, row []byte) bool) error {
	it, err := q.rows.NewIter(&pebble.IterOptions{LowerBound: appendNumber(bytes.Clone(prefix), n+1), UpperBound: after(prefix)})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if !f(binary.BigEndian.Uint64(it.Key()[len(prefix):]), bytes.Clone(it.Value())) {
			break
		}
	}
	return it.Close()
}

// after yields the waiting items whose numbers are above n, oldest first.
func (q *queueRows) after(n uint64) iter.Seq2[Queued, error] {
	return func(yield func(Queued, error) bool) {
		more := true
		err := q.scan([]byte{queueItem}, max(n, q.taken), func(number uint64, row []byte) bool {
			more = yield(decodeQueued(number, row))
			return more
		})
		if err != nil && more {
			yield(Queued{}, err)
		}
	}
}

// QueueSnapshot is a queue at one moment.
type QueueSnapshot struct {
	queueRows
	db *database
}

// Snapshot returns the queue as it is now. The caller closes it.
func (q *Queue) Snapshot() *QueueSnapshot {
	q.db.acquire() // cannot fail while the queue is open
	return &QueueSnapshot{queueRows{q.db.NewSnapshot(), q.taken}, q.db}
}

// Close ends the snapshot.
func (q *QueueSnapshot) Close() error { return firstError(q.rows.Close(), q.db.release()) }

// Since yields the items that were put after the counter stood at n: first the older ones that
// were put again, then the new ones in the order of their arrival.
func (q *QueueSnapshot) Since(n uint64) iter.Seq2[Queued, error] {
	return func(yield func(Queued, error) bool) {
		more := true
		err := q.scan([]byte{queueChanged}, n, func(_ uint64, row []byte) bool {
			if number := binary.BigEndian.Uint64(row); number > q.taken && number <= n {
				more = yield(q.Get(number))
			}
			return more
		})
		switch {
		case !more:
		case err != nil:
			yield(Queued{}, err)
		default:
			q.after(n)(yield)
		}
	}
}

// EachOf calls f with the SOP Instance UIDs of a study's items, oldest first, until f returns false.
func (q *QueueSnapshot) EachOf(study string, f func(uid string) bool) error {
	return q.scan(queueKeyOf(queueMember, study), q.taken, func(_ uint64, uid []byte) bool { return f(string(uid)) })
}

// EachStudyOf calls f with the UID of each study whose first item has a Patient ID, until f returns
// false. It leaves out a study whose first item has been taken.
func (q *QueueSnapshot) EachStudyOf(patientID string, f func(study string) bool) error {
	return q.scan(queueKeyOf(queuePatient, patientID), q.taken, func(_ uint64, study []byte) bool { return f(string(study)) })
}
