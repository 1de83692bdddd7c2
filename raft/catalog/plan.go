package catalog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

// plan is how a search finds candidate studies: one index, ranges of it, and where in the index's
// keys the study's UID stands. The order of a search is that of its plan, so it is chosen by the
// keys alone.
type plan struct {
	ranges  []keyRange
	reverse bool
	at      int                                  // number of the key's string that is the Study Instance UID
	first   func(row *studyRow, key []byte) bool // false when the study came or comes under another key; nil: always true

	dates      *dateSpan // set for a plan by date
	modalities []string  // that such a plan takes in turn
	isByNumber bool      // the ranges are those of accession numbers
	// admits, if set, is asked before a study's row is read.
	admits func(uid string) (admitted, more bool, err error)
}

type keyRange struct{ lower, upper []byte }

func prefixRange(prefix []byte) keyRange { return keyRange{prefix, after(prefix)} }

// valueRanges returns the ranges of index t for the values of a key, nil when the index is no help.
// Several values are only taken whole, so that no study comes twice.
func valueRanges(t table, values []string) []keyRange {
	var ranges []keyRange
	for _, value := range values {
		prefix, whole := literalPrefix(value)
		if prefix == "" || !whole && len(values) > 1 {
			return nil
		}
		clipped := clip(prefix, maxIndexBytes)
		if whole && len(clipped) == len(prefix) {
			ranges = append(ranges, prefixRange(appendKeyString(keyOf(t), prefix)))
			continue
		}
		if len(values) > 1 {
			return nil
		}
		ranges = append(ranges, prefixRange(appendKeyPrefix(keyOf(t), clipped)))
	}
	return ranges
}

// planStudies chooses the index for a search of studies that names no study, series or instance.
func (v *view) planStudies(q *Query) (plan, error) {
	if ranges := valueRanges(tableByAccession, q.unique(dicom.AccessionNumber)); ranges != nil {
		return plan{ranges: ranges, at: 1, isByNumber: true}, nil
	}
	if ranges := valueRanges(tableByPatientID, q.unique(dicom.PatientID)); ranges != nil {
		return plan{ranges: ranges, at: 1}, nil
	}
	if p, ok := planTerms(q); ok {
		return p, nil
	}
	low, high, dated := dateBounds(q)
	name, exact := namePrefix(q)
	if len(name) >= 3 || name != "" && (exact || !dated) {
		return planName(name, exact), nil
	}
	dates := dateSpan{low: low, high: high}
	if low != "" {
		review, _, err := v.review()
		if err != nil {
			return plan{}, err
		}
		dates.undated = !review.Begun || review.Walking
	}
	modalities, err := v.modalitiesOf(q)
	if err != nil || modalities != nil {
		return planModality(modalities, dates), err
	}
	return plan{ranges: dates.ranges(keyOf(tableByDate)), reverse: true, at: 1, dates: &dates}, nil
}

// dateSpan is the part of an index by date that a search reads.
type dateSpan struct {
	low, high string
	// undated adds the studies that are indexed without a date. Until the review has passed them,
	// studies with a date such as 1997-03-09 are among these.
	undated bool
}

func (d dateSpan) ranges(prefix []byte) []keyRange {
	ranges := []keyRange{dateRange(prefix, d.low, d.high)}
	if d.undated {
		ranges = append(ranges, prefixRange(appendKeyString(slices.Clone(prefix), "")))
	}
	return ranges
}

// namePrefix returns what the folded name begins with under the query, and whether that is all.
func namePrefix(q *Query) (prefix string, whole bool) {
	values := q.unique(dicom.PatientName)
	if len(values) != 1 || strings.Contains(values[0], "=") || q.Extended.Names != 0 {
		return "", false
	}
	raw, whole := literalPrefix(values[0])
	if prefix = plainLetters(dicom.FoldName(raw)); whole {
		prefix = foldName(raw)
	} else {
		prefix = strings.TrimRight(prefix, "^ ") // SMITH^* matches SMITH
	}
	if clipped := clip(prefix, maxIndexBytes); len(clipped) < len(prefix) {
		return clipped, false
	}
	return prefix, whole
}

func planName(name string, exact bool) plan {
	start := appendKeyPrefix(keyOf(tableByName), name)
	if exact {
		start = appendKeyString(keyOf(tableByName), name)
	}
	within := prefixRange(start)
	return plan{ranges: []keyRange{within}, at: 1, first: func(row *studyRow, key []byte) bool {
		names := slices.Clone(row.names)
		for i := range names {
			names[i] = plainLetters(names[i])
		}
		slices.Sort(names)
		for _, n := range names {
			if exact && n == name || !exact && strings.HasPrefix(n, name) {
				have, ok := keyStringAt(key, 0)
				return ok && have == n
			}
		}
		return true
	}}
}

// dateBounds returns the range of Study Date, and whether it is bounded at all.
func dateBounds(q *Query) (low, high string, bounded bool) {
	values := q.unique(dicom.StudyDate)
	if len(values) != 1 || hasWildcard(values[0]) {
		return "", "", false
	}
	low, high = splitRange(dicom.DA, values[0])
	low, high = plainTime(dicom.DA, low), plainTime(dicom.DA, high)
	if q.Extended.Zone != "" {
		low, high = nextDay(low, -1), nextDay(high, 1)
	}
	return low, high, low != "" || high != ""
}

// nextDay returns a date some days later, "" when it is none: in another zone it may be yesterday or tomorrow.
func nextDay(date string, days int) string {
	t, err := time.Parse("20060102", date)
	if err != nil {
		return ""
	}
	return t.AddDate(0, 0, days).Format("20060102")
}

// dateRange returns the range of dates behind a prefix, both bounds included.
func dateRange(prefix []byte, low, high string) keyRange {
	r := prefixRange(prefix)
	if low != "" {
		r.lower = appendKeyPrefix(slices.Clone(prefix), low)
	}
	if high != "" {
		r.upper = after(appendKeyPrefix(slices.Clone(prefix), high))
	}
	return r
}

// modalitiesOf returns the modalities that a query asks for, each followed by its other spellings in
// the index, such as ct after CT. It returns nil when the index by modality is no help.
func (v *view) modalitiesOf(q *Query) (spellings []string, err error) {
	values := q.unique(dicom.ModalitiesInStudy)
	if len(values) == 0 {
		values = q.unique(dicom.Modality)
	}
	if slices.ContainsFunc(values, func(s string) bool { return hasWildcard(s) || len(s) > maxIndexBytes }) {
		return nil, nil
	}
	var stored []string
	if len(values) > 0 {
		if stored, err = v.indexedModalities(); err != nil {
			return nil, err
		}
	}
	for _, value := range values {
		if _, found := slices.BinarySearch(values, strings.ToUpper(value)); found && strings.ToUpper(value) != value {
			continue // it comes as a spelling of that one
		}
		spellings = append(spellings, value)
		for _, other := range stored {
			if other != value && strings.ToUpper(other) == value {
				spellings = append(spellings, other)
			}
		}
	}
	return spellings, nil
}

// indexedModalities returns the modalities in the index. It reads one key of each.
func (v *view) indexedModalities() (list []string, err error) {
	examined := v.stats.Examined
	defer func() { v.stats.Examined = examined }() // these keys are no candidates
	for lower := keyOf(tableByModality); ; {
		c, err := v.scan(lower, after(keyOf(tableByModality)), false)
		if err != nil {
			return nil, err
		}
		found := c.next()
		c.close()
		if !found {
			return list, c.err
		}
		modality, ok := keyStringAt(c.key, 0)
		if !ok {
			return nil, fmt.Errorf("%w key of an index", ErrMalformed)
		}
		list, lower = append(list, modality), after(keyText(tableByModality, modality))
	}
}

// planModality uses the index by modality and date.
func planModality(values []string, dates dateSpan) plan {
	p := plan{reverse: true, at: 2, dates: &dates, modalities: values}
	for _, value := range values {
		p.ranges = append(p.ranges, dates.ranges(keyText(tableByModality, value))...)
	}
	p.first = func(row *studyRow, key []byte) bool {
		have, _ := keyStringAt(key, 0)
		for _, value := range values {
			if slices.Contains(row.modalities.names(), value) {
				return have == value
			}
		}
		return true
	}
	return p
}

// eachStudy calls f with the rows of candidate studies: those the query names in the order of UIDs,
// else in the order of the plan.
func (s *search) eachStudy(f studyFunc) error {
	v, q := s.v, s.q
	if uids := q.unique(dicom.StudyInstanceUID); len(uids) > 0 {
		for _, uid := range uids {
			row, err := v.studyRow(uid)
			if err != nil {
				return err
			}
			if row == nil {
				continue
			}
			if more, err := f(row); !more || err != nil {
				return err
			}
		}
		return nil
	}
	p, err := v.planStudies(q)
	if err != nil {
		return err
	}
	wantsMore := true
	err = s.eachPlanned(p, func(study *studyRow) (_ bool, err error) {
		wantsMore, err = f(study)
		return wantsMore, err
	})
	if !p.isByNumber || !wantsMore || err != nil {
		return err
	}
	return s.eachByOtherNumber(p, f)
}

func (v *view) eachIndexed(p plan, r keyRange, f func(*studyRow) (bool, error)) (more bool, err error) {
	c, err := v.scan(r.lower, r.upper, p.reverse)
	if err != nil {
		return false, err
	}
	defer c.close()
	for c.next() {
		uid, ok := keyStringAt(c.key, p.at)
		if !ok {
			return false, fmt.Errorf("%w key of an index", ErrMalformed)
		}
		if p.admits != nil {
			if admitted, more, err := p.admits(uid); !more {
				return false, err
			} else if !admitted {
				continue
			}
		}
		row, err := v.studyRow(uid)
		if err != nil {
			return false, err
		}
		if row == nil || p.first != nil && !p.first(row, c.key) {
			continue
		}
		if more, err := f(row); !more || err != nil {
			return false, err
		}
	}
	return true, c.err
}

// studiesOfSeries returns the studies that have a series of that UID, one unless UIDs clash.
func (v *view) studiesOfSeries(series string) ([]string, error) {
	c, err := v.scanPrefix(appendKeyString(keyOf(tableBySeries), series))
	if err != nil {
		return nil, err
	}
	defer c.close()
	var studies []string
	for c.next() {
		if study, ok := keyStringAt(c.key, 1); ok {
			studies = append(studies, study)
		}
	}
	return studies, c.err
}

// planPatients returns ranges of the patients' table, or ranges of an index of studies by name and
// the plan that reads them.
func planPatients(q *Query) (ranges []keyRange, byName *plan) {
	ids := q.unique(dicom.PatientID)
	ranges = valueRanges(tablePatient, ids)
	if p, ok := planTerms(q); ranges == nil && ok {
		return p.ranges, &p
	}
	if name, exact := namePrefix(q); ranges == nil && name != "" {
		p := planName(name, exact)
		return p.ranges, &p
	}
	if ranges == nil || slices.ContainsFunc(ids, func(s string) bool { return len(s) > maxIndexBytes }) {
		ranges = []keyRange{prefixRange(keyOf(tablePatient))}
	}
	return ranges, nil
}

func (v *view) patientsIn(r keyRange, f func(*patientRow) (bool, error)) (more bool, err error) {
	c, err := v.scan(r.lower, r.upper, false)
	if err != nil {
		return false, err
	}
	defer c.close()
	for c.next() {
		id, ok1 := keyStringAt(c.key, 0)
		issuer, ok2 := keyStringAt(c.key, 1)
		if !ok1 || !ok2 {
			return false, fmt.Errorf("%w key of a patient", ErrMalformed)
		}
		row, err := decodePatientRow(PatientKey{Issuer: issuer, ID: id}, c.value)
		if err == nil {
			err = v.withQualityPatient(row)
		}
		if err != nil {
			return false, err
		}
		if more, err := f(row); !more || err != nil {
			return false, err
		}
	}
	return true, c.err
}
