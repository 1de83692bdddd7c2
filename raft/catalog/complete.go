package catalog

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
)

// The first object of a study or series decides its attributes. From edition 5 on, later objects
// supply the attributes that are missing or empty. They never replace a value. Add does this for
// new instances. For older studies a review reads the headers and proposes CompleteStudy.

const (
	completeEdition = 5
	// completeVersion is the layout of the two commands of this file.
	completeVersion = 1

	numberCompleteStudy commandNumber = 54
	numberStudyReviewed commandNumber = 55

	// tableUnreviewed lists the studies whose headers the review could not read.
	tableUnreviewed table = 0x18
	// metaReview exists while the review walks the studies. It holds a version and the last reviewed UID.
	metaReview = "review"
	// reviewOfShown is the version of a walk that looks only for the values of objects that are not shown.
	reviewOfShown = 2
)

// CompleteStudy offers the header of a stored version to its study and series, as Add does for a
// new one. It changes nothing when the version is gone or rejected.
type CompleteStudy struct {
	Version                                              VersionID
	SOPInstanceUID, StudyInstanceUID, SeriesInstanceUID  string
	PatientKey                                           PatientKey
	PatientAttributes, StudyAttributes, SeriesAttributes []byte

	names []string // folded component groups of the patient's name
}

// StudyReviewed moves the review past a study. An empty Study ends the walk. Retry keeps the study
// for another attempt.
type StudyReviewed struct {
	Study string
	Retry bool
}

func (CompleteStudy) number() commandNumber { return numberCompleteStudy }
func (StudyReviewed) number() commandNumber { return numberStudyReviewed }
func (CompleteStudy) edition() int          { return completeEdition }
func (StudyReviewed) edition() int          { return completeEdition }

func (c CompleteStudy) check() error {
	return firstError(checkUID("SOPInstanceUID", c.SOPInstanceUID), checkUID("StudyInstanceUID", c.StudyInstanceUID),
		checkUID("SeriesInstanceUID", c.SeriesInstanceUID))
}

func (c StudyReviewed) check() error {
	if c.Study == "" && !c.Retry {
		return nil
	}
	return checkUID("StudyReviewed.Study", c.Study)
}

// normalised returns the command within the limits of a row, and with folded names.
func (c CompleteStudy) normalised(names folder) CompleteStudy {
	for _, set := range []*[]byte{&c.PatientAttributes, &c.StudyAttributes, &c.SeriesAttributes} {
		*set = trimAttributes(*set, maxAttributesBytes)
	}
	c.PatientKey = PatientKey{Issuer: clipKey(c.PatientKey.Issuer), ID: clipKey(c.PatientKey.ID)}
	c.names = names.names(c.PatientAttributes)
	return c
}

// append writes: layout u8 | version [32] | three UIDs | patient | three attribute sets | names
func (c CompleteStudy) append(b []byte, w *blobWriter) []byte {
	c = c.normalised(w.names)
	b = append(append(b, completeVersion), c.Version[:]...)
	b = appendString(appendString(appendString(b, c.SOPInstanceUID), c.StudyInstanceUID), c.SeriesInstanceUID)
	b = appendPatientKey(b, c.PatientKey)
	b = appendBytes(appendBytes(appendBytes(b, c.PatientAttributes), c.StudyAttributes), c.SeriesAttributes)
	b = appendUint(b, uint64(len(c.names)))
	for _, name := range c.names {
		b = appendString(b, name)
	}
	return b
}

// append writes: layout u8 | study | retry u8
func (c StudyReviewed) append(b []byte, _ *blobWriter) []byte {
	b = appendString(append(b, completeVersion), c.Study)
	if c.Retry {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeCompleteCommand(n commandNumber, d *decoder) (Command, error) {
	if v := d.byte(); v != completeVersion && !d.bad {
		return nil, fmt.Errorf("%w: command %d, version %d", ErrUnknownCommand, n, v)
	}
	if n == numberStudyReviewed {
		return StudyReviewed{Study: d.string(maxUIDBytes), Retry: d.byte() != 0}, nil
	}
	var c CompleteStudy
	d.fixed(c.Version[:])
	c.SOPInstanceUID, c.StudyInstanceUID, c.SeriesInstanceUID = d.string(maxUIDBytes), d.string(maxUIDBytes), d.string(maxUIDBytes)
	c.PatientKey = d.patientKey()
	c.PatientAttributes, c.StudyAttributes, c.SeriesAttributes = d.bytes(maxAttributesBytes), d.bytes(maxAttributesBytes), d.bytes(maxAttributesBytes)
	for n := d.count(maxNames); n > 0; n-- {
		c.names = append(c.names, d.string(maxIndexBytes))
	}
	return c, nil
}

// blank reports whether an attribute is absent or has no value. A name of delimiters alone has none.
func blank(a attribute) bool {
	padding := " \x00\\"
	switch a.vr {
	case dicom.PN:
		padding += "^="
	case dicom.US, dicom.SS, dicom.UL, dicom.SL, dicom.UV, dicom.SV, dicom.FL, dicom.FD, dicom.AT, dicom.SQ:
		padding = ""
	}
	return !slices.ContainsFunc(a.value, func(c byte) bool { return !slices.Contains([]byte(padding), c) })
}

// filled returns set with the attributes of from that it lacks, and whether there were any.
func filled(set, from []byte) (_ []byte, changed bool) {
	if string(set) == string(from) {
		return set, false
	}
	var more []byte
	eachAttribute(from, func(a attribute) bool {
		if have, _ := findAttribute(set, a.tag); blank(a) || !blank(have) {
			return true
		}
		switch a.tag {
		case dicom.PatientID, dicom.IssuerOfPatientID: // the row's PatientKey holds these
		case dicom.TimezoneOffsetFromUTC: // it would move the times of the first object
		case dicom.SpecificCharacterSet:
			more = append(more, a.raw...)
		default:
			more, changed = append(more, a.raw...), true
		}
		return true
	})
	if !changed || len(set)+len(more) > maxAttributesBytes {
		return set, false
	}
	return overlaid(set, more), true
}

// bornApart reports whether two patients both have a birth date, and the dates differ.
func bornApart(a, b []byte) bool {
	x := plainTime(dicom.DA, textOf(a, dicom.PatientBirthDate))
	y := plainTime(dicom.DA, textOf(b, dicom.PatientBirthDate))
	return x != "" && y != "" && x != y
}

// received returns what the objects of a study say, without corrections.
func (c rulings) received(study *studyRow, corrected bool) (was *original, kept bool, err error) {
	if corrected {
		if was, err = c.original(appendStudyTarget(nil, study.uid)); was != nil || err != nil {
			return was, true, err
		}
	}
	return &original{patient: study.patient, patientSet: study.patientSet, set: study.studySet, names: study.names}, false, nil
}

// completion is what an object adds to the received attributes of its study and series.
type completion struct {
	study, series *original // nil: the object adds nothing
}

// completion works out what c adds. An object of another patient adds nothing.
func (r rulings) completion(study *studyRow, series *seriesRow, c *CompleteStudy, corrected bool) (add completion, err error) {
	was, _, err := r.received(study, corrected)
	if err != nil {
		return add, err
	}
	sameName := len(was.names) == 0 || len(c.names) == 0 || plainLetters(was.names[0]) == plainLetters(c.names[0])
	unnamed := was.patient.ID == "" || c.PatientKey.ID == ""
	var ofPatient, ofStudy bool
	switch {
	case unnamed && bornApart(was.patientSet, c.PatientAttributes):
		if c.PatientKey.ID == "" || c.PatientKey != study.patient {
			return add, nil
		}
	case unnamed && sameName, !unnamed && was.patient == c.PatientKey:
		if was.patientSet, ofPatient = filled(was.patientSet, c.PatientAttributes); ofPatient && len(was.names) == 0 {
			was.names = c.names
		}
		if was.patient.ID == "" && study.patient.ID == "" && c.PatientKey.ID != "" {
			id, _ := findAttribute(c.PatientAttributes, dicom.PatientID)
			was.patient, was.patientSet, ofPatient = c.PatientKey, overlaid(was.patientSet, id.raw), true
		}
	case c.PatientKey.ID == "" || c.PatientKey != study.patient:
		return add, nil
	}
	if was.set, ofStudy = filled(was.set, c.StudyAttributes); ofStudy || ofPatient {
		add.study = was
	}
	own := &original{set: series.set, modality: series.modality}
	if corrected {
		home, err := r.home(seriesName{series.study, series.uid})
		if err != nil {
			return add, err
		}
		if home != series.study { // the series was moved away, so it says nothing about this study
			add.study = nil
		}
		kept, err := r.original(appendSeriesTarget(nil, seriesName{series.study, series.uid}))
		if err != nil {
			return add, err
		}
		if kept != nil {
			own = kept
		}
	}
	if set, changed := filled(own.set, c.SeriesAttributes); changed {
		add.series = &original{set: set, modality: clip(firstOf(textOf(set, dicom.Modality)), maxIndexBytes)}
	}
	return add, nil
}

// Completes reports whether c has an attribute that its study or series lacks.
func (r *Reader) Completes(ctx context.Context, c CompleteStudy) (yes bool, err error) {
	c = c.normalised(folder{})
	err = r.read(ctx, func(v *view) error {
		study, err := v.studyRow(c.StudyInstanceUID)
		if study == nil || err != nil {
			return err
		}
		series, err := v.seriesRow(c.StudyInstanceUID, c.SeriesInstanceUID)
		if series == nil || err != nil {
			return err
		}
		corrected, err := v.corrected()
		if err != nil {
			return err
		}
		add, err := v.rulings().completion(study, series, &c, corrected)
		yes = add != completion{}
		return err
	})
	return yes, err
}

// Review is the state of the review of the studies that were stored before edition 5, or before
// EditionRedescribe.
type Review struct {
	// Begun tells that the ring has reached the edition.
	Begun bool
	// Walking tells that the walk over all studies has not ended.
	Walking bool
	// IsComplete tells that the walk need not look for missing values, because an earlier one has.
	IsComplete bool
	// Next are the studies to review, in the order of their UIDs. After the walk they are the
	// studies that were kept for a retry.
	Next []string
}

// Review returns the state of the review, with at most so many studies. Retries are listed from
// the first UID after retried.
func (r *Reader) Review(ctx context.Context, retried string, most int) (review Review, err error) {
	err = r.read(ctx, func(v *view) (err error) {
		var last string
		if review, last, err = v.review(); !review.Begun || err != nil {
			return err
		}
		from := tableStudy
		if !review.Walking {
			from, last = tableUnreviewed, retried
		}
		c, err := v.scan(after(keyText(from, last)), after(keyOf(from)), false)
		if err != nil {
			return err
		}
		defer c.close()
		for len(review.Next) < most && c.next() {
			uid, ok := keyStringAt(c.key, 0)
			if !ok {
				return fmt.Errorf("%w key of a study", ErrMalformed)
			}
			review.Next = append(review.Next, uid)
		}
		return c.err
	})
	return review, err
}

// review returns the state of the review and the last study that its walk has passed.
func (v *view) review() (review Review, last string, err error) {
	row, err := v.get(keyText(tableSetting, SettingEdition))
	if len(row) == 0 || err != nil || !completesAt(row[1:]) {
		return review, "", err
	}
	row, err = v.get(keyMeta(metaReview))
	return Review{Begun: true, Walking: len(row) > 0, IsComplete: len(row) > 0 && row[0] == reviewOfShown}, string(row[min(1, len(row)):]), err
}
