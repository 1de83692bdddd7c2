package catalog

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

func (s *state) rulings() rulings { return rulings{get: s.get, people: s} }

// corrected reports whether anything was ever corrected: most catalogs need not look further.
func (s *state) corrected() (bool, error) {
	if s.ruled == nil {
		any, err := s.rulings().any()
		if err != nil {
			return false, err
		}
		s.ruled = &any
	}
	return *s.ruled, nil
}

// correct applies a Correct.
func (s *state) correct(c Correction) (Result, error) {
	known, err := s.rulings().record(c.ID)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if known != nil {
		if bytes.Equal(appendCorrection(nil, &known.Correction), appendCorrection(nil, &c)) {
			return Result{}, nil
		}
		return refuse(CodeRaced, "another correction has this ID"), nil
	}
	n, err := s.count(metaCorrections)
	if err != nil {
		return Result{}, err
	}
	r := &CorrectionRecord{Correction: c, Number: n + 1, By: s.by, At: s.now}
	if refusal, err := s.settle(r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	if refusal, err := s.enforce(r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	if r.QC != 0 {
		s.delete(keyQC(r.QC, r.Version))
	}
	s.setCount(metaCorrections, r.Number)
	s.ruled = nil
	s.keepCorrection(r)
	if err := s.indexMerge(r); err != nil {
		return Result{}, err
	}
	target := r.target()
	if target == nil {
		return Result{}, s.announceDecided(r)
	}
	if err := s.list(target, func(ids [][16]byte) [][16]byte { return append(ids, r.ID) }); err != nil {
		return Result{}, err
	}
	if err := s.endSuperseded(r); err != nil {
		return Result{}, err
	}
	return Result{}, s.follow(r)
}

// settle notes the QC item that r settles.
func (s *state) settle(r *CorrectionRecord) (Result, error) {
	if r.QC == 0 {
		return Result{}, nil
	}
	item, err := s.get(keyQC(r.QC, r.Version))
	if item == nil && err == nil {
		return refuse(CodeUnknown, "quality control has no such open question about this version; see osteon qc list"), nil
	}
	r.item = item
	if r.Kind == ServeVersion && r.IsAutomatic() && err == nil {
		if asked, err := decodeQCRow(nil, item); err != nil {
			return Result{}, s.fault(err)
		} else if asked.IsTakenBack {
			return refuse(CodeRaced, "the device has sent another version again since"), nil
		}
	}
	return Result{}, err
}

// list changes the corrections in force of a target.
func (s *state) list(target []byte, change func([][16]byte) [][16]byte) error {
	key := append(keyOf(tableCorrected), target...)
	row, err := s.get(key)
	if err != nil {
		return err
	}
	var ids [][16]byte
	if row != nil {
		if ids, err = decodeIDs(row); err != nil {
			return s.fault(err)
		}
	}
	s.set(key, encodeIDs(change(ids)))
	return nil
}

// enforce looks whether r can be put into force, and does what it does to versions.
func (s *state) enforce(r *CorrectionRecord) (refusal Result, err error) {
	switch r.Kind {
	case CorrectPatient, MergePatient:
		return s.checkPatients(r)
	case CorrectStudy, MoveStudy:
		return s.checkStudy(r)
	case CorrectSeries, MoveSeries:
		return s.checkSeries(r)
	case ServeVersion:
		return s.serveVersion(r)
	case SplitVersion:
		return s.splitVersion(r)
	}
	return Result{}, nil
}

// full refuses r if its target has as many corrections as it may. An automatic correction that r is
// about to replace does not count.
func (s *state) full(target []byte, r *CorrectionRecord) (Result, error) {
	list, err1 := s.rulings().of(target)
	mayReplace, err2 := s.followsObjects(r)
	if err := firstError(err1, err2); err != nil {
		return Result{}, s.fault(err)
	}
	count := len(list)
	if mayReplace && slices.ContainsFunc(list, func(old *CorrectionRecord) bool { return old.IsRenewedBy(r) }) {
		count--
	}
	if count >= maxCorrections {
		return refuse(CodeInvalid, "the limit of 64 active corrections is reached; undo some with osteon qc undo"), nil
	}
	return Result{}, nil
}

func (s *state) checkPatients(r *CorrectionRecord) (Result, error) {
	if refusal, err := s.full(appendPatientTarget(nil, r.Patient), r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	row, err := s.patient(r.Patient)
	if err != nil {
		return Result{}, err
	}
	if refusal, err := s.checkLiving(r.Patient, "the patient"); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	switch {
	case (row == nil || row.studies == 0) && !r.Ahead:
		return refuse(CodeUnknown, "no study belongs to the patient"), nil
	case row != nil && row.studies > maxCorrectedStudies:
		return refuse(CodeInvalid, "the patient has more than 10000 studies"), nil
	case r.Kind == CorrectPatient:
		return Result{}, nil
	case r.Patient == r.To:
		return refuse(CodeInvalid, "a patient cannot be merged into itself"), nil
	}
	return s.checkLiving(r.To, "the other patient")
}

// checkLiving refuses a patient that was merged into another one.
func (s *state) checkLiving(p PatientKey, who string) (Result, error) {
	to, err := s.rulings().living(p)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if to != p {
		return refuse(CodeRaced, who+" was merged into another one; name that one, or undo the merge first"), nil
	}
	return Result{}, nil
}

func (s *state) checkStudy(r *CorrectionRecord) (Result, error) {
	study, err := s.study(r.Study)
	if err != nil {
		return Result{}, err
	}
	if study == nil || study.instances == 0 {
		return refuse(CodeUnknown, "no such study, or it was moved into another one"), nil
	}
	if refusal, err := s.full(appendStudyTarget(nil, r.Study), r); err != nil || refusal.Code != CodeOK || r.Kind == CorrectStudy {
		return refusal, err
	}
	if follows, err := s.followsObjects(r); err != nil {
		return Result{}, err
	} else if follows {
		return s.checkAutomaticMove(study, r)
	}
	return s.checkLiving(r.To, "the other patient")
}

// follow brings the rows and indexes of what r corrects in line with the corrections in force; r was put among them or taken out.
// The change feed tells of each study, or of the series, that looks different.
func (s *state) follow(r *CorrectionRecord) error {
	if err := firstError(s.bringInLine(r), s.indexQuality()); err != nil || r.Kind != CorrectSeries && r.Kind != MoveSeries {
		return err
	}
	if r.Kind == MoveSeries {
		n, err := s.changeNumbered(ChangeCorrected, r.ToUID, "")
		if err := firstError(err, s.announceStrays(r, n)); err != nil {
			return err
		}
	}
	return s.change(ChangeCorrected, r.Study, r.Series)
}

func (s *state) bringInLine(r *CorrectionRecord) error {
	switch r.Kind {
	case CorrectPatient, MergePatient:
		at := r.Patient
		if r.Kind == MergePatient && r.Undone() {
			at = r.To
		}
		at, err := s.rulings().living(at)
		if err != nil {
			return s.fault(err)
		}
		studies, err := s.studiesOf(at)
		if err != nil {
			return err
		}
		if r.Kind == MergePatient {
			s.regrouped = append(s.regrouped, r.Patient, at)
		}
		if r.Kind == MergePatient && !r.Undone() { // living leads to the other patient already
			if studies, err = s.studiesOf(r.Patient); err != nil {
				return err
			}
		} else if r.Kind == MergePatient {
			if err := s.screenUnmerged(r, studies); err != nil {
				return err
			}
		}
		return s.identifyAgain(studies)
	case CorrectStudy, MoveStudy:
		study, err := s.study(r.Study)
		if study == nil || err != nil {
			return err
		}
		return s.identifyAgain([]*studyRow{study})
	case CorrectSeries:
		return s.describeSeries(r.series())
	case MoveSeries:
		return firstError(s.showCopy(r), s.placeAgain(r), s.swapImage(r))
	}
	return nil
}

// studiesOf returns the studies of a patient that have a served instance.
func (s *state) studiesOf(p PatientKey) ([]*studyRow, error) {
	keys, err := s.keysWith(appendKeyString(keyOf(tableByPatientID), clip(p.ID, maxIndexBytes)))
	if err != nil {
		return nil, err
	}
	var list []*studyRow
	for _, key := range keys {
		uid, _ := keyStringAt([]byte(key), 1)
		study, err := s.study(uid)
		if err != nil {
			return nil, err
		}
		if study != nil && study.patient == p {
			list = append(list, study)
		}
	}
	return list, nil
}

// keysWith returns the keys that begin with prefix, in order. It costs a look at everything that was written since base.
func (s *state) keysWith(prefix []byte) ([]string, error) {
	if s.err != nil {
		return nil, s.err
	}
	iter, err := s.base.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
	if err != nil {
		return nil, s.fault(fmt.Errorf("scan the catalog: %w", err))
	}
	defer iter.Close()
	there := map[string]bool{}
	for valid := iter.First(); valid; valid = iter.Next() {
		s.rowsRead++
		there[string(iter.Key())] = true
	}
	if err := iter.Error(); err != nil {
		return nil, s.fault(fmt.Errorf("scan the catalog: %w", err))
	}
	for _, writes := range []map[string][]byte{s.under, s.writes} {
		for key, value := range writes {
			if strings.HasPrefix(key, string(prefix)) {
				there[key] = value != nil
			}
		}
	}
	var keys []string
	for key, yes := range there {
		if yes {
			keys = append(keys, key)
		}
	}
	sort.Strings(keys)
	return keys, nil
}

// identifyAgain takes studies from their patients and gives them to those to whom the corrections in force give them, the oldest first: a
// patient has the attributes of its first study.
func (s *state) identifyAgain(studies []*studyRow) error {
	slices.SortFunc(studies, func(a, b *studyRow) int {
		if c := a.first.Compare(b.first); c != 0 {
			return c
		}
		return strings.Compare(a.uid, b.uid)
	})
	quality, err := s.withQuality(studies)
	if err != nil {
		return err
	}
	for _, study := range studies {
		if quality[study.uid] {
			if err := s.leaveQuality(study); err != nil {
				return err
			}
		}
		if err := s.leave(study); err != nil {
			return err
		}
	}
	for _, study := range studies {
		if err := s.identify(study); err != nil {
			return err
		}
		if err := s.join(study); err != nil {
			return err
		}
	}
	for _, study := range studies {
		if err := s.change(ChangeCorrected, study.uid, ""); err != nil {
			return err
		}
	}
	return nil
}

// leave takes a study out of its patient and of the indexes.
func (s *state) leave(study *studyRow) error {
	if study.instances == 0 {
		return nil
	}
	patient, err := s.patient(study.patient)
	if err != nil {
		return err
	}
	if patient == nil {
		return s.fault(fmt.Errorf("%w catalog: a study without its patient", ErrMalformed))
	}
	patient.studies--
	patient.series -= study.series
	patient.instances -= study.instances
	s.closePatient(patient)
	for _, key := range studyKeys(study) {
		s.delete(key)
	}
	return nil
}

// join undoes leave.
func (s *state) join(study *studyRow) error {
	if study.instances == 0 {
		return nil
	}
	patient, err := s.openPatient(study)
	if err != nil {
		return err
	}
	patient.studies++
	patient.series += study.series
	patient.instances += study.instances
	for _, key := range studyKeys(study) {
		s.mark(key)
	}
	return nil
}

// original is what a study or series had before it was corrected.
type original struct {
	patient    PatientKey
	patientSet []byte
	set        []byte // of the study or series itself
	names      []string
	modality   string
}

func (o *original) encode() []byte {
	b := appendPatientKey([]byte{rowVersion}, o.patient)
	b = appendString(appendBytes(appendBytes(b, o.patientSet), o.set), o.modality)
	b = appendUint(b, uint64(len(o.names)))
	for _, name := range o.names {
		b = appendString(b, name)
	}
	return b
}

func decodeOriginal(b []byte) (*original, error) {
	d := &decoder{b: b}
	o := d.original()
	return o, rowError("original", d)
}

func (d *decoder) original() *original {
	d.version(rowVersion)
	o := &original{patient: d.patientKey(), patientSet: d.bytes(maxAttributesBytes), set: d.bytes(maxAttributesBytes), modality: d.string(maxStringBytes)}
	for n := d.count(maxNames); n > 0; n-- {
		o.names = append(o.names, d.string(maxIndexBytes))
	}
	return o
}

// original returns what target had before it was corrected, nil when it never was.
func (c rulings) original(target []byte) (*original, error) {
	v, err := c.get(append(keyOf(tableOriginal), target...))
	if v == nil || err != nil {
		return nil, err
	}
	return decodeOriginal(v)
}

// identify gives a study the patient and the attributes that the corrections in force give it. It belongs to no patient then.
func (s *state) identify(study *studyRow) error {
	if any, err := s.corrected(); !any || err != nil {
		return err
	}
	target := appendStudyTarget(nil, study.uid)
	was, err := s.rulings().original(target)
	if err != nil {
		return s.fault(err)
	}
	if was == nil {
		was = &original{patient: study.patient, patientSet: study.patientSet, set: study.studySet, names: study.names}
	}
	id, err := s.rulings().identity(study.uid, was.patient)
	if err != nil {
		return s.fault(err)
	}
	now := id.applied(was)
	study.patient, study.patientSet, study.names = now.patient, now.patientSet, now.names
	study.studySet = overlaid(was.set, id.study)
	key := append(keyOf(tableOriginal), target...)
	if !id.replaced && id.patients == nil && id.study == nil {
		s.delete(key)
		return nil
	}
	s.set(key, was.encode())
	if !id.replaced {
		return nil
	}
	return s.indexMoves(study.uid, was.patient)
}

// samePatient reports whether an object that names a patient belongs where its study does.
func (s *state) samePatient(study *studyRow, named PatientKey) (bool, error) {
	if named == study.patient {
		return true, nil
	}
	if any, err := s.corrected(); !any || err != nil {
		return false, err
	}
	was, err := s.rulings().original(appendStudyTarget(nil, study.uid))
	if err == nil && was != nil && was.patient == named {
		return true, nil
	}
	if err != nil {
		return false, s.fault(err)
	}
	to, err := s.rulings().living(named)
	if err != nil {
		return false, s.fault(err)
	}
	return to == study.patient, nil
}

// undo applies an UndoCorrection.
func (s *state) undo(c UndoCorrection) (Result, error) {
	r, err := s.rulings().record(c.ID)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if r == nil {
		return refuse(CodeUnknown, "no correction has this ID"), nil
	}
	if r.Undone() {
		return Result{}, nil
	}
	if refusal, err := s.restore(r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	r.UndoneBy, r.UndoneAt, r.UndoneWhy = s.by, s.now, c.Why
	if r.UndoneAt.IsZero() {
		r.UndoneAt = time.Unix(0, 1).UTC() // a ring whose clock never ran
	}
	if r.item != nil {
		s.set(keyQC(r.QC, r.Version), r.item)
	}
	s.keepCorrection(r)
	target := r.target()
	if target == nil {
		return Result{}, s.announceDecided(r)
	}
	err = s.list(target, func(ids [][16]byte) [][16]byte {
		return slices.DeleteFunc(ids, func(id [16]byte) bool { return id == r.ID })
	})
	if err != nil {
		return Result{}, err
	}
	return Result{}, s.follow(r)
}
