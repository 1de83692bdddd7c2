package reports

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// The kinds of question about reports, besides identity.OtherPatient.
const (
	doubtStranger identity.Kind = "report-of-stranger"
	doubtIssuer   identity.Kind = "other-issuer"
)

// A location is what the catalog knows about the address of a report.
type location struct {
	// patient is the report's patient, after merges. own has all of the report's IDs in that form,
	// and linked the other identities of that person.
	patient     catalog.PatientKey
	own, linked []catalog.PatientKey
	studies     []string
	// strangers are other patients who have a study with the report's UID or accession number.
	strangers []catalog.PatientKey
	// contradicted is set if the report's study has another name and birth date.
	contradicted bool
	// mergedIn is set if the accession number is that of a study which came from another issuer.
	mergedIn bool
}

func (l location) doubtful() bool {
	return len(l.studies) == 0 && (len(l.strangers) > 0 || l.contradicted || l.mergedIn)
}

// locate finds the studies of a report by their UID, or else by accession number, or else by its
// order, or else by the document that it follows. A study must belong to the report's patient, or to a linked identity.
func (s *Service) locate(ctx context.Context, a address) (found location, err error) {
	for _, patient := range a.Patients {
		keys, err := s.cfg.Identity.Linked(ctx, patient)
		if err != nil {
			return found, err
		}
		found.own, found.linked = append(found.own, keys[0]), append(found.linked, keys[1:]...)
	}
	found.patient = found.own[0]

	if a.needsDocument() {
		a.StudyUID, a.Accessions, a.Definite = "", nil, false
	}
	if a.StudyUID != "" {
		if err := s.locateBy(ctx, a, key(dicom.StudyInstanceUID, a.StudyUID), &found); err != nil || len(found.studies) > 0 || found.doubtful() {
			return found, err
		}
	}
	for _, number := range a.Accessions {
		if err := s.locateBy(ctx, a, key(dicom.AccessionNumber, number), &found); err != nil || len(found.studies) > 0 {
			return found, err
		}
	}
	for _, number := range a.Accessions {
		if err := s.locateByOrder(ctx, a, number, &found); err != nil || len(found.studies) > 0 {
			return found, err
		}
	}
	if a.Document.Number == "" {
		return found, nil
	}
	numbers := a.Document.numbers()
	if a.Definite || a.StudyUID != "" {
		numbers = numbers[:1] // its parent is for another exam
	}
	uids, err := s.studiesWith(ctx, slices.Concat(found.own, found.linked), numbers...)
	for _, uid := range uids {
		e, err := s.exam(ctx, uid)
		if err == nil {
			err = s.admit(ctx, a, e, &found)
		}
		if err != nil {
			return found, err
		}
	}
	return found, err
}

// admit adds a study, unless the report describes another person. If it is the study that is in
// question, staff get the report of its patient, with the warning that the images have.
func (s *Service) admit(ctx context.Context, a address, e exam, l *location) error {
	if e.contradicts(a.Person) {
		isQuestioned, err1 := s.cfg.Identity.Questioned(ctx, s.reader(), e.served.StudyInstanceUID)
		patient, err2 := s.cfg.Identity.Traits(ctx, e.served.PatientKey)
		if err := cmp.Or(err1, err2); err != nil || !isQuestioned || e.rule.Conflict(a.Person.traits(), patient) {
			l.contradicted = true
			return err
		}
	}
	l.studies = append(l.studies, e.served.StudyInstanceUID)
	return nil
}

// locateBy adds the studies that have a UID or an accession number. Those of linked identities
// count only if the report's own IDs have none.
func (s *Service) locateBy(ctx context.Context, a address, k catalog.Key, found *location) error {
	var ofOwn, ofLinked []*catalog.Match
	byUID := k.Tag == dicom.StudyInstanceUID
	query := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{k}, Limit: studiesMax}
	for m, err := range s.reader().Search(ctx, s.cfg.Ring.AsSystem(), query) {
		switch {
		case err != nil:
			return err
		case m.Attributes.String(k.Tag) != k.Values[0]: // it has a further number, or the search saw a wildcard
		case slices.Contains(found.own, m.PatientKey), slices.Contains(a.Patients, m.PatientKey): // one in question follows no merge
			ofOwn = append(ofOwn, m)
		case slices.Contains(found.linked, m.PatientKey):
			ofLinked = append(ofLinked, m)
		case byUID || mayShareNumbers(m.PatientKey, found.patient):
			if isByChance, err := s.isByChance(ctx, a, k, m); err != nil {
				return err
			} else if !isByChance {
				found.strangers = appendNew(found.strangers, m.PatientKey)
			}
		}
	}
	var movedIn []exam
	for i, m := range slices.Concat(ofOwn, ofLinked) {
		if i == len(ofOwn) && len(found.studies) > 0 {
			break
		}
		e, err := s.exam(ctx, m.StudyInstanceUID)
		switch {
		case err != nil:
			return err
		case !byUID && isUnplaced(a, e, m.Attributes) && found.sharesNumbers(a, e, m.Attributes):
			movedIn = append(movedIn, e)
		case byUID || found.sharesNumbers(a, e, m.Attributes):
			if err := s.admit(ctx, a, e, found); err != nil {
				return err
			}
		case e.stored.PatientKey.Issuer != m.PatientKey.Issuer && mayShareIssuer(m.PatientKey, a.Patients[0]):
			found.mergedIn = true
		}
	}
	// A study that another hospital may have numbered is the last choice.
	if len(found.studies) > 0 || found.contradicted || len(movedIn) == 0 {
		return nil
	}
	ordered, err := s.orderedAs(ctx, k.Values[0], slices.Concat(a.Patients, found.own))
	for _, e := range movedIn {
		if !slices.ContainsFunc(ordered, func(uid string) bool { return uid != e.served.StudyInstanceUID }) {
			err = cmp.Or(err, s.admit(ctx, a, e, found))
		} else {
			found.mergedIn = true
		}
	}
	return err
}

// locateByOrder adds the patient's studies that fulfil the order with a number, although they have
// another accession number or none.
func (s *Service) locateByOrder(ctx context.Context, a address, number string, found *location) error {
	ids := slices.Concat(a.Patients, found.own)
	ordered, err := s.orderedAs(ctx, number, ids)
	if err != nil {
		return err
	}
	keys := []catalog.Key{key(dicom.AccessionNumber, number)}
	for _, uid := range ordered {
		keys = append(keys, key(dicom.StudyInstanceUID, uid))
	}
	if len(ordered) > 0 { // a grouped study may name the order by its UID alone
		keys = append(keys, key(dicom.PatientID, a.Patients[0].ID))
	}
	for _, k := range keys {
		if k.Tag == dicom.PatientID && len(found.studies) > 0 {
			break
		}
		for m, err := range s.reader().Search(ctx, s.cfg.Ring.AsSystem(), &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{k}, Limit: studiesMax}) {
			if err != nil {
				return err
			}
			uid, isOwn := m.StudyInstanceUID, slices.Contains(ids, m.PatientKey)
			if !isOwn || m.Attributes.String(dicom.AccessionNumber) == number || slices.Contains(found.studies, uid) {
				continue
			}
			if k.Tag == dicom.PatientID {
				refs, err := catalog.OrderRefsOf(ctx, s.reader(), uid)
				if err != nil && !status.IsNotFound(err) {
					return err
				} else if !slices.ContainsFunc(refs.UIDs, func(uid string) bool { return slices.Contains(ordered, uid) }) {
					continue
				}
			}
			numbers, err1 := s.numbersOf(ctx, uid)
			e, err2 := s.exam(ctx, uid)
			fulfils := slices.ContainsFunc(numbers, func(n catalog.OrderNumber) bool {
				return n.Number == number && (n.Issuer == "" || a.AccessionIssuer == "" || n.Issuer == a.AccessionIssuer)
			})
			if err = cmp.Or(err1, err2); err == nil && fulfils && (k.Tag != dicom.AccessionNumber || mayShareIssuer(e.stored.PatientKey, a.Patients[0]) && !isUnplaced(a, e, m.Attributes)) {
				err = s.admit(ctx, a, e, found)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// numbersOf returns the accession numbers of a study, and of the orders that it names by a UID.
func (s *Service) numbersOf(ctx context.Context, study string) ([]catalog.OrderNumber, error) {
	refs, err := catalog.OrderRefsOf(ctx, s.reader(), study)
	if status.IsNotFound(err) {
		return nil, nil
	} else if err != nil || s.cfg.Workflow == nil {
		return refs.Numbers(), err
	}
	numbers := refs.Numbers()
	entries, named, err := workflow.Orders{Service: s.cfg.Workflow}.Of(ctx, s.reader(), study)
	for _, entry := range slices.Concat(entries, named) {
		if number := workflow.NumberOf(entry); !refs.Names(number.Number) {
			numbers = append(numbers, number)
		}
	}
	return numbers, err
}

// furtherOrder returns the digest of a report's accession number, if the study has that number
// besides its own. The reports of two orders do not replace each other, whatever their procedures.
func (s *Service) furtherOrder(ctx context.Context, a address, study string) (string, error) {
	numbers, err := s.numbersOf(ctx, study)
	i := slices.IndexFunc(numbers, func(n catalog.OrderNumber) bool { return slices.Contains(a.Accessions, n.Number) })
	if i <= 0 {
		return "", err
	}
	return digestOf(numbers[i].Number), err
}

// isUnplaced reports whether another hospital than a report's may have numbered a study. That is so if the
// study was moved in from another issuer, or came under another ID and names no issuer at all.
func isUnplaced(a address, e exam, study *dicom.Dataset) bool {
	was := e.stored.PatientKey
	if was.Issuer != "" || a.Patients[0].Issuer == "" {
		return e.move != "" && !mayShareIssuer(was, a.Patients[0])
	}
	return len(dicom.ItemsOf(study, dicom.IssuerOfAccessionNumberSequence)) == 0 &&
		!slices.ContainsFunc(a.Patients, func(p catalog.PatientKey) bool { return p.ID == was.ID })
}

// isByChance reports whether another patient's study only happens to have a report's accession number.
// It then came from another hospital, and the report's patient has an order of their own with that number.
func (s *Service) isByChance(ctx context.Context, a address, k catalog.Key, m *catalog.Match) (bool, error) {
	if k.Tag != dicom.AccessionNumber {
		return false, nil
	}
	e, err := s.exam(ctx, m.StudyInstanceUID)
	if err != nil || mayShareIssuer(e.stored.PatientKey, a.Patients[0]) {
		return false, err
	}
	ordered, err := s.orderedAs(ctx, k.Values[0], a.Patients)
	return len(ordered) > 0 && !slices.Contains(ordered, m.StudyInstanceUID), err
}

// orderedAs returns the UIDs of the studies that the worklist has for a patient under an accession number.
func (s *Service) orderedAs(ctx context.Context, number string, ids []catalog.PatientKey) (uids []string, err error) {
	if s.cfg.Workflow == nil {
		return nil, nil
	}
	entries, err := workflow.Orders{Service: s.cfg.Workflow}.Numbered(ctx, number)
	for _, entry := range entries {
		if err := s.cfg.Workflow.FollowPatient(ctx, entry); err != nil {
			return nil, err
		}
		named := catalog.PatientKey{ID: entry.String(dicom.PatientID), Issuer: entry.String(dicom.IssuerOfPatientID)}
		if slices.ContainsFunc(ids, func(id catalog.PatientKey) bool { return catalog.SameID(named, id) }) {
			uids = append(uids, entry.String(dicom.StudyInstanceUID))
		}
	}
	return uids, err
}

// sharesNumbers reports whether the accession numbers of a report and a study have one issuer.
// Where none is named, it is that of the Patient ID. A merge does not change who issued a number.
func (l *location) sharesNumbers(a address, e exam, study *dicom.Dataset) bool {
	for _, item := range dicom.ItemsOf(study, dicom.IssuerOfAccessionNumberSequence) {
		named := catalog.PatientKey{Issuer: item.String(dicom.LocalNamespaceEntityID)}
		switch {
		case named.Issuer == "":
		case a.AccessionIssuer != "" && named.Issuer != a.AccessionIssuer:
			return false
		case slices.ContainsFunc(slices.Concat(a.Patients, l.linked), func(p catalog.PatientKey) bool { return p.Issuer == named.Issuer }):
			return mayShareIssuer(named, a.Patients[0])
		}
	}
	if e.move != "" || e.stored.PatientKey.Issuer == "" {
		return mayShareIssuer(e.served.PatientKey, a.Patients[0]) || e.served.PatientKey == l.patient
	}
	return mayShareIssuer(e.stored.PatientKey, a.Patients[0])
}

// mayShareNumbers reports whether two patients may be of one hospital. Between hospitals, equal
// accession numbers are a coincidence.
func mayShareNumbers(a, b catalog.PatientKey) bool {
	return mayShareIssuer(a, b) || a.ID == b.ID
}

func mayShareIssuer(a, b catalog.PatientKey) bool {
	return a.Issuer == b.Issuer || a.Issuer == "" || b.Issuer == ""
}

// raise asks quality control about a report whose study is in doubt.
func (s *Service) raise(ctx context.Context, a address, found location) error {
	if !found.doubtful() {
		return nil
	}
	d := identity.Doubt{Message: a.Message, Patients: []catalog.PatientKey{found.patient}}
	switch {
	case found.contradicted:
		d.Kind = doubtStranger
		d.Why = "A report has this patient's ID, but describes another person than its study. " +
			"The report waits. Correct the patient if the study is wrong, or else have the report sent again with the right ID."
	case found.mergedIn:
		d.Kind = doubtIssuer
		d.Why = "A report has the accession number of a study that this patient got by a merge or a move from another issuer. The report waits for its own images. " +
			"If it is for that study, have it sent again with the Study Instance UID or the former Patient ID."
	default:
		d.Kind, d.Patients = identity.OtherPatient, append(d.Patients, found.strangers...)
		d.Why = "A report for the first patient has the Study Instance UID or accession number of another patient's study. " +
			"The report waits. It is stored once the study is corrected, or the patients are merged or linked."
	}
	return s.cfg.Identity.Raise(ctx, d)
}
