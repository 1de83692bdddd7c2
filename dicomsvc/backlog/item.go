package backlog

import (
	"cmp"
	"fmt"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// NewItem returns the catalog entry of an object. in describes the arrival: syntax, digest, size,
// pixel offset, time, node and calling AE. NewItem fills in the rest from facts. The issuer in
// in.PatientKey counts only if the data set names none. The error is ErrMalformed.
func NewItem(facts dicom.Facts, in catalog.Instance) (catalog.AddItem, error) {
	in.Version = catalog.VersionOf(facts.SOPInstanceUID, in.TransferSyntaxUID, in.Digest)
	in.SOPInstanceUID, in.SOPClassUID = facts.SOPInstanceUID, facts.SOPClassUID
	in.StudyInstanceUID, in.SeriesInstanceUID = facts.StudyInstanceUID, facts.SeriesInstanceUID
	in.Frames = uint32(max(facts.Frames, 0))
	in.PatientKey = catalog.PatientKey{Issuer: cmp.Or(facts.Issuer, in.PatientKey.Issuer), ID: facts.PatientID}
	if in.IsAnnotation() { // it may be indexed before the images, which must describe the study
		facts.Patient = dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientID, facts.PatientID)
		facts.Study = dicom.ItemWith(dicom.StudyInstanceUID, facts.StudyInstanceUID)
	}
	item := catalog.AddItem{Instance: in}
	for _, level := range []struct {
		to   *[]byte
		from *dicom.Dataset
	}{
		{&item.Instance.PatientAttributes, facts.Patient},
		{&item.Instance.StudyAttributes, facts.Study},
		{&item.Instance.SeriesAttributes, facts.Series},
		{&item.Instance.Attributes, facts.Instance},
	} {
		encoded, err := level.from.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			return item, fmt.Errorf("%w: %w", status.ErrMalformed, err)
		}
		*level.to = encoded
	}
	return item, nil
}
