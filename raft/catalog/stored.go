package catalog

import (
	"context"
	"fmt"
)

// StudyAsStored returns a study with the patient and the attributes that its instances have before
// any correction. It also returns the study's last move in force, or nil. Errors are those of Study.
func (r *Reader) StudyAsStored(ctx context.Context, uid string) (study *Study, move *CorrectionRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.studyRow(uid)
		if err != nil {
			return err
		}
		if row == nil {
			return fmt.Errorf("%w: there is no such study", ErrNotFound)
		}
		study = row.study()
		target := appendStudyTarget(nil, uid)
		was, err := v.rulings().original(target)
		if was == nil || err != nil {
			return err
		}
		study.PatientKey, study.PatientAttributes, study.StudyAttributes = was.patient, was.patientSet, was.set
		corrections, err := v.rulings().of(target)
		for _, c := range corrections {
			if c.Kind == MoveStudy {
				move = c
			}
		}
		return err
	})
	return study, move, err
}
