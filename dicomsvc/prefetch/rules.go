package prefetch

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A study is what the rules know of an earlier study.
type study struct {
	uid        string
	began      string // Study Date followed by Study Time
	modalities []string
	bytes      int64 // as received; set by choose
	isPressing bool  // its appointment is within overdue of now; set by share
}

// choose returns the studies to warm for an appointment.
func (s *Service) choose(ctx context.Context, a Appointment) (chosen []study, err error) {
	studies, err := s.studiesOf(ctx, a.Patient)
	if err == nil {
		studies, err = s.certain(ctx, studies, a)
	}
	if err != nil {
		return nil, err
	}
	for _, earlier := range studies {
		stored, err := s.cfg.Catalog.Study(ctx, earlier.uid)
		if status.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		earlier.bytes = stored.Bytes
		chosen = append(chosen, earlier)
	}
	return chosen, nil
}

// certain returns the relevant studies among those that are not in question. It asks only about the
// studies that the rules pick.
func (s *Service) certain(ctx context.Context, studies []study, a Appointment) ([]study, error) {
	picked := relevant(studies, a)
	if s.cfg.Questioned == nil {
		return picked, nil
	}
	for _, earlier := range picked {
		if questioned, err := s.cfg.Questioned(ctx, s.cfg.Catalog.Reader, earlier.uid); err != nil {
			return nil, err
		} else if questioned {
			return s.certain(ctx, slices.DeleteFunc(studies, func(x study) bool { return x.uid == earlier.uid }), a)
		}
	}
	return picked, nil
}

// studiesOf returns the studies of all identities of a patient.
func (s *Service) studiesOf(ctx context.Context, patient catalog.PatientKey) (studies []study, err error) {
	identities, err := s.cfg.Identities(ctx, patient)
	if err != nil {
		return nil, err
	}
	for _, key := range identities {
		query := &catalog.Query{
			Level: catalog.LevelStudy, Patients: []catalog.PatientKey{key},
			Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}},
		}
		for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), query) {
			if err != nil {
				return nil, err
			}
			studies = append(studies, study{
				uid:        m.StudyInstanceUID,
				began:      m.Attributes.String(dicom.StudyDate) + m.Attributes.String(dicom.StudyTime),
				modalities: m.Attributes.Strings(dicom.ModalitiesInStudy),
			})
		}
	}
	return studies, nil
}

// relevant returns the latest studies of the ordered modality, and then the latest of the
// remaining ones. It sorts studies.
func relevant(studies []study, a Appointment) []study {
	slices.SortFunc(studies, func(x, y study) int {
		return cmp.Or(cmp.Compare(y.began, x.began), cmp.Compare(x.uid, y.uid))
	})
	ordered := func(modality string) bool { return family(modality) == family(a.Modality) }
	var same, others []study
	for _, s := range studies {
		switch {
		case s.uid == a.Study:
		case len(same) < sameModalityMax && slices.ContainsFunc(s.modalities, ordered):
			same = append(same, s)
		case len(others) < othersMax:
			others = append(others, s)
		}
	}
	return append(same, others...)
}

// family counts computed and digital radiography as one modality.
func family(modality string) string {
	if modality == "CR" {
		return "DX"
	}
	return modality
}
