package retrieve

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// WithIssuer returns a copy of an instance that is served with an Issuer of Patient ID, as if a
// correction had added it.
func WithIssuer(src *Source, in *Instance, issuer string) (*Instance, error) {
	correction, change := src.correctionOf(in)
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

// correctionOf returns copies of the correction of an instance and of its change. Both may be empty.
func (src *Source) correctionOf(in *Instance) (transform.Correction, catalog.Amendment) {
	if in.correction != nil {
		return *in.correction, *in.correction.Change
	}
	stored := &in.located.Instance
	correction := transform.Correction{Study: in.StudyInstanceUID, Instance: in.SOPInstanceUID, Charset: src.cfg.Directory.Charset(stored), KeepsCharset: true}
	return correction, catalog.Amendment{At: stored.ReceivedAt} // the issuer was assigned on arrival
}

// ForReceiver returns a copy of an instance that is served under another ID or issuer of its patient.
func ForReceiver(src *Source, in *Instance, to catalog.PatientKey) *Instance {
	correction, change := src.correctionOf(in)
	out := *in
	out.correction, correction.Change, correction.Foreign = &correction, &change, &transform.Foreign{From: in.whose.Patient, To: to}
	return &out
}

// WithCharset returns an instance that is served with the character set of its sender, if it names none.
func WithCharset(s *Service, in *Instance) *Instance {
	correction, change := s.source.correctionOf(in)
	if correction.Charset == "" {
		return in
	}
	out := *in
	out.correction, correction.Change = &correction, &change
	return &out
}

// WithEdits returns a copy of an instance that is served with the edits of its receiver's rules.
func WithEdits(src *Source, in *Instance, edits []dicom.Edit) *Instance {
	correction, change := src.correctionOf(in)
	out := *in
	out.correction, correction.Change, correction.Rules = &correction, &change, &edits
	return &out
}

// AsReplaced returns a copy of a report that is served with the mark of a replaced one.
func AsReplaced(src *Source, in *Instance) *Instance {
	correction, change := src.correctionOf(in)
	out := *in
	out.correction, correction.Change, correction.Replaced = &correction, &change, true
	return &out
}
