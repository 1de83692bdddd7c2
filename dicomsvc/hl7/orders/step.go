package orders

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// recordVersion is the newest version of a step. Version 2 needs catalog.EditionIdentity. It adds
// the origin, two keys of the values, and the candidate modalities of the step's entry.
const recordVersion = 2

// unknownName stands in for a missing name, which a worklist entry must have.
const unknownName = "UNKNOWN"

// state is the state of a step. The empty state means that a message does not change it.
type state string

const (
	scheduled    state = "SCHEDULED"
	started      state = "STARTED"
	held         state = "HELD"
	completed    state = "COMPLETED"
	discontinued state = "DISCONTINUED"
	cancelled    state = "CANCELLED"
)

func (s state) final() bool { return s == completed || s == discontinued || s == cancelled }

// numbers are the identifiers that messages give a step. Any of them may be empty.
type numbers struct {
	// Accession is empty if the accession number was only taken from an order number.
	Accession string `json:"accession,omitempty"`
	Placer    string `json:"placer,omitempty"`
	Filler    string `json:"filler,omitempty"`
	Study     string `json:"study,omitempty"`
	Procedure string `json:"procedure,omitempty"`
	Step      string `json:"step,omitempty"`
}

// or fills the empty numbers from other.
func (n numbers) or(other numbers) numbers {
	return numbers{
		cmp.Or(n.Accession, other.Accession), cmp.Or(n.Placer, other.Placer), cmp.Or(n.Filler, other.Filler),
		cmp.Or(n.Study, other.Study), cmp.Or(n.Procedure, other.Procedure), cmp.Or(n.Step, other.Step),
	}
}

// hashes returns the hashes of the numbers by which a step is looked up.
func (n numbers) hashes(issuer string) (list []string) {
	for _, number := range []string{n.Accession, n.Placer, n.Filler, n.Study} {
		if h := hash(issuer, number); number != "" && !slices.Contains(list, h) {
			list = append(list, h)
		}
	}
	return list
}

func hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:16])
}

// values maps DICOM keywords to text. An empty text records that a message deleted the value.
type values map[string]string

// These keys of version 2 are no DICOM keywords, because the entry does not take them as text.
const (
	keyModalityClass = "modality class"
	keyPregnancy     = "pregnancy status"
)

func (v values) get(tag dicom.Tag) string       { return v[tag.Keyword()] }
func (v values) set(tag dicom.Tag, text string) { v[tag.Keyword()] = text }

// A step is what the messages have said about one Scheduled Procedure Step.
type step struct {
	Version int    `json:"version"`
	ID      string `json:"id"`
	// Issuer is the issuer within which the numbers are unique.
	Issuer    string  `json:"issuer,omitempty"`
	Numbers   numbers `json:"numbers"`
	Origin    origin  `json:"origin,omitzero"`
	PatientID string  `json:"patient_id"`
	// PatientIssuer differs from Issuer after a merge across issuers.
	PatientIssuer string `json:"patient_issuer,omitempty"`
	// Values is nil if only a cancellation or a status has come for the numbers so far. Steps
	// that are ordered under these numbers afterwards inherit the state.
	Values values `json:"values,omitempty"`
	Site   string `json:"site,omitempty"`
	// Start is the appointment, and Starts lists the start times that the step has had.
	Start  time.Time   `json:"start,omitzero"`
	Starts []time.Time `json:"starts,omitempty"`

	State state `json:"state"`
	// First is the receipt time of the first message, in the sender's zone. Changed and StateAt
	// are the receipt times of the messages that last set the values and the state.
	First   time.Time `json:"first"`
	Changed time.Time `json:"changed,omitzero"`
	StateAt time.Time `json:"state_at,omitzero"`
	// Reordered is the receipt time of the last order that reopened the step. It needs version 2.
	Reordered time.Time `json:"reordered,omitzero"`
	// MaybeReordered keeps the result of maybeReordered from version 1. It needs version 2.
	MaybeReordered time.Time `json:"maybe_reordered,omitzero"`
	// Sent is the latest MSH-7.
	Sent time.Time `json:"sent,omitzero"`

	// Study and StepID name the worklist entry. They are derived where the messages give none.
	Study  string `json:"study,omitempty"`
	StepID string `json:"step_id,omitempty"`
	// Former lists the entries that the step had before a message changed Study or StepID.
	Former []formerItem `json:"former,omitempty"`

	base uint64 // the record's number, or 0 if the step is new
}

type formerItem struct {
	Study  string `json:"study"`
	StepID string `json:"step_id"`
}

func (f formerItem) item() workflow.WorklistItem {
	return workflow.WorklistItem{StudyInstanceUID: f.Study, ScheduledProcedureStepID: f.StepID}
}

func decodeStep(record catalog.WorkRecord) (*step, error) {
	s := &step{base: record.Number}
	return s, rec.DecodeJSON(record, s, &s.Version, recordVersion)
}

func (s *step) patient() catalog.PatientKey {
	return catalog.PatientKey{Issuer: s.PatientIssuer, ID: s.PatientID}
}

func (s *step) item() workflow.WorklistItem { return formerItem{s.Study, s.StepID}.item() }

// ordered reports whether a message has described the step.
func (s *step) ordered() bool { return s.Values != nil }

// listed reports whether the step has a worklist entry.
func (s *step) listed() bool { return s.ordered() && s.State != cancelled && s.State != held }

// due is the time of the appointment, or of the last message if that is later.
func (s *step) due() time.Time {
	return slices.MaxFunc([]time.Time{s.Start, s.First, s.Changed, s.StateAt}, time.Time.Compare)
}

func (v values) setModality(modality string) {
	if v[keyModalityClass] = ""; modality == xRay {
		v[keyModalityClass], modality = xRay, "DX"
	}
	v.set(dicom.Modality, modality)
}

// modalities returns the modality of the step's entry, and the candidates if that is only a guess.
func (s *step) modalities() (modality string, candidates []string) {
	modality = cmp.Or(s.Values.get(dicom.Modality), modalityIn(s.Values.get(dicom.RequestedProcedureDescription)))
	switch combined := combinedIn(s.Values.get(dicom.RequestedProcedureDescription)); {
	case combined != nil && (s.Values.get(dicom.Modality) == "" || s.Values[keyModalityClass] == xRay && combined[0] == "MG"):
		return combined[0], combined
	case modality == "":
		return "OT", []string{workflow.AnyModality}
	case modality == xRay, modality == "DX" && s.Values[keyModalityClass] == xRay:
		return "DX", []string{"DX", "CR"}
	}
	return modality, nil
}

func (s *step) modality() string {
	modality, _ := s.modalities()
	return modality
}

// The attributes in values that do not belong at the top level of an entry.
var (
	stepTags = []dicom.Tag{
		dicom.Modality, dicom.ScheduledStationAETitle, dicom.ScheduledStationName, dicom.ScheduledProcedureStepLocation,
		dicom.ScheduledProcedureStepStartDate, dicom.ScheduledProcedureStepStartTime, dicom.ScheduledProcedureStepDescription,
		dicom.ScheduledPerformingPhysicianName,
	}
	qualifierTags = []dicom.Tag{dicom.UniversalEntityID, dicom.UniversalEntityIDType}
)

// entry returns the worklist entry of a step, or nil if it has none.
func (s *step) entry() *dicom.Dataset {
	if !s.listed() {
		return nil
	}
	entry, item, qualifiers := newUTF8Set(), newUTF8Set(), new(dicom.Dataset)
	for keyword, text := range s.Values {
		tag, known := dicom.LookupKeyword(keyword)
		switch {
		case !known || text == "":
		case tag == dicom.RequestedProcedureCodeSequence:
			dicom.SetItems(entry, tag, codeItem(text))
		case tag == dicom.ScheduledProtocolCodeSequence:
			dicom.SetItems(item, tag, codeItem(text))
		case slices.Contains(stepTags, tag):
			item.SetStrings(tag, strings.Split(text, `\`)...)
		case slices.Contains(qualifierTags, tag):
			qualifiers.SetStrings(tag, text)
		default:
			entry.SetStrings(tag, strings.Split(text, `\`)...)
		}
	}
	if qualifiers.Len() > 0 {
		dicom.SetItems(entry, dicom.IssuerOfPatientIDQualifiersSequence, qualifiers)
	}
	entry.SetStrings(dicom.PatientID, s.PatientID)
	if s.PatientIssuer != "" {
		entry.SetStrings(dicom.IssuerOfPatientID, s.PatientIssuer)
	}
	entry.SetStrings(dicom.StudyInstanceUID, s.Study)
	entry.SetStrings(dicom.RequestedProcedureID, cmp.Or(s.Numbers.Procedure, s.Values.get(dicom.AccessionNumber), s.StepID))
	item.SetStrings(dicom.ScheduledProcedureStepID, s.StepID)
	item.SetStrings(dicom.ScheduledProcedureStepStatus, string(s.State))
	item.SetStrings(dicom.Modality, s.modality())
	if _, candidates := s.modalities(); candidates != nil && s.Version > 1 {
		workflow.OfferTo(entry, candidates...)
	}
	if code, err := strconv.Atoi(s.Values[keyPregnancy]); err == nil {
		entry.SetInt(dicom.PregnancyStatus, code)
	}
	// A modality refuses an answer that lacks one of these (PS3.4 Table K.6-1).
	setDefault(entry, dicom.PatientName, unknownName)
	setDefault(entry, dicom.RequestedProcedureDescription, s.modality())
	setDefault(item, dicom.ScheduledProcedureStepDescription, entry.String(dicom.RequestedProcedureDescription))
	setDefault(item, dicom.ScheduledStationAETitle, workflow.Unassigned)
	setDefault(item, dicom.ScheduledProcedureStepStartDate, s.First.Format("20060102"))
	setDefault(item, dicom.ScheduledProcedureStepStartTime, s.First.Format("150405"))
	item.Remove(dicom.SpecificCharacterSet)
	dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, item)
	return entry
}

func newUTF8Set() *dicom.Dataset { return dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192") }

func setDefault(set *dicom.Dataset, tag dicom.Tag, text string) {
	if set.String(tag) == "" {
		set.SetStrings(tag, text)
	}
}

// codeItem turns `value\scheme\meaning` into an item of a code sequence (PS3.3 §8.1).
func codeItem(text string) *dicom.Dataset {
	value, rest, _ := strings.Cut(text, `\`)
	scheme, meaning, _ := strings.Cut(rest, `\`)
	tag := dicom.CodeValue
	if !fits(value, shortChars) {
		tag = dicom.LongCodeValue
	}
	item := dicom.ItemWith(tag, value, dicom.CodingSchemeDesignator, scheme, dicom.CodeMeaning, meaning)
	item.Remove(dicom.SpecificCharacterSet)
	return item
}
