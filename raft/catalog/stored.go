package catalog

import (
	"bytes"
	"context"
	"fmt"

	"osteon/dicomsvc/dicom"
)

// StudyAsStored returns a study with the patient and the attributes that its instances have before
// any correction. It also returns the study's last move in force, or nil. An automatic move
// does not hide that of a person. Errors are those of Study.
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
			if c.Kind == MoveStudy && (move == nil || move.IsAutomatic() || !c.IsAutomatic()) {
				move = c
			}
		}
		return err
	})
	return study, move, err
}

// StoredNames calls visit with the number of each pack and the patient's name of its StudyAsStored.
// It reads the studies in their order on disk, which is far quicker than a lookup for each pack.
func StoredNames(ctx context.Context, r *Reader, visit func(pack uint32, name string)) error {
	return r.read(ctx, func(v *view) error {
		// The rows from before corrections have the order of the studies, so one cursor follows along.
		originals, err := v.scanPrefix(append(keyOf(tableOriginal), byte(LevelStudy)))
		if err != nil {
			return err
		}
		defer originals.close()
		more, uidAt := originals.next(), len(keyOf(tableStudy))
		return v.walk(keyOf(tableStudy), after(keyOf(tableStudy)), func(key, value []byte) (bool, error) {
			uid, ok := keyStringAt(key, 0)
			if !ok {
				return false, fmt.Errorf("%w key of a study", ErrMalformed)
			}
			row, err := decodeStudyRow(uid, value)
			if err != nil {
				return false, err
			}
			for more && bytes.Compare(originals.key[uidAt+1:], key[uidAt:]) < 0 {
				more = originals.next()
			}
			if more && bytes.Equal(originals.key[uidAt+1:], key[uidAt:]) {
				was, err := decodeOriginal(originals.value)
				if err != nil {
					return false, err
				}
				row.patientSet = was.patientSet
			}
			for _, p := range row.packs {
				visit(p.seq, textOf(row.patientSet, dicom.PatientName))
			}
			return true, firstError(originals.err, ctx.Err())
		})
	})
}
