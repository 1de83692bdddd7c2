package query

import (
	"context"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Issuers supplies the Issuer of Patient ID for objects that name none. It belongs to one call, and
// takes only instances that were listed for the caller.
type Issuers struct {
	service *Service
	study   *catalog.Study // of the latest instance

	asked  string // the study that shared is about
	shared catalog.SharedID
}

// Issuers returns an Issuers for one call.
func (s *Service) Issuers() *Issuers { return &Issuers{service: s} }

// InDoubt reports whether quality control asks if an instance belongs to its study's patient.
func (i *Issuers) InDoubt(ctx context.Context, in *retrieve.Instance) (bool, error) {
	if in.Whose().Stray {
		return true, nil
	}
	c, err := i.service.cfg.Catalog.Claim(ctx, in.ShownIn())
	if status.IsNotFound(err) {
		return false, nil
	}
	return c.Doubt.Kind != 0, err
}

// Missing returns the issuer that the header of an instance lacks. It returns "" if the header has
// an issuer, or if the instance may not belong to its study's patient.
func (i *Issuers) Missing(ctx context.Context, in *retrieve.Instance, header *dicom.Dataset) (string, error) {
	uid, id := in.ShownIn(), header.String(dicom.PatientID)
	if uid == "" || id == "" || header.String(dicom.IssuerOfPatientID) != "" {
		return "", nil // a de-identified instance is shown in no stored study
	}
	if i.study == nil || i.study.StudyInstanceUID != uid {
		r, done, err := i.service.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(uid))
		if err != nil {
			return "", err
		}
		defer done()
		if i.study, err = r.Study(ctx, uid); err != nil {
			return "", err
		}
	}
	if doubt, err := i.InDoubt(ctx, in); doubt || err != nil || id != i.study.PatientKey.ID {
		return "", err
	}
	return i.study.PatientKey.Issuer, nil
}

// Complete returns the header of an instance with the missing issuer. It does not change header.
func (i *Issuers) Complete(ctx context.Context, in *retrieve.Instance, header *dicom.Dataset) (*dicom.Dataset, error) {
	issuer, err := i.Missing(ctx, in, header)
	if issuer != "" {
		header = header.Clone()
		header.SetStrings(dicom.IssuerOfPatientID, issuer)
	}
	return header, err
}

// Written returns an instance whose file names its patient's issuer, if there is one.
func (i *Issuers) Written(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*retrieve.Instance, error) {
	f := i.service.finder
	header, err := f.source.Header(f.source.For(retrieve.Glance(ctx), p, f.guard.IsBulk(p)), in, dicom.LeanLimits)
	if err != nil {
		return nil, err
	}
	issuer, err := i.Missing(ctx, in, header)
	if issuer == "" {
		return in, err
	}
	return retrieve.WithIssuer(f.source, in, issuer)
}

// IsShared reports whether a patient of another issuer has the ID of an instance's patient.
func (i *Issuers) IsShared(ctx context.Context, in *retrieve.Instance) (_ bool, err error) {
	if study := in.ShownIn(); study != i.asked {
		if i.shared, err = i.service.SharedID(ctx, study); err != nil {
			return false, err
		}
		i.asked = study
	}
	return i.shared.IsShared, nil
}

// Apart is Written if IsShared. Otherwise the file keeps its bytes.
func (i *Issuers) Apart(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*retrieve.Instance, error) {
	if isShared, err := i.IsShared(ctx, in); !isShared {
		return in, err
	}
	return i.Written(ctx, p, in)
}
