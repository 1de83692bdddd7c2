package catalog

import (
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file finds the patients who may be one person under two IDs.

// lookalikesMax bounds the studies that are read for one patient or one birth date. More have a placeholder.
const lookalikesMax = 2000

// namedAlikeMax is the bound for a name. That many studies show that the name is frequent.
const namedAlikeMax = 400

// A Lookalike is a patient as one served study describes them.
type Lookalike struct {
	Patient PatientKey
	Traits
	set string
}

// OtherIDs returns the Other Patient IDs of the study.
func (l Lookalike) OtherIDs() (ids []string) {
	d, err := dicom.Decode([]byte(l.set), dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil // it was decoded when it arrived
	}
	ids = d.Strings(dicom.OtherPatientIDs)
	if list := d.Get(dicom.OtherPatientIDsSequence); list != nil {
		for _, item := range list.Items {
			ids = append(ids, item.String(dicom.PatientID))
		}
	}
	return ids
}

// lookalikes collects different descriptions.
type lookalikes struct {
	list []Lookalike
	seen map[Lookalike]bool
	read int
}

func (l *lookalikes) add(study *studyRow, fits func(Traits) bool) (more bool, _ error) {
	found := Lookalike{study.patient, TraitsOf(study.patientSet), string(study.patientSet)}
	if study.instances > 0 && study.patient.ID != "" && !l.seen[found] && fits(found.Traits) {
		l.list, l.seen[found] = append(l.list, found), true
	}
	l.read++
	return l.read < lookalikesMax, nil
}

// LookalikesOf returns the descriptions of one patient.
func LookalikesOf(ctx context.Context, r *Reader, patient PatientKey) ([]Lookalike, error) {
	l := lookalikes{seen: map[Lookalike]bool{}}
	err := r.read(ctx, func(v *view) error {
		_, err := v.eachStudyOf(patient, func(study *studyRow) (bool, error) {
			if doubted, err := v.rulings().doubted(study.uid); doubted || err != nil {
				return err == nil, err
			}
			return l.add(study, func(Traits) bool { return true })
		})
		return err
	})
	return l.list, err
}

// NamedAlike returns the patients with the ShortName of a name.
func NamedAlike(ctx context.Context, r *Reader, name string) (_ []Lookalike, err error) {
	l, short := lookalikes{seen: map[Lookalike]bool{}}, ShortName(name)
	visit := func(study *studyRow) (bool, error) {
		_, err := l.add(study, func(t Traits) bool { return ShortName(t.Name) == short })
		return l.read < namedAlikeMax, err
	}
	err = r.read(ctx, func(v *view) (err error) {
		for _, in := range shortNameRanges(plainLetters(short)) {
			if short != "" && l.read < namedAlikeMax && err == nil {
				_, err = v.eachIndexed(plan{at: 1}, in, visit)
			}
		}
		return err
	})
	return l.list, err
}

// BornOn returns the patients with one of some birth dates. Errors: ErrStudiesNotIndexed.
func BornOn(ctx context.Context, r *Reader, dates []string) ([]Lookalike, error) {
	var anyDate studyindex.Clause
	for _, date := range dates {
		anyDate = append(anyDate, studyindex.Between(studyindex.Birth, date, date))
	}
	fits := func(t Traits) bool { return slices.Contains(dates, studyindex.Digits(t.BirthDate)) }
	l := lookalikes{seen: map[Lookalike]bool{}}
	err := r.read(ctx, func(v *view) error {
		uids, ready, err := v.uncounted(lookalikesMax)
		if !ready {
			return firstError(err, ErrStudiesNotIndexed)
		}
		x, listed := &studyindex.Index{}, 0
		err = v.openIndex(x, func(*studyindex.Index) error {
			for card, err := range x.Find(studyindex.Query{Need: []studyindex.Clause{anyDate}}) {
				if listed++; err != nil || listed > lookalikesMax {
					return err
				}
				uids[card[studyindex.UID]] = struct{}{}
			}
			return nil
		})
		for uid := range uids {
			study, failed := v.studyRow(uid)
			if err = firstError(err, failed); study != nil {
				_, _ = l.add(study, fits) // the number is bounded above
			}
		}
		return err
	})
	return l.list, err
}
