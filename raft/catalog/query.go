package catalog

import (
	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// Query is a question at one level (PS3.4 §C.4.1, PS3.18 §8.3).
type Query struct {
	Level Level
	Keys  []Key
	// Patients, if not empty, admits only matches of exactly these patients. It selects no index, so
	// Keys should name their IDs too.
	Patients []PatientKey
	// Within leaves out studies that do not meet these clauses, and patients with no other study. It
	// only speeds up the search of a limited role: lower levels and the quality view ignore it.
	Within []studyindex.Clause
	// Offset matches are passed over, and at most Limit follow; 0 is no limit.
	Offset, Limit int
	// Relational allows keys of any level without the unique keys of the levels above. Without it
	// a SERIES query needs one Study Instance UID, an IMAGE query one Series Instance UID besides.
	Relational bool
	// Extended is how far matching goes beyond the baseline.
	Extended Extended
	// Stats, where set, is filled while the search runs.
	Stats *Stats
}

// Stats counts the work of a search. It may be read when the search has ended.
type Stats struct {
	Examined int // index entries and rows read; instance tables count one a sealed instance
	Matched  int // matches before Offset and Limit
	// Described tells that the keys InHeaders were matched and answered, too. The archive sets it before the first match.
	Described bool
}

// Key is one matching key. A key without values, or all of whose values are "*", matches anything;
// several values match when one does.
type Key struct {
	Tag    dicom.Tag
	VR     dicom.VR
	Values []string // UTF-8, split at the backslash already
	Item   []Key    // of a sequence: what one of its items has to match
}

// Match is one result of a search.
type Match struct {
	// Attributes is everything known at the level of the query and those above, in UTF-8 and tag
	// order, with the computed attributes: NumberOfPatientRelatedStudies, -Series and -Instances
	// (PATIENT); ModalitiesInStudy, SOPClassesInStudy, NumberOfStudyRelatedSeries and -Instances
	// (STUDY); NumberOfSeriesRelatedInstances (SERIES); AvailableTransferSyntaxUID (IMAGE);
	// InstanceAvailability. Belongs to the caller.
	Attributes        *dicom.Dataset
	PatientKey        PatientKey
	StudyInstanceUID  string // empty at PATIENT level
	SeriesInstanceUID string
	SOPInstanceUID    string
	// OnlyStudy is set at PATIENT level for a patient without an ID. It is the UID of her one study.
	OnlyStudy string
	// Provisional tells that pending items of With have a part in it.
	Provisional bool
	// Named is set if the patient is one of Query.Patients.
	Named bool
	// Absent is set if the match describes an AbsentStudy.
	Absent bool
	// Stray is set for an instance of another patient than its study has. PatientKey is then its own.
	Stray bool
}

// IssuedBy reports whether a patient ID that is said to be the issuer's can mean the patient: it is, or nobody is known to have issued it.
// An empty issuer can mean anybody. A patient whom the query named exactly is always meant.
func (m *Match) IssuedBy(issuer string) bool {
	return m.Named || issuer == "" || m.PatientKey.Issuer == "" || m.PatientKey.Issuer == issuer
}
