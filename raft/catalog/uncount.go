package catalog

import (
	"fmt"
	"maps"
	"slices"
)

// studyKeys returns the keys under which searches find a study with a served instance; countServed adds those of its modalities and
// series as they come.
func studyKeys(r *studyRow) [][]byte {
	keys := r.indexes()
	for _, modality := range r.modalities.names() {
		keys = append(keys, keyByModality(modality, r.date(), r.uid))
	}
	return keys
}

// uncountServed undoes countServed: the instance is served in this study and series no more.
func (s *state) uncountServed(study *studyRow, series *seriesRow, class string) error {
	patient, err := s.patient(study.patient)
	if err != nil {
		return err
	}
	if patient == nil || study.instances <= 0 || series.instances <= 0 {
		return s.fault(fmt.Errorf("%w catalog: a served instance that its study does not count", ErrMalformed))
	}
	if study.instances == 1 {
		for _, key := range studyKeys(study) {
			s.delete(key)
		}
		patient.studies--
	}
	if series.instances == 1 {
		patient.series--
		study.series--
		s.delete(keyIndex(tableBySeries, series.uid, study.uid))
		if series.modality != "" && study.modalities.add(series.modality, -1) <= 0 {
			s.delete(keyByModality(series.modality, study.date(), study.uid))
		}
	}
	s.shrunk[study.uid] = true
	patient.instances--
	study.instances--
	series.instances--
	study.classes.add(class, -1)
	series.classes.add(class, -1)
	s.closePatient(patient)
	return nil
}

// closePatient takes a patient without studies out of the index of names; its row goes with finish.
func (s *state) closePatient(r *patientRow) {
	if r.studies > 0 {
		return
	}
	for _, name := range r.names {
		s.delete(keyPatientByName(name, r.key))
	}
}

// dropGone removes the rows of studies of which a command left nothing. It runs behind every command, so that the next one sees the same
// whether or not both are applied in one piece.
func (s *state) dropGone() error {
	if err := s.markOutdated(); err != nil {
		return err
	}
	for _, uid := range slices.Sorted(maps.Keys(s.shrunk)) {
		delete(s.shrunk, uid)
		study, err := s.study(uid)
		if err != nil {
			return err
		}
		if study == nil || study.versions > 0 || study.instances > 0 {
			continue
		}
		receives, err := s.receives(uid)
		if err != nil {
			return err
		}
		if !receives {
			s.studies[uid] = nil
			s.delete(append(keyOf(tableOriginal), appendStudyTarget(nil, uid)...))
			moves, err := s.movesNaming(uid)
			if err := firstError(err, s.awaitStudies(moves...), s.dropDoubts(uid)); err != nil {
				return err
			}
		}
	}
	return nil
}

// receives reports whether series of other studies are shown in a study. It stays then, even while none of their instances is: one may be
// shown again.
func (s *state) receives(study string) (bool, error) {
	if any, err := s.corrected(); !any || err != nil {
		return false, err
	}
	keys, err := s.keysWith(appendKeyString(keyOf(tableShown), study))
	return len(keys) > 0, err
}
