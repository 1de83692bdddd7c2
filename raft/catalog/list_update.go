package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// These derived rows order the studies by their last change. Package studyindex draws the others.
//
//	f0 20 study             the time of its row in 21
//	f0 21 time(u64) study
//	f0 22 time(u64) study   the same, of the studies that show nothing
const (
	listUpdate   byte = 0x20
	listByUpdate byte = 0x21
	listEmptied  byte = 0x22
)

// ErrStudiesNotIndexed says that this node has not indexed all studies yet.
var ErrStudiesNotIndexed = errors.New("the index of studies is not built yet")

// unindexedMax is the most studies that a reader reads one by one because the index lags.
const unindexedMax = 20_000

// A StudyUpdate is the last change of a study.
type StudyUpdate struct {
	// At is the last arrival, correction, rejection or deletion, or the last correction of the patient.
	At  time.Time
	UID string
	// Provisional is set if the reader's pending items change the study. The ring has not timed them.
	Provisional bool
}

func (u StudyUpdate) compare(other StudyUpdate) int {
	return cmp.Or(u.At.Compare(other.At), cmp.Compare(u.UID, other.UID))
}

func (u StudyUpdate) key() []byte {
	nanoseconds := max(0, u.At.Sub(time.Unix(0, 0))) // Sub saturates
	return append(binary.BigEndian.AppendUint64(keyCount(listByUpdate), uint64(nanoseconds)), u.UID...)
}

// eachUpdate yields the studies that follow start in the order of At and UID. That includes studies
// with nothing to show, whose At may lag. Provisional studies come last, with an At in the year 2262.
// Errors: ErrStudiesNotIndexed.
func (v *view) eachUpdate(start StudyUpdate, yield func(StudyUpdate) bool) error {
	changed, ready, err := v.uncounted(unindexedMax)
	if !ready {
		return firstError(err, ErrStudiesNotIndexed)
	}
	var fresh []StudyUpdate
	for uid := range changed {
		_, pending := v.over.studies[uid]
		pending = pending || v.isDraft && v.drafted(keyStudy(uid))
		study, err := v.studyRow(uid)
		u := StudyUpdate{time.Unix(0, math.MaxInt64).UTC(), uid, pending}
		if study != nil && !pending && err == nil {
			u.At, err = v.updatedAt(study)
		}
		if err != nil {
			return err
		}
		if study != nil && u.compare(start) > 0 {
			fresh = append(fresh, u)
		}
	}
	slices.SortFunc(fresh, StudyUpdate.compare)
	more := true
	err = v.walk(append(start.key(), 0), keyCount(listByUpdate+1), func(key, _ []byte) (bool, error) {
		if len(key) < 10 {
			return false, fmt.Errorf("%w key of an index", ErrMalformed)
		}
		u := StudyUpdate{At: time.Unix(0, int64(binary.BigEndian.Uint64(key[2:]))).UTC(), UID: string(key[10:])}
		for ; more && len(fresh) > 0 && fresh[0].compare(u) < 0; fresh = fresh[1:] {
			more = yield(fresh[0])
		}
		_, stale := changed[u.UID]
		more = more && (stale || yield(u))
		return more, nil
	})
	for ; more && err == nil && len(fresh) > 0; fresh = fresh[1:] {
		more = yield(fresh[0])
	}
	return err
}

// indexedAt returns the time under which a study is indexed, or the start of 1970. A time ahead of
// the ring's came from a wrong clock, and does not count.
func (v *view) indexedAt(uid string) (time.Time, error) {
	row, err := v.get(keyCountOf(listUpdate, uid))
	if len(row) != 8 || err != nil {
		return time.Unix(0, 0), err
	}
	at := time.Unix(0, int64(binary.BigEndian.Uint64(row)))
	if now, err := readTime(v.shared.snapshot); at.After(now) || err != nil {
		return time.Unix(0, 0), err
	}
	return at, nil
}

// updatedAt returns StudyUpdate.At. The index remembers a change after the feed has forgotten it.
func (v *view) updatedAt(study *studyRow) (time.Time, error) {
	indexed, err1 := v.indexedAt(study.uid)
	changed, err2 := v.lastInFeed(study.uid, visibleChanges...)
	if err := firstError(err1, err2); err != nil {
		return time.Time{}, err
	}
	at := slices.MaxFunc([]time.Time{study.last, changed, indexed}, time.Time.Compare)
	if corrected, err := v.corrected(); !corrected || err != nil || study.patient.ID == "" {
		return at, err
	}
	keys, err := v.mergedKeys(study.patient)
	for _, key := range keys {
		corrections, err := v.rulings().of(appendPatientTarget(nil, key))
		if err != nil {
			return at, err
		}
		for _, c := range corrections {
			if c.At.After(at) {
				at = c.At
			}
		}
	}
	return at, err
}

// retime replaces the rows of a study, which is nil if it is gone.
func (r *countRun) retime(uid string, study *studyRow) error {
	var now []byte
	if study != nil {
		at, err := r.v.updatedAt(study)
		if err != nil {
			return err
		}
		now = StudyUpdate{At: at}.key()[2:]
	}
	was, err := r.out.get(keyCountOf(listUpdate, uid))
	if err != nil {
		return err
	}
	if study != nil && study.instances == 0 {
		r.out.mark(slices.Concat(keyCount(listEmptied), now, []byte(uid)))
	}
	if bytes.Equal(was, now) {
		return nil
	}
	if r.out.set(keyCountOf(listUpdate, uid), now); was != nil {
		r.out.delete(slices.Concat(keyCount(listByUpdate), was, []byte(uid)))
		r.out.delete(slices.Concat(keyCount(listEmptied), was, []byte(uid)))
	}
	if now != nil {
		r.out.mark(slices.Concat(keyCount(listByUpdate), now, []byte(uid)))
	}
	return nil
}
