package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
)

// From EditionIdentity on, tableCorrectionBy finds corrections, undone ones included. It is
// replicated, because erasures read it while they are applied. Each key ends with the
// correction's number (u64) and its ID.
//
//	8e 01           all corrections
//	8e 02 patient   those that name the patient
//	8e 03 study     those that name the study
//	8e 04 version   the undone answers about the version
//	8e 05 word      those of a user, an HL7 sender or an ID table; see sourceWord
//	8e 06 hash [8]  the moves of objects that came under a patient's ID, by its keyed hash
const tableCorrectionBy table = 0x8e

const (
	correctionsAll byte = iota + 1
	correctionsOfPatient
	correctionsOfStudy
	correctionsOfVersion
	correctionsOfSource
	correctionsAwayFrom
)

func keyCorrections(by byte) []byte { return append(keyOf(tableCorrectionBy), by) }

func keyCorrectionsOf(by byte, text string) []byte {
	return appendKeyString(keyCorrections(by), text)
}

func keyPatientCorrections(p PatientKey) []byte {
	return appendKeyString(keyCorrectionsOf(correctionsOfPatient, p.ID), p.Issuer)
}

func (x *sealedIndex) keyMovesFrom(p PatientKey) []byte {
	hash := x.keys.hash(string(appendPatientTarget(nil, p)))
	return append(keyCorrections(correctionsAwayFrom), hash[:8]...)
}

// sourceWord returns the last word of a principal's name or of a reason. Both "hl7:RIS" and
// "HL7 A40 from RIS" give "RIS".
func sourceWord(text string) string { return text[strings.LastIndexAny(text, ": ")+1:] }

// lists returns the prefixes under which the index has r, except those of keyMovesFrom.
func (r *CorrectionRecord) lists() [][]byte {
	lists := [][]byte{keyCorrections(correctionsAll)}
	add := func(by byte, texts ...string) {
		for _, text := range texts {
			if text != "" {
				lists = append(lists, keyCorrectionsOf(by, text))
			}
		}
	}
	add(correctionsOfStudy, r.Study, r.ToUID, r.stored, r.original.study)
	add(correctionsOfSource, sourceWord(r.By.Name))
	if r.Ahead && strings.Contains(r.Why, " from ") {
		add(correctionsOfSource, sourceWord(r.Why))
	}
	if r.QC != 0 && r.Undone() {
		add(correctionsOfVersion, string(r.Version[:]))
	}
	// The first release could also correct the patient without an ID.
	ofPatient := (r.Kind == CorrectPatient || r.Kind == MergePatient) && r.Why != erasedWhy
	if ofPatient || r.Patient != (PatientKey{}) {
		lists = append(lists, keyPatientCorrections(r.Patient))
	}
	if r.To != (PatientKey{}) {
		lists = append(lists, keyPatientCorrections(r.To))
	}
	return lists
}

func (r *CorrectionRecord) isIn(list []byte) bool {
	return slices.ContainsFunc(r.lists(), func(own []byte) bool { return bytes.Equal(own, list) })
}

func keyNumbered(list []byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(slices.Clip(list), number)
}

func (r *CorrectionRecord) keyIn(list []byte) []byte {
	return append(keyNumbered(list, r.Number), r.ID[:]...)
}

// keepCorrection writes a correction and its index entries. An error stays in s.err.
func (s *state) keepCorrection(r *CorrectionRecord) {
	old, err1 := s.rulings().record(r.ID)
	able, err2 := s.reached(EditionIdentity)
	err := firstError(err1, err2)
	s.set(keyID(tableCorrection, r.ID), r.encode())
	switch {
	case err != nil || !able:
	case old == nil:
		err = s.indexCorrection(r)
	default:
		for _, list := range old.lists() {
			s.delete(old.keyIn(list))
		}
		for _, list := range r.lists() {
			s.mark(r.keyIn(list))
		}
		if r.Undone() || r.Why == erasedWhy {
			err = s.forgetFounders(r)
		}
	}
	if err != nil {
		s.fault(err)
	}
}

// indexCorrection adds a correction that the index does not have yet.
func (s *state) indexCorrection(r *CorrectionRecord) error {
	for _, list := range r.lists() {
		s.mark(r.keyIn(list))
	}
	if r.Kind != MoveStudy && r.Kind != MoveSeries {
		return nil
	}
	if r.Version != (VersionID{}) {
		// A carried move precedes its version. It is listed under nobody, where each erasure looks.
		asked, err := s.namedBy(r.Version)
		if err != nil {
			return err
		}
		s.mark(r.keyIn(s.sealed.keyMovesFrom(asked)))
	}
	study, err := s.study(cmp.Or(r.stored, r.Study))
	if study == nil && r.Kind == MoveSeries && !r.Undone() { // indexMoves sees only moved studies
		s.mark(r.keyIn(s.sealed.keyMovesFrom(PatientKey{})))
	}
	if study == nil || err != nil {
		return err
	}
	was, _, err := s.rulings().received(study, true)
	if err == nil && was.patient.ID != "" {
		s.mark(r.keyIn(s.sealed.keyMovesFrom(was.patient)))
	}
	return err
}

// indexMoves lists the moves of a study under the patient with whom it came. A study can arrive
// after its moves, as in a restored ring.
func (s *state) indexMoves(study string, received PatientKey) error {
	moves, err1 := s.rulings().moves(study)
	if len(moves) == 0 || received.ID == "" {
		return err1
	}
	if able, err := s.reached(EditionIdentity); !able || err != nil {
		return err
	}
	moves, err2 := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, study))
	for _, r := range moves {
		if !r.Undone() && (r.Kind == MoveStudy || r.Kind == MoveSeries) {
			s.mark(r.keyIn(s.sealed.keyMovesFrom(received)))
		}
	}
	return firstError(err1, err2)
}

// correctionsIn returns the corrections under some prefixes, each once. Before EditionIdentity it
// returns all corrections.
func (s *state) correctionsIn(lists ...[]byte) (found []*CorrectionRecord, _ error) {
	if able, err := s.reached(EditionIdentity); err != nil {
		return nil, err
	} else if !able {
		return s.corrections()
	}
	for _, list := range lists {
		more, err := rowsWith(s, list, s.rulings().indexed)
		if err != nil {
			return nil, err
		}
		found = append(found, more...)
	}
	return inOrder(found), nil
}

// correctionsAbout returns the corrections that the erasure of some patients may have to empty.
func (s *state) correctionsAbout(patients []PatientKey) ([]*CorrectionRecord, error) {
	lists := [][]byte{s.sealed.keyMovesFrom(PatientKey{})}
	for _, p := range patients {
		lists = append(lists, keyPatientCorrections(p), s.sealed.keyMovesFrom(p))
	}
	own, err1 := s.correctionsIn(lists...)
	lists = nil
	for _, r := range own {
		if r.Kind == MergePatient && !slices.Contains(patients, r.To) { // for blankPassedOn
			lists = append(lists, keyPatientCorrections(r.To))
		}
	}
	survivors, err2 := s.correctionsIn(lists...)
	return inOrder(append(own, survivors...)), firstError(err1, err2)
}

// forgetMovesFrom takes an erased patient out of the index. A move stays listed while stored
// originals still name the patient, so that a later erasure reports them too.
func (s *state) forgetMovesFrom(p PatientKey) error {
	list := s.sealed.keyMovesFrom(p)
	moves, err := rowsWith(s, list, s.rulings().indexed)
	for _, r := range moves {
		if named, err := s.tookFrom(r, map[PatientKey]bool{p: true}); err != nil {
			return err
		} else if !named {
			s.delete(r.keyIn(list))
		}
	}
	return err
}
