package retrieve

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// WithIssuer returns a copy of an instance that is served with an Issuer of Patient ID, as if a
// correction had added it.
func (s *Service) WithIssuer(in *Instance, issuer string) (*Instance, error) {
	stored := &in.located.Instance
	change := catalog.Amendment{At: stored.ReceivedAt} // the issuer was assigned on arrival
	correction := transform.Correction{Study: in.StudyInstanceUID, Instance: in.SOPInstanceUID, Charset: s.source.cfg.Directory.Charset(stored)}
	correction.KeepsCharset = true
	if in.correction != nil {
		correction, change = *in.correction, *in.correction.Change
	}
	patient, err := dicom.Decode(change.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	patient.SetStrings(dicom.IssuerOfPatientID, issuer)
	if change.PatientAttributes, err = patient.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
		return nil, err
	}
	out := *in
	out.correction, correction.Change = &correction, &change
	return &out, nil
}
