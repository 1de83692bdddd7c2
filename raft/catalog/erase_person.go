package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/erasure/plant"
)

// From EditionIdentity on, an erasure is bound to the person whose studies it names.
//
//	tableBound  request [16] | study -> the study's patient at the request, as in tableOriginal
const (
	tableBound table = 0x7f

	numberForgetPerson commandNumber = 64

	// exceptionsMax bounds the different exceptions of one erasure.
	exceptionsMax = 32
	// forgottenMax bounds the merged IDs of one person.
	forgottenMax = 65536

	erasedWhy = "erased"
)

// The reasons for which an erasure keeps a study, and its other exceptions.
const (
	keptChanged   = "the study's patient has changed since the request"
	keptDoubted   = "the study may hold another person's images; answer its question in quality control, and ask again"
	leftInPacks   = "Images of the patient were deleted from another patient's study. Old copies of its packs can still be read."
	leftOriginal  = "Objects that were given to another patient may have this patient's name in their originals. Only curators and admins can read those."
	keptImages    = "Images with the patient's ID in another patient's study were kept: "
	leftRegrouped = "The patient was merged after the request, so their orders, messages and corrections were kept. Ask again."
	leftPassedOn  = "The patient was once merged into another. Links and sends of that time may store this patient's name until they expire. They do not show it."
	leftLinked    = "The patient was linked to other identities that have studies. Each needs its own erasure."
	leftDuplicate = "Another patient is likely the same person, and was kept. Nobody had decided on that. If it is so, that patient needs an erasure too."
)

// ForgetPerson ends the erasure of a patient: it empties the corrections that name one of the IDs.
// It does nothing if one of them has a study again.
type ForgetPerson struct {
	Request [16]byte
	IDs     []PatientKey
	// Linked is set if the person had other identities with studies.
	Linked bool
	// HasDuplicate is set if another patient is likely the same person. It needs edition 7.
	HasDuplicate bool
}

func (ForgetPerson) number() commandNumber { return numberForgetPerson }

func (c ForgetPerson) edition() int {
	if c.HasDuplicate {
		return EditionVerdicts
	}
	return EditionIdentity
}

func (c ForgetPerson) check() (err error) {
	for i, id := range c.IDs {
		if err = firstError(err, checkPatient(id)); id.ID == "" || i == forgottenMax {
			return invalid("ForgetPerson.IDs", "want up to 65536 patients with an ID")
		}
	}
	return err
}

// append writes: version u8 | request [16] | flags u8: 1 linked, 2 duplicate | count | patients
func (c ForgetPerson) append(b []byte, _ *blobWriter) []byte {
	b = appendUint(append(append(append(b, doubtVersion), c.Request[:]...), bit(c.Linked)|bit(c.HasDuplicate)<<1), uint64(len(c.IDs)))
	for _, id := range c.IDs {
		b = appendPatientKey(b, id)
	}
	return b
}

func decodeForgetPerson(d *decoder) (c ForgetPerson) {
	d.fixed(c.Request[:])
	flags := d.byte()
	c.Linked, c.HasDuplicate = flags&1 != 0, flags&2 != 0
	for n := d.count(forgottenMax); n > 0 && !d.bad; n-- {
		c.IDs = append(c.IDs, d.patientKey())
	}
	return c
}

// PersonNote is what ErasedStudy.Study holds in the note about the patient of a request.
func PersonNote(request [16]byte) string { return fmt.Sprintf("person of request %x", request) }

func keyBound(r *RequestRecord, study string) []byte {
	return append(keyID(tableBound, r.ID), study...)
}

func (r *RequestRecord) except(text string) {
	if !slices.Contains(r.Exceptions, text) && len(r.Exceptions) < exceptionsMax {
		r.Exceptions = append(r.Exceptions, text)
	}
}

// Regrouped reports whether a merge since the request leaves open who its patient is.
func (r *RequestRecord) Regrouped() bool { return slices.Contains(r.Exceptions, leftRegrouped) }

// KeptImages reports whether the erasure has left images of its patient in other patients' studies.
func (r *RequestRecord) KeptImages() bool {
	return slices.ContainsFunc(r.Exceptions, func(text string) bool { return strings.HasPrefix(text, keptImages) })
}

// bind notes whose the studies of an erasure are. With a history, it notes whose they were at the request.
func (s *state) bind(r *RequestRecord, past *history) error {
	if r.Kind != EraseStudies {
		return nil
	}
	for _, uid := range r.Studies {
		study, err := s.study(uid)
		if err != nil {
			return err
		}
		if study == nil || r.OfPerson && study.patient != r.Patient { // then the request's patient counts
			continue
		}
		was := &original{patient: study.patient, patientSet: study.patientSet, names: study.names}
		if past != nil {
			if was, err = past.patientAt(s.rulings(), study, r.At); err != nil {
				return s.fault(err)
			}
		}
		s.set(keyBound(r, uid), was.encode())
	}
	return nil
}

// An erasure is one step of a request from EditionIdentity on.
type erasure struct {
	*state
	r *RequestRecord
	// strays are the stray instances of the whole archive.
	strays []stray
	// merged and unmerged are set if a merge of the patient was made or undone since the request.
	merged, unmerged bool
	// isMergedAway is set if the patient's ID is merged into another one.
	isMergedAway bool
}

type stray struct {
	QCItem
	patient PatientKey
	// isUnsure is set if the instance may also be its study's patient's. No erasure deletes it.
	isUnsure bool
}

// strayOf judges an instance in question. It returns false if that is its study's patient's.
func (s *state) strayOf(item QCItem, in *Instance) (stray, bool, error) {
	o, err := s.ownership(in)
	if o == nil {
		return stray{}, false, err
	}
	if w, err := o.whose(in); w.Stray || err != nil || !s.hasVerdicts() {
		return stray{QCItem: item, patient: w.Patient}, w.Stray, err
	}
	other, isAsked, err := o.otherAddressee(in)
	if !isAsked {
		return stray{}, false, err
	}
	made, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, o.series.study))
	return stray{item, other, true}, o.wasMovedAway(made), err
}

// newErasure returns nil before EditionIdentity.
func (s *state) newErasure(r *RequestRecord) (*erasure, error) {
	if able, err := s.reached(EditionIdentity); !able || err != nil {
		return nil, err
	}
	e := &erasure{state: s, r: r}
	questions, err := s.patientQuestions()
	for _, item := range questions {
		v, err := s.version(item.Version)
		if v != nil && err == nil {
			found, isStray, failed := s.strayOf(item, v.in)
			if err = failed; isStray {
				e.strays = append(e.strays, found)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	if !r.OfPerson || err != nil {
		return e, err
	}
	return e, e.readMerges()
}

// readMerges looks at all merges that lead to the patient.
func (e *erasure) readMerges() error {
	living, err := e.rulings().living(e.r.Patient)
	e.isMergedAway = living != e.r.Patient
	e.merged = e.isMergedAway
	for ids := []PatientKey{e.r.Patient}; len(ids) > 0 && err == nil; ids = ids[1:] {
		var merges []*CorrectionRecord
		merges, err = rowsWith(e.state, keyMergedInto(ids[0]), func(key, _ []byte) (*CorrectionRecord, error) {
			return e.rulings().record([16]byte(key[len(key)-16:]))
		})
		for _, c := range merges {
			switch {
			case c == nil:
			case c.Undone():
				e.unmerged = e.unmerged || e.mayFollow(c.UndoneAt, e.r.At) && !c.At.After(e.r.At)
			case c.Patient != e.r.Patient:
				e.merged, ids = e.merged || e.mayFollow(c.At, e.r.At), append(ids, c.Patient)
			}
		}
	}
	return err
}

// spares returns why a study must stay, or "". study is nil if a migration has yet to copy it.
func (e *erasure) spares(uid string, study *studyRow) (string, error) {
	if e == nil || plant.Is(plant.ErasureNotBound) {
		return "", nil
	}
	if study == nil {
		mayBeOthers := e.unmerged || e.isMergedAway && e.hasVerdicts()
		if mayBeOthers && e.hasVerdicts() { // another erasure may have come first
			if gone, err := e.entombed([]string{uid}); gone || err != nil {
				return "", err
			}
		}
		if mayBeOthers {
			return keptChanged, nil
		}
		if held, err := e.held(uid); held || err != nil || !e.r.OfPerson {
			return "", err
		}
		return "", e.entomb(&Removal{Study: uid}, erasedWhy, nil)
	}
	if changed, err := e.hasChanged(study); changed || err != nil {
		return keptChanged, err
	}
	doubted, err := e.rulings().doubted(uid)
	if e.r.OfPerson && (doubted || slices.ContainsFunc(e.strays, func(in stray) bool { return in.StudyInstanceUID == uid })) {
		return keptDoubted, err
	}
	return "", err
}

// hasChanged reports whether a study has become another person's since the request.
func (e *erasure) hasChanged(study *studyRow) (bool, error) {
	row, err := e.get(keyBound(e.r, study.uid))
	was := &original{patient: e.r.Patient}
	if row != nil {
		was, err = decodeOriginal(row)
	}
	if err != nil {
		return false, e.fault(err)
	}
	if e.r.OfPerson && e.hasVerdicts() && e.namesNobody(e.r.Patient.ID) { // an earlier release took the request
		return true, nil
	}
	if row == nil && !e.r.OfPerson {
		return false, nil
	}
	if row == nil && e.isMergedAway && e.hasVerdicts() { // nothing says whom the request meant
		return true, nil
	}
	if e.merged && e.hasVerdicts() { // the merge may have ended a doubt, as if the study were the patient's
		c, err := e.rulings().claim(study)
		if err != nil || !c.Moved() && c.Doubt.Kind == 0 && e.mayFollow(c.Doubt.At, e.r.At) {
			return true, e.fault(err)
		}
		if e.isMergedAway && c.Moved() && c.Named != e.r.Patient { // only the merge makes that ID the patient's
			return true, nil
		}
	}
	same, err := e.rulings().samePerson(was.patient, likenessOf(was.names, was.patientSet), study)
	return !same, err
}

// finish deletes the patient's stray instances, and asks the services to remove their records. It is not
// done while the daily limit stops it.
func (e *erasure) finish() (done bool, err error) {
	if e == nil || !e.r.OfPerson {
		return true, nil
	}
	own := map[string][]string{}
	for _, in := range e.strays {
		if in.patient != e.r.Patient {
			continue
		}
		m, err1 := e.rulings().misfit(in.StudyInstanceUID, in.Version)
		versions, err2 := e.membersOf(in.SOPInstanceUID)
		if err := firstError(err1, err2); err != nil {
			return false, err
		}
		// An ID alone may be a typing error, and the approvers knew of no later instance.
		if m != misfitBoth || in.isUnsure || len(versions) > 1 || e.mayFollow(in.At, e.r.At) || e.merged {
			e.r.except(keptImages + "answer their question in quality control.")
		} else {
			own[in.StudyInstanceUID] = append(own[in.StudyInstanceUID], in.SOPInstanceUID)
		}
	}
	for _, study := range slices.Sorted(maps.Keys(own)) {
		switch result, err := e.removeNow(Delete{Removal: Removal{Study: study, Instances: own[study]}, Why: erasedWhy, Shown: true}); {
		case err != nil || result.Code == CodeLimited:
			return false, err
		case result.Code != CodeOK:
			e.r.except(keptImages + result.Detail + ".")
		default:
			e.r.Instances += len(own[study])
			e.r.except(leftInPacks)
		}
	}
	if e.merged {
		e.r.except(leftRegrouped)
		return true, nil
	}
	return true, e.putErased(PersonNote(e.r.ID), e.r.Patient)
}

// unbind forgets the person of a request that has ended.
func (s *state) unbind(r *RequestRecord) error {
	r.Patient = PatientKey{}
	return s.deleteAll(keyID(tableBound, r.ID))
}

func (c ForgetPerson) applyTo(s *state) (Result, error) {
	erased := map[PatientKey]bool{}
	for _, id := range c.IDs {
		if row, err := s.patient(id); err != nil || row != nil && row.studies > 0 {
			return Result{}, err
		}
		erased[id] = true
	}
	all, err1 := s.correctionsAbout(c.IDs)
	r, err2 := s.request(c.Request)
	if err := firstError(err1, err2); err != nil {
		return Result{}, err
	}
	passedOn := s.blankPassedOn(all, erased)
	var inOriginals bool
	for _, made := range all {
		named, err := s.tookFrom(made, erased)
		if inOriginals = inOriginals || named; err == nil && (named || erased[made.Patient] || erased[made.To]) {
			err = s.blank(made, erased)
		}
		if err != nil {
			return Result{}, err
		}
	}
	for _, id := range c.IDs {
		if err := s.forgetMovesFrom(id); err != nil {
			return Result{}, err
		}
	}
	if r == nil { // a restored ring has no requests
		return Result{}, nil
	}
	if inOriginals {
		r.except(leftOriginal)
	}
	if passedOn {
		r.except(leftPassedOn)
	}
	if c.Linked {
		r.except(leftLinked)
	}
	if c.HasDuplicate {
		r.except(leftDuplicate)
	}
	r.Forgotten, r.Epoch = true, 0
	s.keepRequest(r)
	return Result{}, nil
}

// blankPassedOn removes the values that messages gave to a survivor while an erased patient was wrongly
// merged into it. The unmerge has undone those corrections, and they may describe the erased patient.
func (s *state) blankPassedOn(all []*CorrectionRecord, erased map[PatientKey]bool) (found bool) {
	for _, merge := range all {
		if merge.Kind != MergePatient || !erased[merge.Patient] || erased[merge.To] {
			continue
		}
		for _, r := range all {
			if r.Kind == CorrectPatient && r.Ahead && r.Undone() && r.Patient == merge.To && r.Number > merge.Number && !r.At.After(merge.UndoneAt) {
				r.Why, r.Patient, r.PatientAttributes, r.names = erasedWhy, PatientKey{}, nil, nil
				s.keepCorrection(r)
				found = true
			}
		}
	}
	return found
}

// tookFrom reports whether a correction may have left objects that name the patients to another.
func (s *state) tookFrom(r *CorrectionRecord, patients map[PatientKey]bool) (bool, error) {
	if r.Kind == MergePatient { // objects may have come under the survivor's name
		return patients[r.To] && !patients[r.Patient], nil
	}
	if r.Kind != MoveStudy && r.Kind != MoveSeries {
		return false, nil
	}
	uid := cmp.Or(r.stored, r.Study)
	study, err1 := s.study(uid)
	was, err2 := s.rulings().founder(uid, study)
	if err := firstError(err1, err2); err != nil {
		return false, s.fault(err)
	}
	if was == nil {
		return false, nil
	}
	asked, err := s.namedBy(r.Version)
	return patients[r.To] || !r.Undone() && (patients[was.patient] || patients[asked]), err
}

// blank removes the erased patients from a correction, and ends it if it has no meaning without them.
func (s *state) blank(r *CorrectionRecord, erased map[PatientKey]bool) (err error) {
	r.Why, r.UndoneWhy = erasedWhy, ""
	if erased[r.Patient] || erased[r.To] {
		if !r.Undone() && r.Kind != MoveSeries {
			r.UndoneBy, r.UndoneAt = s.by, cmp.Or(s.now, time.Unix(0, 1).UTC())
			err = s.list(r.target(), func(ids [][16]byte) [][16]byte {
				return slices.DeleteFunc(ids, func(id [16]byte) bool { return id == r.ID })
			})
		}
		s.delete(append(keyMergedInto(r.To), r.ID[:]...))
		r.Patient, r.To, r.PatientAttributes, r.names = PatientKey{}, PatientKey{}, nil, nil
	}
	s.keepCorrection(r)
	return err
}
