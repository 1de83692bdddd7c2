package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/raft/studyindex"
)

// A Resumption says where a search starts. Unlike an offset, it costs nothing to reach.
type Resumption struct {
	// Place is that of a match of the same search, at any node. The search starts with the matches
	// that have this place. It is empty for the first page.
	Place string
	// Since and Until bound the time of the last change; see StudyUpdate. If one is set, the matches
	// come in the order of that time once it is indexed. The bounds only narrow the search.
	Since, Until time.Time
	// OnlyCounts, if set, reports that the page is full. Further matches need no valid counts.
	OnlyCounts func() bool
}

// A place is a key of an index, or placeByUpdate, a time in nanoseconds, a space and a UID.
// See also placeByBirth.
const placeByUpdate = "u"

var errPlace = invalid("Resumption.Place", "it belongs to another search")

// SearchFrom is Search at STUDY or PATIENT level, and tells the place of each match. Several matches
// can share a place. Errors: ErrInvalid, and ErrStudiesNotIndexed if only other nodes can go on.
func SearchFrom(ctx context.Context, r *Reader, q *Query, from Resumption, visit func(m *Match, place string) bool) error {
	s, err := newSearch(q)
	if err != nil {
		return err
	}
	return r.read(ctx, func(v *view) error {
		w := &resumed{search: s, Resumption: from, owners: map[PatientKey]string{}}
		s.v, v.stats = v, s.stats
		s.yield = func(m *Match, _ error) bool { return visit(m, w.at) }
		if strings.HasPrefix(w.Place, placeByUpdate) {
			return w.byUpdate()
		}
		if w.Place == "" && !(w.Since.IsZero() && w.Until.IsZero()) {
			if err := w.byUpdate(); !errors.Is(err, ErrStudiesNotIndexed) {
				return err
			}
		}
		if need := w.birthClauses(); need != nil && (w.Place == "" || strings.HasPrefix(w.Place, placeByBirth)) {
			if err := w.byBirth(need); w.Place != "" || !errors.Is(err, ErrStudiesNotIndexed) {
				return err
			}
		}
		return w.byIndex()
	})
}

// RingTime returns the time of the last command that r sees. Only RecoverTime makes it go back.
func RingTime(ctx context.Context, r *Reader) (at time.Time, err error) {
	err = r.read(ctx, func(v *view) error {
		at, err = readTime(v.shared.snapshot)
		return err
	})
	return at, err
}

// A resumed search visits candidates from a place on.
type resumed struct {
	*search
	Resumption
	at     string                // the place of the candidate
	owners map[PatientKey]string // caches the study that stands for a patient
}

// ownersKept bounds resumed.owners.
const ownersKept = 4096

func (w *resumed) byIndex() (err error) {
	p, ofStudies := planWords(w.q)
	if w.q.Level == LevelStudy {
		ofStudies = true
		if p, err = w.v.planStudies(w.q); err != nil {
			return err
		}
	} else if !ofStudies {
		p.ranges = []keyRange{prefixRange(keyOf(tablePatient))}
	}
	ranges, err := p.rangesFrom([]byte(w.Place))
	isFirst := p.first
	p.first = func(study *studyRow, key []byte) bool {
		w.at = string(key)
		return isFirst == nil || isFirst(study, key)
	}
	if p.dates == nil {
		p.admits = (&sieve{search: w.search}).admits
	}
	for more := true; more && err == nil && len(ranges) > 0; ranges = ranges[1:] {
		if ofStudies {
			more, err = w.offerRange(p, ranges[0])
			continue
		}
		more, err = w.v.patientsIn(ranges[0], func(row *patientRow) (bool, error) {
			w.at = string(keyPatient(row.key))
			return w.offerPatient(row)
		})
	}
	return err
}

// offerRange offers the studies in one range of a plan. For a caller with limits, it takes the dated
// ones from the index of studies, in the same order and with the same places.
func (w *resumed) offerRange(p plan, r keyRange) (more bool, err error) {
	offer := func(study *studyRow) (bool, error) { return w.offerStudy(study, p.rank) }
	if p.dates == nil || len(w.within()) == 0 {
		return w.v.eachIndexed(p, r, offer)
	}
	prefix := keyOf(tableByDate)
	if modality, _ := keyStringAt(r.lower, 0); p.modalities != nil {
		prefix = keyText(tableByModality, modality)
	}
	keyOfDay := func(day string) []byte { return appendKeyString(slices.Clone(prefix), day) }
	undated := keyRange{r.lower, after(keyOfDay(""))}
	if bytes.Compare(r.upper, undated.upper) <= 0 {
		return w.v.eachIndexed(p, r, offer)
	}
	q := w.indexQuery()
	if q.IgnoreTime = true; r.holds([]byte(w.Place)) {
		day, _ := keyStringAt([]byte(w.Place), p.at-1)
		q.To = indexDate(day)
	}
	err = w.v.withIndex(q.Need, func(x *studyindex.Index) error {
		more, err = w.eachFound(x, q, func(study *studyRow) (bool, error) {
			key := appendKeyString(keyOfDay(study.date()), study.uid)
			if study.date() == "" || !r.holds(key) || !p.first(study, key) {
				return true, nil
			}
			return offer(study)
		})
		return err
	})
	switch {
	case errors.Is(err, ErrStudiesNotIndexed):
		return w.v.eachIndexed(p, r, offer)
	case more && err == nil && undated.holds(r.lower):
		return w.v.eachIndexed(p, undated, offer)
	}
	return more, err
}

func (r keyRange) holds(key []byte) bool {
	return bytes.Compare(r.lower, key) <= 0 && bytes.Compare(key, r.upper) < 0
}

// rangeOf returns the number of the range that holds a key, or -1.
func (p plan) rangeOf(key []byte) int {
	return slices.IndexFunc(p.ranges, func(r keyRange) bool { return r.holds(key) })
}

// rangesFrom returns the part of the plan that starts with a key.
func (p plan) rangesFrom(key []byte) ([]keyRange, error) {
	i := p.rangeOf(key)
	if len(key) == 0 {
		return p.ranges, nil
	} else if i < 0 {
		return nil, errPlace
	}
	rest := slices.Clone(p.ranges[i:])
	if p.reverse {
		rest[0].upper = append(key, 0)
	} else {
		rest[0].lower = key
	}
	return rest, nil
}

// rank prefers the studies that the plan finds, and among them the oldest.
func (p plan) rank(study *studyRow) (int64, error) {
	if slices.ContainsFunc(study.indexes(), func(key []byte) bool { return p.rangeOf(key) >= 0 }) {
		return 1<<62 - study.first.Unix(), nil
	}
	return 0, nil
}

// offerStudy offers a study, or its patient if no study of that patient has a higher rank. So a
// patient comes once, although no page knows what the others have shown.
func (w *resumed) offerStudy(study *studyRow, rank func(*studyRow) (int64, error)) (more bool, err error) {
	if w.q.Level == LevelStudy {
		return w.offer(&record{v: w.v, study: study})
	}
	owner, known := w.owners[study.patient]
	if study.patient.ID == "" {
		owner = study.uid
	} else if !known {
		var best int64
		_, err = w.v.eachStudyOf(study.patient, func(other *studyRow) (bool, error) {
			n, err := rank(other)
			if owner == "" || n > best {
				owner, best = other.uid, n
			}
			return true, err
		})
		if len(w.owners) == ownersKept {
			clear(w.owners)
		}
		w.owners[study.patient] = owner
	}
	if owner != study.uid || err != nil {
		return true, err
	}
	return w.offerPatientOf(study, map[PatientKey]bool{})
}

// beforePending precedes the time of the provisional studies in the order by update.
var beforePending = time.Date(2262, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *resumed) byUpdate() error {
	start := StudyUpdate{At: w.Since}
	if w.Place != "" {
		digits, uid, _ := strings.Cut(w.Place[len(placeByUpdate):], " ")
		at, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return errPlace
		}
		if start = (StudyUpdate{At: time.Unix(0, at)}); uid != "" { // just before that study
			last := len(uid) - 1
			start.UID = uid[:last] + string([]byte{uid[last] - 1, 0xff})
		}
	}
	cut, err := w.offerUpdates(start)
	if cut && err == nil {
		_, err = w.offerUpdates(StudyUpdate{At: beforePending})
	}
	return err
}

// offerUpdates offers the studies after start. cut is set if it stopped at Until.
func (w *resumed) offerUpdates(start StudyUpdate) (cut bool, _ error) {
	now, err := readTime(w.v.shared.snapshot)
	if err != nil {
		return false, err
	}
	latest := func(study *studyRow) (int64, error) {
		at, err := w.v.updatedAt(study)
		return at.UnixNano(), err
	}
	failed := w.v.eachUpdate(start, func(u StudyUpdate) (more bool) {
		w.at = fmt.Sprintf("%s%d %s", placeByUpdate, u.At.UnixNano(), u.UID)
		if u.Provisional { // the ring will give it a later time than now
			w.at = fmt.Sprintf("%s%d ", placeByUpdate, now.UnixNano()+1)
		} else if cut = !w.Until.IsZero() && u.At.After(w.Until); cut {
			return false
		}
		var study *studyRow
		if study, err = w.v.studyRow(u.UID); study == nil {
			return err == nil
		}
		more, err = w.offerStudy(study, latest)
		return more && err == nil
	})
	return cut, firstError(failed, err)
}
