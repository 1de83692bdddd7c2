package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file compares the person in a file with the patient who is to get it.

// A Likeness says whether a file describes the chosen patient.
type Likeness struct {
	// Verdict is same, different or unsure, and Why gives the evidence.
	Verdict string `json:"verdict"`
	Why     string `json:"why"`
	// NeedsConsent is set unless the verdict is same. The import then needs same_person.
	NeedsConsent bool `json:"needs_consent,omitempty"`
}

// Compare returns the Likeness of each subject with the patient of an address. Errors: those of Resolve.
func (s *Service) Compare(ctx context.Context, p catalog.Principal, a Address, subjects []Subject) ([]Likeness, error) {
	t, err := s.Resolve(ctx, p, a)
	if err != nil {
		return nil, err
	}
	rule, list := catalog.RuleOf(s.cfg.Catalog), make([]Likeness, len(subjects))
	for i, subject := range subjects {
		c := rule.Compare(subject.traits(), t.traits())
		list[i] = Likeness{c.Verdict.String(), c.Why(), !c.IsSame()}
	}
	return list, nil
}

// Admit returns status.ErrConflict unless a study describes the patient who is to get
// it. If the caller has confirmed that they are one, it records that in the audit log instead.
func (s *Service) Admit(ctx context.Context, p catalog.Principal, study string, own catalog.Traits, to Identity, isConfirmed bool) error {
	compared := catalog.RuleOf(s.cfg.Catalog).Compare(own, to.Traits)
	if compared.IsSame() {
		return nil
	}
	if !isConfirmed {
		return fmt.Errorf("%w: %s", status.ErrConflict, otherPerson(compared))
	}
	action := access.Store // whoever may import or fetch may also confirm
	if s.cfg.Guard.Permits(p, access.Curate) {
		action = access.Curate
	}
	c, err := s.cfg.Guard.Begin(p, action)
	c.Operation, c.Study, c.Patient = "confirm that an outside study is the patient's", study, to.PatientKey
	c.End(ctx, err)
	return err
}

func otherPerson(c catalog.Comparison) string {
	return "the study may be another person's than the chosen patient's. " + c.Why() +
		" Choose the right patient, or confirm with --same-person (same_person in the API)"
}

// checkPatient refuses to split a study between two patients, and to give another person's file to the
// chosen patient. It returns a warning if the file may go to another person.
func (r *run) checkPatient(ctx context.Context, header *dicom.Dataset, held holding) (warning string, err error) {
	own, t := subjectOf(header), r.target
	isAnothers := held.study != nil && held.study.PatientKey != t.key && (t.former.ID == "" || held.study.PatientKey != t.former.PatientKey)
	switch compared := catalog.RuleOf(r.cfg.Catalog).Compare(own.traits(), t.traits()); {
	case t.key.ID == "":
		return "", errors.New("the named study has no patient ID to file this study under; name a patient")
	case isAnothers && r.isOutside:
		return "", errTakenUID
	case isAnothers:
		return "", errors.New("the archive has this study under another patient; move it with osteon study move")
	case compared.IsSame():
		return "", nil
	case r.preview:
	case !r.isConfirmed:
		return "", errors.New(otherPerson(compared))
	default:
		if _, isRecorded := r.confirmed.LoadOrStore(own.Study, true); !isRecorded {
			err = r.Admit(ctx, r.who, own.Study, own.traits(), Identity{t.key, t.traits()}, true)
		}
	}
	return "the file may be another person's than the chosen patient's", err
}

// checkOutsideID checks a file for which no patient was chosen. It refuses a new study whose Patient ID
// is that of another person here, and a preview warns of that. Only a caller who may search all
// patients learns who the local patient is.
func (r *run) checkOutsideID(ctx context.Context, key catalog.PatientKey, held holding, result *Result) error {
	maySee := r.cfg.Guard.PermitsAll(r.who, access.Query)
	if held.study != nil {
		if maySee {
			result.Local = Identity{held.study.PatientKey, catalog.TraitsOf(held.study.PatientAttributes)}.target().person()
		}
		return nil
	}
	if catalog.PlaceholderID(key.ID) || r.preview && !maySee {
		return nil
	}
	key.Issuer = cmp.Or(key.Issuer, r.cfg.Issuer)
	local, isSame, err := r.localPatient(ctx, key, result.traits())
	if local == nil || err != nil {
		return err
	}
	who := "a patient in the archive"
	if maySee {
		result.Local, who = local, fmt.Sprintf("the local patient %s (%s)", local.PatientName, local.Patient)
	}
	if isSame {
		return nil
	}
	result.NeedsPatient, who = true, who+" has the same ID, and seems to be another person"
	if r.preview {
		result.Warning = who
		return nil
	}
	return errors.New(who + "; choose the right local patient, and import the file again")
}

// localPatient returns the patient whom studies, orders or ADT messages know under a key, or nil.
// isSame says that own describes that patient. A key without an issuer stands for any issuer, because
// devices take it for their own.
func (r *run) localPatient(ctx context.Context, key catalog.PatientKey, own catalog.Traits) (local *Subject, isSame bool, err error) {
	if key, err = r.cfg.Catalog.Survivor(ctx, key); err != nil {
		return nil, false, err
	}
	found, err := r.patientsAt(access.Undisclosed(ctx), catalog.Principal{Kind: catalog.PrincipalSystem}, Address{Patient: key})
	if err != nil {
		return nil, false, err
	}
	if isExact := func(d *dicom.Dataset) bool { return patientOf(d) == key }; slices.ContainsFunc(found, isExact) {
		found = slices.DeleteFunc(found, func(d *dicom.Dataset) bool { return !isExact(d) })
	}
	rule := catalog.RuleOf(r.cfg.Catalog)
	for _, d := range found {
		claims, err := r.cfg.Catalog.Claims(ctx, patientOf(d))
		if err != nil && !status.IsNotFound(err) {
			return nil, false, err
		}
		// The file may have a former name of the patient.
		isFormer := func(c catalog.Claim) bool { return c.Doubt.Kind == 0 && !c.Moved() && rule.Same(own, c.Own) }
		if one := subjectOf(d); rule.Same(own, one.traits()) || slices.ContainsFunc(claims, isFormer) {
			return one.person(), true, nil
		} else if local == nil {
			local = one.person()
		}
	}
	return local, false, nil
}
