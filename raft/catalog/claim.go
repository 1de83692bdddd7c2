package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
)

// A Claim is what a study says about its patient, and what corrections make of that.
type Claim struct {
	// Doubt names the study. Its Kind is zero unless the study is doubted.
	Doubt Doubt
	// Named and Own are the patient as the study came, or as its last move gave it.
	Named PatientKey
	Own   Traits
	// Patient and Filed are the patient after merges and corrections. A doubted study does not show them.
	Patient PatientKey
	Filed   Traits
	// ByPerson is set if a person has merged or corrected the ID that the study came with.
	ByPerson bool
	First    time.Time
	// Date is the Study Date that the study came with.
	Date string

	own, filed  likeness
	isAutomatic bool      // all moves only repeat what a device says
	corrected   time.Time // when the last correction that counts for Filed was made
}

// Moved reports whether a person has given the study to its patient.
func (c Claim) Moved() bool { return c.Doubt.Move != [16]byte{} && !c.isAutomatic }

// Exam returns the description that the study came with, and its date.
func (c Claim) Exam() Exam { return Exam{c.Own, c.Date} }

// Forerunners returns those of some accepted studies that show how a sender may still describe the
// patient: they came under c's ID before its last correction. If none did, it returns the first to come.
// A later one does not count, or an alias that is used every day would stay one patient's for ever.
func (c Claim) Forerunners(accepted []Claim) []Claim {
	list := slices.DeleteFunc(slices.Clone(accepted), func(other Claim) bool { return other.Named != c.Named })
	isLate := func(other Claim) bool { return other.Own != other.Filed && other.First.After(other.corrected) }
	if len(list) == 0 || slices.ContainsFunc(list, func(other Claim) bool { return !isLate(other) }) {
		return slices.DeleteFunc(list, isLate)
	}
	return []Claim{slices.MinFunc(list, func(a, b Claim) int { return a.First.Compare(b.First) })}
}

func (c rulings) claim(study *studyRow) (Claim, error) {
	was, _, err1 := c.received(study, true)
	moves, err2 := c.moves(study.uid)
	doubt, err3 := c.doubt(study.uid, moves)
	if err := firstError(err1, err2, err3); err != nil {
		return Claim{}, err
	}
	own, filed := identity{patient: was.patient}, identity{patient: was.patient}
	own.move(moves)
	err := c.file(&filed, moves)
	a, b := own.applied(was), filed.applied(was)
	return Claim{
		Doubt: doubt, First: study.first, ByPerson: filed.byPerson,
		isAutomatic: len(moves) > 0 && !slices.ContainsFunc(moves, func(r *CorrectionRecord) bool { return !r.IsAutomatic() }),
		Date:        firstOf(textOf(was.set, dicom.StudyDate)), corrected: filed.at,
		Named: a.patient, Own: TraitsOf(a.patientSet), own: likenessOf(a.names, a.patientSet),
		Patient: b.patient, Filed: TraitsOf(b.patientSet), filed: likenessOf(b.names, b.patientSet),
	}, err
}

// Claim returns the claim of a study. The error wraps ErrNotFound if there is no such study.
func (r *Reader) Claim(ctx context.Context, uid string) (c Claim, err error) {
	err = r.read(ctx, func(v *view) error {
		study, err := v.studyRow(uid)
		if study == nil || err != nil {
			return cmp.Or(err, fmt.Errorf("%w: there is no such study", ErrNotFound))
		}
		c, err = v.rulings().claim(study)
		return err
	})
	return c, err
}

// Claims returns the claims of a patient's served studies, the doubted ones of merged IDs included.
// It stops after 512 studies.
func (r *Reader) Claims(ctx context.Context, patient PatientKey) (claims []Claim, err error) {
	keys, err := r.MergedKeys(ctx, patient)
	if err != nil || patient.ID == "" {
		return nil, err
	}
	err = r.read(ctx, func(v *view) (err error) {
		for i, more := 0, true; i < len(keys) && more && err == nil; i++ {
			more, err = v.eachStudyOf(keys[i], func(study *studyRow) (bool, error) {
				c, err := v.rulings().claim(study)
				if c.Patient == keys[0] {
					claims = append(claims, c)
				}
				return len(claims) < comparedMax, err
			})
		}
		return err
	})
	return claims, err
}
