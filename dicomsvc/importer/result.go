package importer

import (
	"cmp"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/importer/media"
	"osteon/raft/catalog"
)

// An Outcome says what became of a file.
type Outcome string

// The outcomes of an import and of a preview.
const (
	Stored    Outcome = "stored"
	Duplicate Outcome = "duplicate" // the archive has it already
	Kept      Outcome = "kept"      // it is stored, but hidden until quality control decides
	Skipped   Outcome = "skipped"
	Failed    Outcome = "failed"

	Fresh      Outcome = "new"        // a preview found that it would be stored
	Incomplete Outcome = "incomplete" // a preview needs more of the file than it was given
)

// A Subject is a patient and a study, as people need them to recognize both.
type Subject struct {
	// Patient is ID or ID^^^ISSUER.
	Patient     string `json:"patient,omitempty"`
	PatientName string `json:"patient_name,omitempty"`
	BirthDate   string `json:"birth_date,omitempty"`
	Sex         string `json:"sex,omitempty"`
	Study       string `json:"study,omitempty"`
	StudyDate   string `json:"study_date,omitempty"`
	Description string `json:"description,omitempty"`
	Accession   string `json:"accession,omitempty"`
}

// person returns the Subject without its study.
func (s Subject) person() *Subject {
	return &Subject{Patient: s.Patient, PatientName: s.PatientName, BirthDate: s.BirthDate, Sex: s.Sex}
}

// A Result is the report on one file. The Subject of a DICOM file is the one that the file itself
// names, even if the file is stored under another patient.
type Result struct {
	Name    string     `json:"name"`
	Kind    media.Kind `json:"kind"`
	Outcome Outcome    `json:"outcome"`
	// Content is set for pictures, videos, office files, cabinets and self-extracting archives.
	Content media.Content `json:"content,omitempty"`
	// Reason explains the outcomes Kept, Skipped, Failed and Incomplete.
	Reason string `json:"reason,omitempty"`
	// Warning says of a DICOM file that it may belong to another person than the one it is stored
	// under, of a document that viewers cannot show it, and of a DICOMDIR that it was not used.
	Warning string `json:"warning,omitempty"`
	Bytes   int64  `json:"bytes"`
	// Of is the number of files in the archive that holds this file.
	Of int `json:"of,omitempty"`
	Subject
	Modality string `json:"modality,omitempty"`
	Instance string `json:"instance,omitempty"`
	// Local is the patient of the archive who has the file or gets it. It is nil for a new patient.
	Local *Subject `json:"local_patient,omitempty"`
	// NeedsPatient says that Local only has the file's Patient ID, and seems to be another person. The
	// file is then stored only if the request names a patient.
	NeedsPatient bool `json:"needs_patient,omitempty"`
	// Optional marks a skipped document of an upload, which the curator may choose to import.
	Optional bool `json:"optional,omitempty"`
}

// ResultOf returns the Result of an item. The Outcome is empty if the item is still to be imported.
func ResultOf(item media.Item) Result {
	result := Result{Name: item.Name, Kind: item.Kind, Content: item.Content, Bytes: item.Size}
	switch {
	case item.Err != nil:
		result.Outcome, result.Reason = Failed, item.Err.Error()
	case item.Skip != "":
		result.Outcome, result.Reason = Skipped, item.Skip
	}
	return result
}

func (r *Result) describe(header *dicom.Dataset) {
	r.Subject, r.Modality, r.Instance = subjectOf(header), text(header, dicom.Modality), text(header, dicom.SOPInstanceUID)
}

func subjectOf(d *dicom.Dataset) Subject {
	return Subject{
		Patient: patientText(patientOf(d)), PatientName: text(d, dicom.PatientName), BirthDate: text(d, dicom.PatientBirthDate),
		Sex: text(d, dicom.PatientSex), Study: text(d, dicom.StudyInstanceUID), StudyDate: text(d, dicom.StudyDate),
		Description: cmp.Or(text(d, dicom.StudyDescription), text(d, dicom.RequestedProcedureDescription)),
		Accession:   text(d, dicom.AccessionNumber),
	}
}

func text(d *dicom.Dataset, tag dicom.Tag) string {
	value := d.String(tag)
	return value[:min(len(value), textBytesMax)]
}

func patientOf(d *dicom.Dataset) catalog.PatientKey {
	return catalog.PatientKey{ID: text(d, dicom.PatientID), Issuer: text(d, dicom.IssuerOfPatientID)}
}

func patientText(key catalog.PatientKey) string {
	if key.Issuer == "" || key.ID == "" {
		return key.ID
	}
	return key.ID + "^^^" + key.Issuer
}
