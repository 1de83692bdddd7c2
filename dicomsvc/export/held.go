package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// The names of the list of held-back objects. An archive has the list only if it is not empty.
const (
	HeldBackJSON = "held-back.json" // the last entry of a tar: a JSON array of Held
	HeldBackText = "HELDBACK.TXT"   // in a ZIP
)

// Held describes an object that a profile holds back. It has no UID of the study, because the list
// may travel with the de-identified files.
type Held struct {
	SeriesNumber   int        `json:"series_number"`
	InstanceNumber int        `json:"instance_number"`
	Class          string     `json:"sop_class"`
	Kind           string     `json:"kind"` // the name of the SOP class
	Cause          deid.Cause `json:"cause"`
	Reason         string     `json:"reason"`
}

func heldOf(in *retrieve.Instance, header *dicom.Dataset, why *deid.HeldBack) Held {
	h := Held{Class: in.SOPClassUID, Kind: cmp.Or(dicom.SOPClassName(in.SOPClassUID), "unknown SOP class"), Cause: why.Cause, Reason: why.Reason}
	h.SeriesNumber, _ = header.Int(dicom.SeriesNumber)
	h.InstanceNumber, _ = header.Int(dicom.InstanceNumber)
	return h
}

func (h Held) String() string {
	return fmt.Sprintf("series %d, instance %d, %s (%s): %s", h.SeriesNumber, h.InstanceNumber, h.Kind, h.Class, h.Reason)
}

// A Preview says what a de-identified export would hold back.
type Preview struct {
	Instances int    `json:"instances"` // all of the study, those held back included
	HeldBack  []Held `json:"held_back"`
}

// Preview judges the objects of a study by their headers. The export holds back more if it finds a
// video, or pixels that it cannot mask. Errors: status.ErrNotFound.
func (s *Service) Preview(ctx context.Context, by catalog.Principal, study, profile string) (Preview, error) {
	preview := Preview{HeldBack: []Held{}}
	p, err := s.cfg.Projects.Open(ctx, profile)
	if err != nil {
		return preview, err
	}
	for found, err := range verdict.Aside(s.cfg.Query.LeanHeaders(ctx, by, query.Selection{StudyInstanceUIDs: []string{study}})) {
		if err == nil {
			preview.Instances++
			if err = p.Cleaner.Check(found.Header); found.Instance.Whose().Stray {
				err = project.Stray()
			}
		}
		if held := new(deid.HeldBack); errors.As(err, &held) {
			preview.HeldBack = append(preview.HeldBack, heldOf(found.Instance, found.Header, held))
		} else if err != nil {
			return preview, err
		}
	}
	if preview.Instances == 0 {
		return preview, status.ErrNoStudy
	}
	return preview, nil
}

// A Pseudonym is what a study and its patient are called under a profile.
type Pseudonym struct {
	Profile   string `json:"profile"`
	StudyUID  string `json:"new_study_uid"`
	PatientID string `json:"pseudonym"`
}

// Pseudonym returns the new names of a study that by may retrieve. It reads no object, so the caller
// audits the request. Errors: status.ErrNotFound.
func (s *Service) Pseudonym(ctx context.Context, by catalog.Principal, study, profile string) (Pseudonym, error) {
	if covered, err := s.cfg.Query.Reach(by, access.Retrieve).Covers(ctx, study); err != nil || !covered {
		return Pseudonym{}, cmp.Or(err, status.ErrNoStudy)
	}
	p, err := s.cfg.Projects.Open(ctx, profile)
	if err != nil {
		return Pseudonym{}, err
	}
	patient, err := p.Remember(ctx, study)
	if err != nil {
		return Pseudonym{}, err
	}
	return Pseudonym{Profile: p.Profile.Name, StudyUID: p.Cleaner.UID(study), PatientID: p.Cleaner.Pseudonym(patient)}, nil
}
