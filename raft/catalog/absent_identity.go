package catalog

import "context"

// Identify returns an absent study with the patient that it would have if it arrived now. If a part
// of it has arrived, that part decides.
func (r *Reader) Identify(ctx context.Context, listed *AbsentStudy) (*AbsentStudy, error) {
	a := *listed
	err := r.read(ctx, func(v *view) error {
		stored, err := v.studyRow(a.UID)
		if err != nil {
			return err
		}
		if stored != nil {
			a.row.patient, a.row.patientSet = stored.patient, stored.patientSet
			a.Doubted, err = v.rulings().doubted(a.UID)
			return err
		}
		known, err1 := v.get(keyPatient(a.Patient))
		corrected, err2 := v.get(appendPatientTarget(keyOf(tableCorrected), a.Patient))
		if err := firstError(err1, err2); known == nil && corrected == nil || err != nil {
			return err
		}
		return r.rehearseArrival(&a)
	})
	a.Patient = a.row.patient
	return &a, err
}

// rehearseArrival runs the steps by which Apply identifies a new study, and discards their writes.
func (r *Reader) rehearseArrival(a *AbsentStudy) (err error) {
	if r.fixed == nil {
		if r, err = r.catalog.With(nil); err != nil {
			return err
		}
		defer r.Close()
	}
	s := newState(r.fixed.snapshot, r.catalog.uids, r.catalog.tables)
	defer s.close()
	s.under = r.fixed.over.writes
	a.row.names = folder{}.names(a.row.patientSet)
	if err := firstError(s.screen(&a.row, a.row.first), s.identify(&a.row)); err != nil {
		return err
	}
	a.Doubted, err = s.rulings().doubted(a.UID)
	return err
}
