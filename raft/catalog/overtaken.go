package catalog

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
)

// This file says why an undo or a restore would change nothing. Apply accepts such a command, because
// a repeated command must be harmless. A person gets a refusal instead.

// Overtaken returns the later change because of which undoing a correction would change nothing: a
// correction in force, or a deletion. It takes the corrections in undone as undone already.
func Overtaken(ctx context.Context, r *Reader, made *CorrectionRecord, undone map[[16]byte]bool) (by *CorrectionRecord, isDeleted bool, err error) {
	err = r.read(ctx, func(v *view) (err error) {
		if isDeleted, err = v.isSubjectDeleted(r, made); isDeleted || err != nil || made.target() == nil || made.item != nil {
			return err // an undone answer opens its question again
		}
		list, err := v.rulings().of(made.target())
		by = overtaker(made, slices.DeleteFunc(list, func(c *CorrectionRecord) bool { return c.Number <= made.Number || undone[c.ID] }))
		return err
	})
	return by, isDeleted, err
}

// overtaker returns the newest of the later corrections that leave nothing of made, or nil.
func overtaker(made *CorrectionRecord, later []*CorrectionRecord) (by *CorrectionRecord) {
	if made.Kind == MergePatient || made.Kind == MoveSeries {
		return nil
	}
	left := map[dicom.Tag]bool{}
	eachAttribute(made.values(), func(a attribute) bool {
		left[a.tag] = true
		return true
	})
	delete(left, dicom.SpecificCharacterSet)
	for _, c := range slices.Backward(later) {
		switch {
		case c.Kind == MergePatient, c.Kind == MoveSeries && c.Series == "", c.Kind == MoveStudy && made.Kind == MoveStudy:
			return c
		case c.Kind == made.Kind:
			eachAttribute(c.values(), func(a attribute) bool {
				if left[a.tag] && a.tag != dicom.EditsTag { // edits of single objects add up
					if delete(left, a.tag); by == nil {
						by = c
					}
				}
				return true
			})
		}
	}
	if len(left) > 0 {
		return nil
	}
	return by
}

func (r *CorrectionRecord) values() []byte { return slices.Concat(r.PatientAttributes, r.Attributes) }

// OnlyRepeats reports whether searches and files have the values of a correction without it too. undone is
// nil unless several corrections are undone one by one. It reads headers only if searches would stay the same.
func OnlyRepeats(ctx context.Context, r *Reader, made *CorrectionRecord, undone map[[16]byte]bool, read HeaderReader) (repeats bool, err error) {
	if _, edits := findAttribute(made.Attributes, dicom.EditsTag); edits || made.Ahead || made.item != nil || made.Kind == MergePatient || made.Kind >= MoveSeries {
		return false, nil
	}
	var left []byte
	var objects []contributor
	err = r.read(ctx, func(v *view) error {
		list, err := v.rulings().of(made.target())
		if left, repeats = ownValues(made, list, undone); repeats && len(left) > 0 && err == nil {
			objects, repeats, err = v.receivedWith(made, left)
		}
		return err
	})
	for i := 0; i < len(objects) && repeats && err == nil; i++ {
		var c CompleteStudy
		c, err = read(objects[i].Located)
		repeats = hasValues(c.PatientAttributes, c.StudyAttributes, c.SeriesAttributes, left)
	}
	return repeats && err == nil, err
}

// ownValues returns the values that only made sets, among the corrections in force of its target. ok is false if
// an earlier value would come back. It is also false if the earlier correction can only be undone after made.
func ownValues(made *CorrectionRecord, list []*CorrectionRecord, undone map[[16]byte]bool) (left []byte, ok bool) {
	_, left = splitBy(made.values(), nil)
	for i, c := range slices.Backward(list) {
		if c.Kind != made.Kind || c.ID == made.ID || undone[c.ID] {
			continue
		}
		shared, rest := splitBy(left, c.values())
		earlier, _ := splitBy(c.values(), left)
		if c.Kind == MoveStudy || c.Number < made.Number && len(shared) > 0 && (undone != nil || !haveSameValues(shared, earlier) || overtaker(c, list[i+1:]) != nil) {
			return nil, false
		}
		left = rest
	}
	return left, true
}

// hasValues reports whether the attributes of the three levels have some values, blank ones included.
func hasValues(patient, study, series, values []byte) bool {
	var own []byte
	for _, set := range [][]byte{patient, study, series} {
		shared, _ := splitBy(set, values)
		own = append(own, shared...)
	}
	return haveSameValues(own, values)
}

// receivedWith reports whether the subject of a correction was received with some values. It then returns the
// objects whose files the correction changes.
func (v *view) receivedWith(made *CorrectionRecord, values []byte) (objects []contributor, has bool, err error) {
	studies := []string{cmp.Or(made.stored, made.Study)}
	if made.Kind == CorrectPatient {
		studies = nil
		_, err = v.eachStudyOf(made.Patient, func(study *studyRow) (bool, error) {
			studies = append(studies, study.uid)
			return true, nil
		})
	}
	for _, uid := range studies {
		was, err1 := v.rulings().original(appendStudyTarget(nil, uid))
		series, err2 := v.rulings().original(appendSeriesTarget(nil, seriesName{uid, made.Series}))
		was, series = cmp.Or(was, &original{}), cmp.Or(series, &original{})
		if err := firstError(err1, err2); err != nil || !hasValues(was.patientSet, was.set, series.set, values) {
			return nil, false, err
		}
		d, err1 := v.description(uid)
		before, err2 := v.rulings().doubtAfter(uid, noMove)
		isDoubted, err3 := v.rulings().doubted(uid)
		if err := firstError(err1, err2, err3); d == nil || err != nil ||
			made.Kind == CorrectPatient && (was.patient != made.Patient || d.isMoved) ||
			made.Kind == MoveStudy && (was.patient != made.To || before.Kind != 0 || isDoubted || !haveSameValues(was.patientSet, values)) {
			return nil, false, err
		}
		objects = append(objects, slices.DeleteFunc(d.contributors, func(s contributor) bool {
			return made.Series == "" && s.isAway || made.Series != "" && made.Series != s.Instance.SeriesInstanceUID
		})...)
	}
	return objects, len(objects) > 0, err
}

// isSubjectDeleted reports whether the study, the series or a version of a correction was deleted. An
// object that is merely absent may still come, as during a restore.
func (v *view) isSubjectDeleted(r *Reader, c *CorrectionRecord) (bool, error) {
	switch {
	case c.Image: // the undo lets the original in again
		return false, nil
	case c.Kind >= ServeVersion:
		for _, version := range []VersionID{c.Version, c.before} {
			deleted, err := v.get(keyDeleted(version))
			if err != nil {
				return false, err
			}
			if _, absent := v.find(version); deleted != nil && absent != nil {
				return true, nil
			}
		}
		return false, nil
	case c.Series != "":
		return v.isDeleted(r, c.stored, c.Series)
	}
	return v.isDeleted(r, c.Study, "")
}

// isDeleted reports whether a study, or one of its series, is gone and has a tombstone.
func (v *view) isDeleted(r *Reader, study, series string) (bool, error) {
	key := keyStudy(study)
	if series != "" {
		key = keySeries(study, series)
	}
	row, err1 := v.get(key)
	ofStudy, err2 := v.get(keyHash(tableTombstone, TombstoneOf(r, study)))
	ofSeries, err3 := v.get(keyHash(tableTombstone, TombstoneOf(r, series)))
	return row == nil && (ofStudy != nil || ofSeries != nil), firstError(err1, err2, err3)
}

// WhyNothingToRestore returns the reason for which a person's Restore would end no rejection, or "".
func WhyNothingToRestore(ctx context.Context, c *Catalog, what Removal) (why string, _ error) {
	s, done, err := c.rehearsal()
	if err != nil {
		return "", err
	}
	defer done()
	s.by.Kind = PrincipalPerson
	if result, err := s.restoreRejected(Restore{Removal: what}); err != nil || result.Code != CodeOK {
		return "", err // Apply has its own refusal
	}
	for key, now := range s.writes {
		if table(key[1]) != tableRejection {
			continue
		}
		if was, err := s.find([]byte(key)); err != nil || !bytes.Equal(was, now) {
			return "", err
		}
	}
	study, err1 := s.study(what.Study)
	isDeleted, err2 := s.entombed(append([]string{what.Study, what.Series}, what.Instances...))
	move, err3 := s.rulings().seriesMove(seriesName{what.Study, what.Series})
	switch err := firstError(err1, err2, err3); {
	case err != nil:
		return "", err
	case isDeleted:
		return "it was deleted for good; have it sent again, and accept it with osteon study readmit", nil
	case study == nil:
		return "", fmt.Errorf("%w: there is no such study", ErrNotFound)
	case move != nil:
		return fmt.Sprintf("correction %d has moved it into another study; restore it there, or undo that with osteon qc undo", move.Number), nil
	}
	return "nothing of it is rejected; somebody may have restored it already", nil
}
