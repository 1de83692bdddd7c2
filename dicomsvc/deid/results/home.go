package results

import (
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A result takes these attributes from the original study.
var (
	patientTags = []dicom.Tag{
		dicom.PatientName, dicom.IssuerOfPatientIDQualifiersSequence, dicom.PatientBirthDate, dicom.PatientBirthTime,
		dicom.PatientSex, dicom.OtherPatientIDsSequence,
	}
	studyTags = []dicom.Tag{
		dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.IssuerOfAccessionNumberSequence,
		dicom.ReferringPhysicianName, dicom.StudyDescription, dicom.StudyID,
	}
)

var errOriginalGone = fmt.Errorf("%w: the original of this de-identified study is deleted", status.ErrGone)

// correction returns the change that files a result. referred are the original studies that the
// result names anywhere.
//
// A result with a study UID of its own joins the one study that it refers to. If it refers to none
// or to several, it stays a study of its own under the original patient.
func (s *Service) correction(ctx context.Context, c claim, header *dicom.Dataset, referred []string) (*transform.Correction, error) {
	candidates, joins := c.origin.Studies, true
	switch {
	case c.origin.Study != "":
		candidates = []string{c.origin.Study}
	case len(referred) == 1:
		candidates = referred
	default:
		joins = false
	}
	study, source, err := s.source(ctx, candidates)
	if err != nil {
		return nil, err
	}
	// The note of the change has only the day, so that a repeated result becomes the same bytes.
	change := &catalog.Amendment{At: c.arrived.UTC().Truncate(24 * time.Hour), NewPatient: true, PatientKey: study.PatientKey, NewStudy: joins}
	fix := &transform.Correction{Change: change, Study: header.String(dicom.StudyInstanceUID), Instance: header.String(dicom.SOPInstanceUID)}
	if change.PatientAttributes, err = extract(source, patientTags); err == nil && joins {
		fix.Study = study.StudyInstanceUID
		change.StudyAttributes, err = extract(source, studyTags)
	}
	return fix, err
}

// source returns the first of the studies that is still served, and one of its headers. All of the
// studies must belong to one patient.
func (s *Service) source(ctx context.Context, uids []string) (*catalog.Study, *dicom.Dataset, error) {
	var first *catalog.Study
	for _, uid := range uids {
		switch study, err := s.cfg.Catalog.Study(ctx, uid); {
		case status.IsNotFound(err), err == nil && study.Instances == 0:
		case err != nil:
			return nil, nil, lookupFailed(err)
		case first == nil:
			first = study
		case first.PatientKey != study.PatientKey:
			return nil, nil, fmt.Errorf("%w: the pseudonym's studies now have different patients; use the study's UID", status.ErrConflict)
		}
	}
	if first == nil {
		return nil, nil, errOriginalGone
	}
	for found, err := range s.cfg.Headers(ctx, first.StudyInstanceUID) {
		if err != nil {
			return nil, nil, lookupFailed(err)
		}
		return first, found.Header, nil
	}
	return nil, nil, errOriginalGone
}

// checkReferences refuses a result that still refers to a de-identified study of another patient.
// The pseudonym alone would misfile such a result: a study that is corrected to another patient
// leaves its old pseudonym, which still leads to the old patient's other studies.
func (s *Service) checkReferences(ctx context.Context, header *dicom.Dataset, patient catalog.PatientKey) error {
	studies := map[string]bool{}
	mappedStudies(header, dicom.StudyInstanceUID, studies)
	for uid := range studies {
		other, err := s.cfg.Projects.Reverse(ctx, uid, "")
		if err != nil {
			return lookupFailed(err)
		}
		if other != nil && other.Patient != patient {
			return fmt.Errorf("%w: it refers to a study of another patient than its Patient ID; use the study's UID", status.ErrMalformed)
		}
	}
	return nil
}

// mappedStudies collects the de-identified study UIDs at any depth. tag names the study in d itself.
func mappedStudies(d *dicom.Dataset, tag dicom.Tag, studies map[string]bool) {
	if uid := d.String(tag); deid.IsUID(uid) {
		studies[uid] = true
	}
	for i := range d.Elements {
		el, inner := &d.Elements[i], dicom.StudyInstanceUID
		if el.Tag == dicom.ReferencedStudySequence || el.Tag == dicom.RTReferencedStudySequence {
			inner = dicom.ReferencedSOPInstanceUID
		}
		for _, item := range el.Items {
			mappedStudies(item, inner, studies)
		}
	}
}

// extract encodes some attributes of a header as the catalog's amendments hold them.
func extract(header *dicom.Dataset, tags []dicom.Tag) ([]byte, error) {
	d := &dicom.Dataset{}
	for _, el := range header.Elements {
		if el.Bulk == nil && (el.Tag == dicom.SpecificCharacterSet || slices.Contains(tags, el.Tag)) {
			d.Elements = append(d.Elements, el)
		}
	}
	d = d.Clone()
	d.ToUTF8()
	return d.Encode(nil, dicom.ExplicitVRLittleEndian)
}
