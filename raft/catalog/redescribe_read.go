package catalog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"unicode"

	"osteon/dicomsvc/dicom"
)

// A HeaderReader returns the attributes that the stored header of a version has.
type HeaderReader func(Located) (CompleteStudy, error)

// A contributor is a shown object, which may give values to its study and its series.
type contributor struct {
	Located
	isNote  bool // a report copies the values that its study had, so images count first
	isAway  bool // another study shows its series
	isStray bool
}

// A description is what the catalog has of a study before any header is read.
type description struct {
	stamp        stamp
	study        *original
	series       map[string]*original
	contributors []contributor
	rule         Rule
	// isMade is set if a move has made the study. The moved series leave with the values that it got then.
	isMade    bool
	isMoved   bool // the study was given to a patient
	isMarked  bool
	hasOwnOne bool // a contributor is neither away nor a stray
	showsID   bool // such a contributor has the study's Patient ID
}

// Redescribe returns the commands that give a study and its series the values that they would have if
// only the shown objects had arrived. Propose them in their order. A study without a mark changes only if
// it has a value that no shown object has; to see that, one header of each series usually suffices.
func Redescribe(ctx context.Context, r *Reader, study string, read HeaderReader) ([]Command, error) {
	var d *description
	err := r.read(ctx, func(v *view) (err error) {
		d, err = v.description(study)
		return err
	})
	if d == nil || err != nil {
		return nil, err
	}
	names := folder{}
	header := func(s contributor) (CompleteStudy, error) {
		c, err := read(s.Located)
		return c.normalised(names), err
	}
	if !d.isMarked {
		if isRight, err := d.isSupported(header); isRight || err != nil {
			return nil, err
		}
	}
	return d.commands(study, header)
}

// description returns nil if there is no such study.
func (v *view) description(uid string) (*description, error) {
	study, err := v.studyRow(uid)
	if study == nil || err != nil {
		return nil, err
	}
	was, stamp, err1 := v.rulings().stamped(study)
	mark, err2 := v.get(keyText(tableOutdated, uid))
	moves, err3 := v.rulings().moves(uid)
	guests, err4 := v.movedInto(uid, "")
	if err := firstError(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	d := &description{stamp: stamp, study: was, series: map[string]*original{}, rule: ruleIn(v.get), isMoved: len(moves) > 0, isMarked: mark != nil}
	for _, row := range guests {
		move, err := v.rulings().seriesMove(seriesName{row.study, row.uid})
		if err != nil {
			return nil, err
		}
		d.isMade = d.isMade || row.instances > 0 && move != nil && len(move.Attributes) > 0
	}
	err = v.eachSeries(uid, "", func(row *seriesRow) (bool, error) {
		name := seriesName{uid, row.uid}
		home, err1 := v.home(name)
		kept, err2 := v.rulings().original(appendSeriesTarget(nil, name))
		d.series[row.uid] = cmp.Or(kept, &original{set: row.set, modality: row.modality})
		err3 := v.eachServed(row, nil, func(l Located, _ int32) bool {
			shown, err := v.withPatient(shownAs(l, home, nil))
			if shown.Instance.Attributes = nil; !l.Instance.IsAnnotation() {
				d.contributors = append(d.contributors, contributor{shown.Located, IsNote(row.modality), home != uid, shown.Whose.Stray})
				isOwn, named := home == uid && !shown.Whose.Stray, l.Instance.PatientKey
				d.hasOwnOne, d.showsID = d.hasOwnOne || isOwn, d.showsID || isOwn && named.ID != "" && SameID(named, was.patient)
			}
			err1 = firstError(err1, err)
			return err1 == nil
		})
		return true, firstError(err1, err2, err3)
	})
	slices.SortStableFunc(d.contributors, func(a, b contributor) int {
		return cmp.Or(cmp.Compare(bit(a.isNote), bit(b.isNote)), a.Instance.ReceivedAt.Compare(b.Instance.ReceivedAt))
	})
	return d, err
}

// describesStudy reports whether a contributor gives values to the study. Another person's object does so
// only if the study shows nothing else.
func (d *description) describesStudy(s contributor) bool {
	return !s.isAway && !d.isMade && (!s.isStray || !d.hasOwnOne)
}

// describesPatient reports whether a contributor describes the study's patient. The person never changes here,
// because quality control asks about the objects of another person. An ID can come or go with the object
// that has it.
func (d *description) describesPatient(s contributor, c *CompleteStudy) bool {
	isUnnamed := !d.isMoved && (c.PatientKey.ID == "" || d.study.patient.ID == "")
	return !s.isAway && !d.isMade && (c.PatientKey == d.study.patient && !s.isStray || isUnnamed) &&
		!d.rule.Conflict(TraitsOf(d.study.patientSet), TraitsOf(c.PatientAttributes))
}

// isSupported reports whether a shown object has each value of the study and of its shown series.
// It looks only at ASCII values. Other text reads differently once the sender's character set is no
// longer registered, and the catalog then has the better reading.
func (d *description) isSupported(header func(contributor) (CompleteStudy, error)) (bool, error) {
	var study, patient []byte // the values that no header has had so far
	if slices.ContainsFunc(d.contributors, d.describesStudy) {
		study, patient = asciiValues(d.study.set), asciiValues(d.study.patientSet)
	}
	series := map[string][]byte{}
	for _, s := range d.contributors {
		uid := s.Instance.SeriesInstanceUID
		if _, isKnown := series[uid]; !isKnown {
			series[uid] = asciiValues(d.series[uid].set)
		}
		if len(study)+len(patient)+len(series[uid]) == 0 {
			continue
		}
		c, err := header(s)
		if err != nil {
			return false, err
		}
		if series[uid] = lacking(series[uid], c.SeriesAttributes); d.describesStudy(s) {
			plain, _ := withPlainDate(c.StudyAttributes)
			study, patient = lacking(study, plain), lacking(patient, c.PatientAttributes)
		}
	}
	return len(slices.Concat(append(slices.Collect(maps.Values(series)), study, patient)...)) == 0, nil
}

func asciiValues(set []byte) (left []byte) {
	eachAttribute(set, func(a attribute) bool {
		if !slices.ContainsFunc(a.value, func(c byte) bool { return c > unicode.MaxASCII }) {
			left = append(left, a.raw...)
		}
		return true
	})
	return left
}

// lacking returns the values of set that other does not have.
func lacking(set, other []byte) (left []byte) {
	eachAttribute(set, func(a attribute) bool {
		if b, _ := findAttribute(other, a.tag); !blank(a) && a.tag != dicom.SpecificCharacterSet && trimmed(a.value) != trimmed(b.value) {
			left = append(left, a.raw...)
		}
		return true
	})
	return left
}

func haveSameValues(a, b []byte) bool { return len(lacking(a, b))+len(lacking(b, a)) == 0 }

// commands reads all contributors. As in Add, the first gives the values, and later ones fill the gaps.
func (d *description) commands(uid string, header func(contributor) (CompleteStudy, error)) (list []Command, _ error) {
	var study []byte
	var patient *studyRow
	series := map[string][]byte{}
	fill := func(set, from []byte) []byte {
		if set == nil {
			return from
		}
		set, _ = filled(set, from)
		return set
	}
	for _, s := range d.contributors {
		c, err := header(s)
		if err != nil {
			return nil, err
		}
		if series[c.SeriesInstanceUID] = fill(series[c.SeriesInstanceUID], c.SeriesAttributes); d.describesStudy(s) {
			study = fill(study, c.StudyAttributes)
		}
		if !d.describesPatient(s, &c) || patient == nil && d.showsID && c.PatientKey.ID == "" {
			continue
		}
		if patient == nil {
			patient = &studyRow{patient: c.PatientKey, patientSet: c.PatientAttributes, names: c.names}
		}
		// Without corrections, completion reads no row and cannot fail.
		if add, _ := (rulings{}).completion(patient, &seriesRow{}, &c, false); add.study != nil {
			patient.patient, patient.patientSet, patient.names = add.study.patient, add.study.patientSet, add.study.names
		}
	}
	for _, name := range slices.Sorted(maps.Keys(series)) {
		if set := series[name]; !haveSameValues(set, d.series[name].set) {
			list = append(list, redescribe{uid, name, d.stamp, original{set: set, modality: clip(firstOf(textOf(set, dicom.Modality)), maxIndexBytes)}})
		}
	}
	now := *d.study
	if study, _ = withPlainDate(study); study != nil && !haveSameValues(study, now.set) {
		now.set = study
	}
	if patient != nil && !haveSameValues(patient.patientSet, now.patientSet) {
		now.patient, now.patientSet, now.names = patient.patient, patient.patientSet, patient.names
	}
	return append(list, redescribe{study: uid, stamp: d.stamp, values: now}), nil
}

// Outdates reports whether the commands of Redescribe change a received value that a correction in force replaces.
func Outdates(ctx context.Context, r *Reader, commands []Command, c *CorrectionRecord) (outdates bool, err error) {
	err = r.read(ctx, func(v *view) error {
		was, err := v.rulings().original(c.target())
		for _, command := range commands {
			if now, _ := command.(redescribe); now.series == c.Series && was != nil {
				before, _ := splitBy(was.set, c.Attributes)
				after, _ := splitBy(now.values.set, c.Attributes)
				outdates = !haveSameValues(before, after) || c.Kind == MoveStudy && !haveSameValues(was.patientSet, now.values.patientSet)
			}
		}
		return err
	})
	return outdates, err
}

// splitBy returns the attributes of set that other has too, and the rest. Neither has the character set.
func splitBy(set, other []byte) (shared, rest []byte) {
	eachAttribute(set, func(a attribute) bool {
		switch _, has := findAttribute(other, a.tag); {
		case a.tag == dicom.SpecificCharacterSet:
		case has:
			shared = append(shared, a.raw...)
		default:
			rest = append(rest, a.raw...)
		}
		return true
	})
	return shared, rest
}

// ReceivedFrom returns the received attributes of a study, its patient and its series in one piece, and the
// versions in it that a sender has stored. Hidden versions count too.
func ReceivedFrom(ctx context.Context, r *Reader, uid, sender string) (attributes []byte, versions []Located, err error) {
	err = r.read(ctx, func(v *view) error {
		d, err := v.description(uid)
		if d == nil || err != nil {
			return err
		}
		attributes = slices.Concat(d.study.patientSet, d.study.set)
		return v.eachSeries(uid, "", func(row *seriesRow) (bool, error) {
			attributes = append(attributes, d.series[row.uid].set...)
			return true, v.eachVersion(row, func(l Located, _ int32) bool {
				if l.Instance.Attributes = nil; l.Instance.CallingAE == sender {
					versions = append(versions, l)
				}
				return true
			})
		})
	})
	return attributes, versions, err
}
