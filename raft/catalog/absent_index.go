package catalog

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/studyindex"
)

// The records of the kind WorkRemoteStudy have derived rows beside the counters. Each source has two
// indexes of package studyindex for its uncopied studies. The first has each study with the
// corrections of its patient. A doubted study gets no correction, and the catalog alone cannot tell
// which are doubted. So the second has the corrected studies again, as the source lists them.
//
//	f0 30                       progress: done, the last old record that was indexed
//	f0 31 index(u64)            note: the keys of the records and correction lists that a commit wrote
//	f0 32 record                share: state, instances, the listed patient, any listing time
//	f0 33 patient record        the uncopied studies that the source lists for a patient
//	f0 34 source state          counter: studies, instances
//	f0 35 source shelf(u8) key  a row of an index
//	f0 36 source time(u64) uid  the uncopied studies by their listing time
const (
	absentProgress byte = 0x30 + iota
	absentNote
	absentShare
	absentOfPatient
	absentCounter
	absentShelf
	absentByListing
)

// The two indexes of a source.
const (
	shelfCorrected = iota
	shelfListed
	shelves
)

func keyShelf(source string, shelf int) []byte {
	return append(keyCountOf(absentShelf, source), byte(shelf))
}

func keyAbsentOf(p PatientKey) []byte { return appendPatientTarget(keyCount(absentOfPatient), p) }

func keyAbsentNote(index uint64) []byte {
	return append(keyCount(absentNote), keyCountNote(index)[2:]...)
}

// leaveAbsentNote adds a note to the batch of a commit that may change what a migration shows.
func (s *state) leaveAbsentNote(batch *pebble.Batch, index uint64) error {
	records, corrections := string(WorkRemoteStudy.rows()), string(append(keyOf(tableCorrected), byte(LevelPatient)))
	var keys []string
	for key := range s.writes {
		if strings.HasPrefix(key, records) || strings.HasPrefix(key, corrections) {
			keys = append(keys, key)
		}
	}
	if slices.Sort(keys); len(keys) == 0 {
		return nil
	}
	if able, err := s.reached(EditionCounters); !able || err != nil {
		return err
	}
	return batch.Set(keyAbsentNote(index), appendStrings([]byte{rowVersion}, keys), nil)
}

// addNoted adds the keys of the records that a note concerns.
func (v *view) addNoted(records map[string]bool, note []byte) error {
	d := &decoder{b: note}
	d.version(rowVersion)
	var patients []PatientKey
	for n := d.count(len(note)); n > 0; n-- {
		key := d.bytes(len(note))
		text, rest, _ := cutKeyString(key[min(3, len(key)):])
		if bytes.HasPrefix(key, WorkRemoteStudy.rows()) {
			records[text] = true
		} else {
			issuer, _, _ := cutKeyString(rest)
			patients = append(patients, PatientKey{ID: text, Issuer: issuer})
		}
	}
	for seen := map[PatientKey]bool{}; len(patients) > 0; patients = patients[1:] {
		p := patients[0]
		if seen[p] {
			continue
		}
		prefix := keyAbsentOf(p)
		former, err1 := v.mergedInto(p)
		err2 := v.walk(prefix, after(prefix), func(key, _ []byte) (bool, error) {
			records[string(key[len(prefix):])] = true
			return true, nil
		})
		if err := firstError(err1, err2); err != nil {
			return err
		}
		seen[p], patients = true, append(patients, former...)
	}
	return rowError("migration note", d)
}

// IndexAbsent does only that part of CountChanges and CountOldStudies which concerns migrations. It
// reports whether more work waits. Its error is ErrEdition before EditionCounters.
func IndexAbsent(ctx context.Context, c *Catalog) (more bool, err error) {
	return c.runCount(ctx, CountStep{Rows: settleRows}, func(r *countRun) error {
		if err := r.absentChanges(); r.more || err != nil {
			return err
		}
		return r.oldAbsent()
	})
}

// absentChanges takes the notes. It must take all before the progress of the counters moves on.
func (r *countRun) absentChanges() error {
	records, notes := map[string]bool{}, 0
	err := r.v.walk(keyAbsentNote(r.progress.note+1), keyCount(absentNote+1), func(key, note []byte) (bool, error) {
		if r.more = notes > 0 && studyCost*max(len(records), notes) > r.rowsMax; r.more {
			return false, nil
		}
		notes++
		r.out.delete(key)
		return true, r.v.addNoted(records, note)
	})
	for _, key := range slices.Sorted(maps.Keys(records)) {
		err = firstError(err, r.reindexAbsent(key))
	}
	return err
}

// absentDone is the progress once every old record is indexed.
var absentDone = []byte{rowVersion, 1}

// oldAbsent indexes the records from before the counters began.
func (r *countRun) oldAbsent() error {
	progress, err := r.out.get(keyCount(absentProgress))
	if bytes.Equal(progress, absentDone) || err != nil {
		return err
	}
	last, done := string(progress[min(2, len(progress)):]), 0
	err = r.v.walk(after(keyWork(WorkRemoteStudy, last)), after(WorkRemoteStudy.rows()), func(key, _ []byte) (bool, error) {
		if r.more = done > 0 && studyCost*done > r.rowsMax; r.more {
			return false, nil
		}
		last, _, _ = cutKeyString(key[3:])
		done++
		return true, r.reindexAbsent(last)
	})
	if r.out.set(keyCount(absentProgress), absentDone); r.more {
		r.out.set(keyCount(absentProgress), append([]byte{rowVersion, 0}, last...))
	}
	return err
}

// reindexAbsent replaces the derived rows of a record.
func (r *countRun) reindexAbsent(key string) error {
	now, cards, err1 := r.v.readAbsent(key)
	was, err2 := readRecordShare(r.out.get, key)
	err := firstError(err1, err2)
	source, uid, _ := strings.Cut(key, `\`)
	store := studyindex.Store{Get: r.out.get, Set: r.out.set}
	for shelf, card := range cards {
		err = firstError(err, nameSounds.Replace(store.Under(keyShelf(source, shelf)), uid, card))
	}
	if err != nil || was == now {
		return err
	}
	r.out.set(keyCountOf(absentShare, key), now.encode())
	if was.listed != 0 {
		r.out.delete(keyListing(source, was.listing(uid)))
	}
	if now.listed != 0 {
		r.out.mark(keyListing(source, now.listing(uid)))
	}
	if was.patient.ID != "" {
		r.out.delete(append(keyAbsentOf(was.patient), key...))
	}
	if now.patient.ID != "" {
		r.out.mark(append(keyAbsentOf(now.patient), key...))
	}
	return firstError(r.countAbsent(source, was, -1), r.countAbsent(source, now, 1))
}

func (r *countRun) countAbsent(source string, share recordShare, times int64) error {
	if share.state == "" {
		return nil
	}
	key := append(keyCountOf(absentCounter, source), share.state...)
	row, err1 := r.out.get(key)
	sum, err2 := decodeAmount(row)
	r.out.set(key, sum.plus(share.amount(), times).encode())
	return firstError(err1, err2)
}

// A recordShare is what one record adds to the counters and to the rows by patient. It is zero if
// there is no record.
type recordShare struct {
	state     string
	instances int64
	patient   PatientKey
	listed    int64 // in nanoseconds; 0 unless the study is uncopied
}

func (s recordShare) amount() Amount { return Amount{Studies: 1, Instances: s.instances} }

func (s recordShare) encode() []byte {
	if s.state == "" {
		return nil
	}
	row := appendInt(appendString([]byte{rowVersion}, s.state), s.instances)
	row = appendString(appendString(row, s.patient.ID), s.patient.Issuer)
	if s.listed != 0 {
		row = appendInt(row, s.listed)
	}
	return row
}

func readRecordShare(get getter, key string) (recordShare, error) {
	row, err := get(keyCountOf(absentShare, key))
	if row == nil || err != nil {
		return recordShare{}, err
	}
	d := &decoder{b: row}
	d.version(rowVersion)
	s := recordShare{d.string(len(row)), d.int(), PatientKey{ID: d.string(len(row)), Issuer: d.string(len(row))}, 0}
	if len(d.b) > 0 {
		s.listed = d.int()
	}
	return s, rowError("share of a migration", d)
}

// mergeAbsent is mergeDerived for the counters of this file. It returns nil for other rows.
func mergeAbsent(key, a, b []byte) ([]byte, error) {
	switch _, rest, _ := cutKeyString(key[2:]); {
	case key[1] == absentShelf && len(rest) > 2 && rest[2] == studyindex.KindDictionary:
		return studyindex.AddCounts(a, b)
	case key[1] == absentCounter:
		x, errA := decodeAmount(a)
		y, errB := decodeAmount(b)
		return x.plus(y, 1).encode(), firstError(errA, errB)
	}
	return nil, nil
}
