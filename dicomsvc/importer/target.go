package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// An Address names a local patient, study or order. With a study or an order, Patient is optional,
// and must then be its patient.
type Address struct {
	// Patient matches any issuer if it names none and the ID is unique.
	Patient catalog.PatientKey
	// Study is a Study Instance UID, and Order is the accession number of a worklist entry.
	Study, Order string
	// NoIssuer makes Patient match only the patient without an issuer.
	NoIssuer bool
	// Former is the patient for whom the files were sent. If that one was merged into Patient, the files name
	// it and follow the merge. So they return if the merge is undone.
	Former catalog.PatientKey
}

// names reports whether key can be the patient of the address.
func (a Address) names(key catalog.PatientKey) bool {
	return admits(a.Patient, key) && (!a.NoIssuer || key.Issuer == "")
}

// A Target is what the archive knows about an Address.
type Target struct {
	Subject
	key                   catalog.PatientKey
	patient, study, order *dicom.Dataset // study and order may be nil
	former                Former
}

// An AddressError says that an Address does not name exactly one target.
type AddressError struct {
	text string
	kind error
}

func (e *AddressError) Error() string { return e.text }

// Unwrap returns status.ErrNotFound or status.ErrMalformed.
func (e *AddressError) Unwrap() error { return e.kind }

func notFound(text string) error { return &AddressError{text, status.ErrNotFound} }
func unclear(text string) error  { return &AddressError{text, status.ErrMalformed} }

// identityTags are the attributes that an imported object takes from its local patient.
var identityTags = []dicom.Tag{dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex}

// Resolve looks an Address up with the rights and limits of the principal. A patient who has no
// study yet is found on the worklist, or in the ADT messages. Errors: *AddressError, ErrDenied.
func (s *Service) Resolve(ctx context.Context, p catalog.Principal, a Address) (*Target, error) {
	t := &Target{}
	var found *dicom.Dataset
	var err error
	switch {
	case a.Study != "" && a.Order != "":
		return nil, unclear("name a study or an order, not both")
	case a.Study != "":
		if t.study, err = s.findStudy(ctx, p, a.Study); t.study == nil && err == nil {
			err = notFound("no study has that UID; osteon study list shows the studies")
		}
		found = t.study
	case a.Order != "":
		if t.order, err = s.findOrder(ctx, p, a); err == nil && t.order.String(dicom.StudyInstanceUID) != "" {
			t.study, err = s.findStudy(ctx, p, t.order.String(dicom.StudyInstanceUID))
		}
		if found = t.order; err == nil && t.study != nil {
			if found = t.study; !admits(patientOf(t.order), patientOf(t.study)) {
				err = unclear("the order's study belongs to another patient; correct one of them, or name the study")
			}
		}
	case a.Patient.ID != "":
		found, err = s.findPatient(ctx, p, a)
	default:
		return nil, unclear("name a patient, a study or an order")
	}
	if err == nil && t.study != nil && (t.order != nil || a.Patient.ID != "") {
		err = s.checkStudy(ctx, p, t.study)
	}
	if err != nil {
		return nil, err
	}
	if t.key = patientOf(found); a.Patient.ID != "" && !a.names(t.key) {
		return nil, unclear("the study belongs to another patient than the one named; check both")
	}
	if t.study == nil && t.order != nil {
		t.key.Issuer = cmp.Or(t.key.Issuer, s.cfg.Issuer) // as the modality's images will get it
	}
	t.patient = dicom.ItemWith(dicom.PatientID, t.key.ID)
	if t.key.Issuer != "" {
		t.patient.SetStrings(dicom.IssuerOfPatientID, t.key.Issuer)
	}
	for _, tag := range identityTags {
		t.patient.SetStrings(tag, found.String(tag))
	}
	if t.Subject = subjectOf(t.patient); t.study != nil || t.order != nil {
		t.Subject = subjectOf(found)
		t.Patient = patientText(t.key)
	}
	if t.study != nil {
		err = s.uncorrect(ctx, t)
	} else if t.order == nil {
		t.former, err = FormerOf(ctx, s.cfg.Catalog, a.Former, t.key)
	}
	return t, err
}

// uncorrect gives a target the traits that its study has without the corrections of its patient. These
// apply at each read, so the undoing of a wrong one then reaches an imported document too.
func (s *Service) uncorrect(ctx context.Context, t *Target) error {
	claim, err := s.cfg.Catalog.Claim(ctx, t.study.String(dicom.StudyInstanceUID))
	if status.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	traits := claim.Own
	if claim.Named != t.key {
		merged, err := s.cfg.Catalog.PatientCorrections(ctx, claim.Named)
		i := slices.IndexFunc(merged, func(c *catalog.CorrectionRecord) bool { return c.Kind == catalog.MergePatient && c.To == t.key })
		if i < 0 || err != nil {
			return err
		}
		if given := catalog.TraitsOf(merged[i].PatientAttributes); given.Name != "" {
			traits = given
		}
	}
	if (claim.Moved() || claim.Named != t.key) && catalog.RuleOf(s.cfg.Catalog).Conflict(traits, claim.Filed) {
		return nil // neither the images nor the patient are described so, and the document would raise a question
	}
	for i, value := range []string{traits.Name, traits.BirthDate, traits.Sex} {
		t.study.SetStrings(identityTags[i], value)
	}
	return nil
}

// admits reports whether key is the patient that somebody has named, perhaps without the issuer.
func admits(named, key catalog.PatientKey) bool {
	return named.ID == key.ID && (named.Issuer == "" || named.Issuer == key.Issuer)
}

func keyOf(tag dicom.Tag, value string) []catalog.Key {
	return []catalog.Key{{Tag: tag, VR: dicom.VROf(tag), Values: []string{value}}}
}

// search returns the matches whose attribute has exactly the value, each with its patient's issuer.
func (s *Service) search(ctx context.Context, p catalog.Principal, level catalog.Level, tag dicom.Tag, value string) (found []*dicom.Dataset, err error) {
	for m, err := range verdict.Aside(s.cfg.Query.Search(ctx, p, &catalog.Query{Level: level, Keys: keyOf(tag, value), Limit: matchesMax})) {
		if err != nil {
			return nil, err
		}
		if m.PatientKey.Issuer != "" {
			m.Attributes.SetStrings(dicom.IssuerOfPatientID, m.PatientKey.Issuer)
		}
		if m.Attributes.String(tag) == value {
			found = append(found, m.Attributes)
		}
	}
	return found, nil
}

// scheduled returns the worklist entries whose attribute has exactly the value.
func (s *Service) scheduled(ctx context.Context, p catalog.Principal, tag dicom.Tag, value string) (found []*dicom.Dataset, err error) {
	for entry, err := range s.cfg.Workflow.Worklist(ctx, p, keyOf(tag, value), catalog.Extended{}) {
		if err != nil {
			return nil, err
		}
		if entry.String(tag) == value {
			if found = append(found, entry); len(found) == matchesMax {
				break
			}
		}
	}
	return found, nil
}

// findStudy returns nil if there is no such study.
func (s *Service) findStudy(ctx context.Context, p catalog.Principal, uid string) (*dicom.Dataset, error) {
	if !dicom.UsableUID(uid) {
		return nil, unclear("the study must be named by its Study Instance UID, such as 1.2.840.113619.2.55")
	}
	found, err := s.search(ctx, p, catalog.LevelStudy, dicom.StudyInstanceUID, uid)
	if len(found) == 0 {
		return nil, err
	}
	return found[0], nil
}

func (s *Service) findOrder(ctx context.Context, p catalog.Principal, a Address) (*dicom.Dataset, error) {
	found, err := s.scheduled(ctx, p, dicom.AccessionNumber, a.Order)
	if err != nil {
		return nil, err
	}
	if a.Patient.ID != "" {
		found = slices.DeleteFunc(found, func(d *dicom.Dataset) bool { return !a.names(patientOf(d)) })
	}
	if len(found) == 0 {
		return nil, notFound("no such order is on the worklist; if its exam is done, name the study instead")
	}
	if slices.ContainsFunc(found, func(d *dicom.Dataset) bool { return patientOf(d) != patientOf(found[0]) }) {
		return nil, unclear("orders of several patients have that accession number; name the patient too")
	}
	return found[0], nil
}

// patientsAt looks among the patients with studies, those with orders and those whom ADT has named.
func (s *Service) patientsAt(ctx context.Context, p catalog.Principal, a Address) ([]*dicom.Dataset, error) {
	found, err := s.search(ctx, p, catalog.LevelPatient, dicom.PatientID, a.Patient.ID)
	if err == nil && s.cfg.Guard.Permits(p, access.Worklist) {
		var orders []*dicom.Dataset
		orders, err = s.scheduled(ctx, p, dicom.PatientID, a.Patient.ID)
		for _, entry := range orders {
			if patientOf(entry).Issuer == "" && s.cfg.Issuer != "" {
				entry = entry.Clone()
				entry.SetStrings(dicom.IssuerOfPatientID, s.cfg.Issuer)
			}
			found = append(found, entry)
		}
	}
	found = slices.DeleteFunc(found, func(d *dicom.Dataset) bool { return !a.names(patientOf(d)) })
	if err == nil && s.cfg.Guard.PermitsAll(p, access.Query) {
		found, err = s.admitted(ctx, a, found)
	}
	return found, err
}

// findPatient returns the patient of an address. A bare ID must be unique.
func (s *Service) findPatient(ctx context.Context, p catalog.Principal, a Address) (*dicom.Dataset, error) {
	found, err := s.patientsAt(ctx, p, a)
	if err != nil {
		return nil, err
	}
	choices := map[string]bool{}
	for _, d := range found {
		choices["ID^^^"+patientOf(d).Issuer] = true
	}
	switch {
	case len(found) == 0:
		return nil, notFound("no patient with a study or an order has that ID, and no ADT message names it; check the ID and its issuer, or schedule an order for a new patient first")
	case len(choices) > 1:
		forms := strings.Join(slices.Sorted(maps.Keys(choices)), " or ")
		return nil, unclear(fmt.Sprintf("several patients have that ID; write it as %s (ID^^^ names a patient without an issuer)", forms))
	}
	return s.undoubted(ctx, p, found)
}

// admitted adds to found the other patients of an address whom ADT messages have named.
func (s *Service) admitted(ctx context.Context, a Address, found []*dicom.Dataset) (_ []*dicom.Dataset, err error) {
	keys := []catalog.PatientKey{a.Patient}
	switch {
	case a.NoIssuer || a.Patient.Issuer != "":
	case s.cfg.Ring == nil:
		keys[0].Issuer = s.cfg.Issuer
	default:
		keys, err = adt.WithID(ctx, s.cfg.Ring, a.Patient.ID)
	}
	for _, key := range keys {
		r, err := adt.Current(ctx, s.cfg.Catalog.Reader, key)
		if err != nil {
			return nil, err
		}
		isKnown := slices.ContainsFunc(found, func(d *dicom.Dataset) bool { return patientOf(d) == key })
		if v := r.Values; r.Key == key && v[dicom.PatientName] != "" && !isKnown {
			found = append(found, dicom.ItemWith(dicom.PatientID, key.ID, dicom.IssuerOfPatientID, key.Issuer,
				dicom.PatientName, v[dicom.PatientName], dicom.PatientBirthDate, v[dicom.PatientBirthDate], dicom.PatientSex, v[dicom.PatientSex]))
		}
	}
	return found, err
}
