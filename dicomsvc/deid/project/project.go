package project

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Project is a profile with its key, as they were when it was opened. Open one for each request
// or delivery, so that changes and corrections take effect. It is safe for concurrent use.
type Project struct {
	Profile deid.Profile
	// Cleaner gives new UIDs, and cleans headers and search answers. Pass it the key from Remember.
	Cleaner *deid.Cleaner

	service *Service

	mu         sync.Mutex
	remembered map[string]subject // by original Study Instance UID
}

// A subject is the patient of a study, with all that the ring knows her by.
type subject struct {
	deid.PatientKey
	known    []*dicom.Dataset
	revision [sha256.Size]byte // of both
}

// Open returns the project of a profile. It needs a quorum only to create the key of the basic
// profile, once. Errors: status.ErrNotFound.
func (s *Service) Open(ctx context.Context, name string) (*Project, error) {
	profile, err := s.Profile(name)
	if errors.Is(err, status.ErrNotFound) && s.cfg.Ring.TryCatchUp(ctx, catchUpTimeout) {
		profile, err = s.Profile(name)
	}
	if err != nil {
		return nil, err
	}
	key, err := s.key(ctx, profile.Name)
	if err != nil {
		return nil, err
	}
	cleaner, err := deid.New(profile, key)
	if err != nil {
		return nil, fmt.Errorf("open the profile %s: %w", profile.Name, err)
	}
	return &Project{Profile: profile, Cleaner: cleaner, service: s, remembered: map[string]subject{}}, nil
}

// Remember records the way back to a study, and must succeed before any of its data leaves. It
// returns the study's patient, so that all its objects get one pseudonym and one date offset. The
// first call for a study needs a quorum; later ones write nothing. Errors: status.ErrNotFound.
func (p *Project) Remember(ctx context.Context, study string) (deid.PatientKey, error) {
	patient, err := p.remember(ctx, study)
	return patient.PatientKey, err
}

// Revision is Remember for a cache. Its result changes with all that the ring knows the study's patient by.
func (p *Project) Revision(ctx context.Context, study string) ([sha256.Size]byte, error) {
	patient, err := p.remember(ctx, study)
	return patient.revision, err
}

func (p *Project) remember(ctx context.Context, study string) (subject, error) {
	p.mu.Lock()
	patient, ok := p.remembered[study]
	p.mu.Unlock()
	if ok {
		return patient, nil
	}
	cfg := &p.service.cfg
	found, err := cfg.Catalog.Study(ctx, study)
	if errors.Is(err, catalog.ErrNotFound) { // acknowledged a moment ago
		cfg.Applied(ctx, study)
		found, err = cfg.Catalog.Study(ctx, study)
	}
	if errors.Is(err, catalog.ErrNotFound) {
		return patient, fmt.Errorf("%w: the ring's catalog does not have the study; if it has just arrived, try again", status.ErrNotFound)
	} else if err != nil {
		return patient, err
	}
	if cfg.Certain != nil {
		if err := cfg.Certain(ctx, study); err != nil {
			return patient, err
		}
	}
	patient.PatientKey = deid.PatientKey{ID: found.PatientKey.ID, Issuer: found.PatientKey.Issuer, Study: study}
	if patient.known, err = p.service.descriptions(ctx, found); err != nil {
		return patient, err
	}
	all := fmt.Appendf(nil, "%q", patient.PatientKey)
	for _, d := range patient.known {
		if all, err = d.Encode(all, dicom.ExplicitVRLittleEndian); err != nil {
			return patient, err
		}
	}
	patient.revision = sha256.Sum256(all)
	r := record{Profile: p.Profile.Name, Study: study, Issuer: patient.Issuer, Patient: patient.ID}
	if err := p.service.store(ctx, r, p.Cleaner.UID(study), p.Cleaner.Pseudonym(patient.PatientKey)); err != nil {
		return patient, fmt.Errorf("record the study's pseudonym, which needs a quorum of the ring: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.remembered) >= studiesCached {
		clear(p.remembered)
	}
	p.remembered[study] = patient
	return patient, nil
}

// descriptions returns the attributes of a study and its patient, and those under each merged or linked ID.
func (s *Service) descriptions(ctx context.Context, study *catalog.Study) (list []*dicom.Dataset, err error) {
	encoded, person := [][]byte{study.PatientAttributes, study.StudyAttributes}, []catalog.PatientKey{study.PatientKey}
	if study.PatientKey.ID == "" { // such studies belong to different people
		person = nil
	} else if s.cfg.Linked != nil {
		if person, err = s.cfg.Linked(ctx, study.PatientKey); err != nil {
			return nil, err
		}
	}
	for _, key := range person {
		former, err1 := s.cfg.Catalog.MergedKeys(ctx, key)
		_, attributes, err2 := s.cfg.Catalog.Patient(ctx, key)
		if err1 != nil || err2 != nil && !status.IsNotFound(err2) {
			return nil, cmp.Or(err1, err2)
		}
		encoded = append(encoded, attributes)
		for _, id := range former {
			list = append(list, dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientID, id.ID))
		}
	}
	for _, attributes := range encoded {
		d, err := dicom.Decode(attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return nil, err
		}
		d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192") // as are all attributes in the catalog
		list = append(list, d)
	}
	return list, nil
}

// Header is Object for the header alone, which it changes. See deid.Cleaner.Header.
func (p *Project) Header(ctx context.Context, in *retrieve.Instance, header *dicom.Dataset) (deid.Outcome, error) {
	patient, err := p.remember(ctx, in.ShownIn())
	if err != nil {
		return deid.Outcome{}, err
	}
	return p.Cleaner.Header(header, patient.PatientKey, patient.known...)
}

// Object remembers the study of an instance, and then de-identifies o, its open object. to is as in
// deid.Request; empty keeps the stored syntax if possible. Errors: *deid.HeldBack, and those of
// Remember and of deid.Cleaner.Object.
func (p *Project) Object(ctx context.Context, in *retrieve.Instance, o *retrieve.Object, to string) (*deid.Cleaned, error) {
	if in.Whose().Stray {
		return nil, Stray()
	}
	patient, err := p.remember(ctx, in.ShownIn())
	if err != nil {
		return nil, err
	}
	return p.Cleaner.Object(ctx, o, deid.Request{From: in.TransferSyntaxUID, To: to, Patient: patient.PatientKey, Known: patient.known, Codecs: p.service.cfg.Codecs()})
}

// Stray returns the error for an instance that names another patient than its study.
func Stray() *deid.HeldBack {
	return &deid.HeldBack{Cause: deid.OtherPatient, Reason: "it names another patient than its study; a curator decides on it with osteon qc list"}
}
