package catalog

import (
	"encoding/binary"
	"slices"
	"strconv"

	"osteon/dicomsvc/dicom"
)

// completesAt reports whether a value of SettingEdition allows the commands of complete.go.
func completesAt(edition []byte) bool {
	n, err := strconv.Atoi(string(edition))
	return err == nil && n >= completeEdition
}

// beginReview starts the review when c raises the edition of a ring that has stored anything.
func (s *state) beginReview(c PutSetting) error {
	if c.Key != SettingEdition || !completesAt(c.Value) {
		return nil
	}
	if already, err := s.reached(completeEdition); already || err != nil {
		return firstError(err, s.reviewAgain(c))
	}
	changes, err := s.count(metaChanges)
	if changes > 0 {
		s.set(keyMeta(metaReview), []byte{rowVersion})
	}
	return err
}

// reviewAgain starts another walk when c raises the edition to EditionRedescribe, if the ring has ever
// hidden, deleted or corrected anything.
func (s *state) reviewAgain(c PutSetting) error {
	already, err := s.reached(EditionRedescribe)
	if n, _ := strconv.Atoi(string(c.Value)); n < EditionRedescribe || already || err != nil {
		return err
	}
	walk, err1 := s.get(keyMeta(metaReview))
	rejections, err2 := s.count(metaRejections)
	deletions, err3 := s.count(metaDeleted)
	corrections, err4 := s.count(metaCorrections)
	if rejections+deletions+corrections > 0 {
		s.set(keyMeta(metaReview), slices.Concat(walk, []byte{reviewOfShown})[:1]) // an unfinished walk keeps its version
	}
	return firstError(err1, err2, err3, err4)
}

func (c CompleteStudy) applyTo(s *state) (Result, error) {
	known, err := s.versionsOf(c.SOPInstanceUID)
	if err != nil || known.unsealed(c.Version) == nil && known.sealedVersion(c.Version) == nil {
		return Result{}, err
	}
	rejected, err := s.causes(c.StudyInstanceUID, c.SOPInstanceUID)
	if err != nil || rejected.sight() != seenByAll {
		return Result{}, err
	}
	study, err := s.study(c.StudyInstanceUID)
	if study == nil || err != nil {
		return Result{}, err
	}
	series, err := s.seriesOf(seriesName{c.StudyInstanceUID, c.SeriesInstanceUID})
	if series == nil || err != nil {
		return Result{}, err
	}
	return Result{}, s.complete(study, series, &c)
}

func (c StudyReviewed) applyTo(s *state) (Result, error) {
	if c.Study == "" {
		s.delete(keyMeta(metaReview))
		return Result{}, nil
	}
	last, err := s.get(keyMeta(metaReview))
	if err != nil {
		return Result{}, err
	}
	if len(last) > 0 && string(last[1:]) < c.Study {
		s.set(keyMeta(metaReview), append([]byte{last[0]}, c.Study...))
	}
	study, err := s.study(c.Study)
	s.delete(keyText(tableUnreviewed, c.Study))
	if study == nil || err != nil {
		return Result{}, err
	}
	if c.Retry {
		s.mark(keyText(tableUnreviewed, c.Study))
	}
	return Result{}, s.tidy(study)
}

// completeFrom gives a study and a series the attributes of a new instance that they lack.
// An annotation gives none.
func (s *state) completeFrom(study *studyRow, series *seriesRow, it *AddItem) error {
	if it.IsAnnotation() {
		if obeyed, err := s.reached(EditionAnnotations); obeyed || err != nil {
			return err
		}
	}
	return s.complete(study, series, &CompleteStudy{
		PatientKey: it.PatientKey, names: it.names,
		PatientAttributes: it.PatientAttributes, StudyAttributes: it.StudyAttributes, SeriesAttributes: it.SeriesAttributes,
	})
}

func (s *state) complete(study *studyRow, series *seriesRow, c *CompleteStudy) error {
	corrected, err := s.corrected()
	if err != nil {
		return err
	}
	add, err := s.rulings().completion(study, series, c, corrected)
	if err != nil {
		return s.fault(err)
	}
	if add == (completion{}) {
		return nil
	}
	if able, err := s.reached(completeEdition); !able || err != nil {
		return err
	}
	if add.study != nil {
		add.study.set, _ = withPlainDate(add.study.set)
		if err := s.receive(study, add.study); err != nil {
			return err
		}
	}
	if add.series != nil {
		name := seriesName{series.study, series.uid}
		s.set(append(keyOf(tableOriginal), appendSeriesTarget(nil, name)...), add.series.encode())
		if err := s.describeSeries(name); err != nil { // it drops the row again unless the series is corrected
			return err
		}
	}
	return s.indexQuality()
}

// receive replaces what the objects of a study say. Corrections stay in force, and the indexes follow.
// The caller calls indexQuality afterwards.
func (s *state) receive(study *studyRow, was *original) error {
	_, kept, err := s.rulings().received(study, true)
	if err != nil {
		return s.fault(err)
	}
	quality, err := s.withQuality([]*studyRow{study})
	if err == nil && quality[study.uid] {
		err = s.leaveQuality(study)
	}
	if err := firstError(err, s.leave(study)); err != nil {
		return err
	}
	if kept {
		s.set(append(keyOf(tableOriginal), appendStudyTarget(nil, study.uid)...), was.encode())
	}
	study.patient, study.patientSet, study.studySet, study.names = was.patient, was.patientSet, was.set, was.names
	return firstError(s.identify(study), s.join(study))
}

// tidy rewrites a Study Date such as 1997-03-09, which the index by date cannot hold.
func (s *state) tidy(study *studyRow) error {
	was, _, err := s.rulings().received(study, true)
	if err != nil {
		return s.fault(err)
	}
	var changed bool
	if was.set, changed = withPlainDate(was.set); !changed {
		return nil
	}
	return firstError(s.receive(study, was), s.indexQuality())
}

// tidyNew is tidy for the attributes of a study that has no row yet.
func (s *state) tidyNew(set []byte) ([]byte, error) {
	plain, changed := withPlainDate(set)
	if !changed {
		return set, nil
	}
	if able, err := s.reached(completeEdition); !able || err != nil {
		return set, err
	}
	return plain, nil
}

// withPlainDate returns the attributes of a study with a separated Study Date as eight digits.
func withPlainDate(set []byte) (_ []byte, changed bool) {
	date, ok := separatedDate(textOf(set, dicom.StudyDate))
	if !ok {
		return set, false
	}
	element := binary.LittleEndian.AppendUint16(nil, uint16(dicom.StudyDate>>16))
	element = binary.LittleEndian.AppendUint16(element, uint16(dicom.StudyDate&0xFFFF))
	element = append(append(element, 'D', 'A', 8, 0), date...)
	return overlaid(set, element), true
}

// separatedDate returns the digits of a date written as 1997-03-09 or 1997/03/09.
func separatedDate(s string) (digits string, ok bool) {
	if len(s) != 10 || s[4] != s[7] || s[4] != '-' && s[4] != '/' {
		return "", false
	}
	digits = indexDate(s[:4] + s[5:7] + s[8:])
	return digits, digits != ""
}
