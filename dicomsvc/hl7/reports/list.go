package reports

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// A Status is the state of a report. The values are those of FHIR's DiagnosticReport.status.
type Status string

// The states of a report.
const (
	Preliminary Status = "preliminary"
	Final       Status = "final"
	Corrected   Status = "corrected"
	Appended    Status = "appended"
	Cancelled   Status = "cancelled"
	Unknown     Status = "unknown"
)

// title names a version for people, such as "Final report".
func (s Status) title() string {
	switch s {
	case Unknown:
		return "Report"
	case Appended:
		return "Addendum"
	}
	return strings.ToUpper(string(s[:1])) + string(s[1:]) + " report"
}

// An Object names a DICOM instance of a report.
type Object struct {
	SeriesInstanceUID, SOPInstanceUID string
}

// A Version is what one message said about one procedure of a study.
type Version struct {
	// ID is the SOP Instance UID of the version's first object.
	ID     string
	Status Status
	// Procedure is the name from OBR-4. Versions of one ORU report have the same name.
	Procedure string
	// Issued is the time of the report, and Received that of its message.
	Issued, Received time.Time
	// Superseded is set if a later version replaces this one.
	Superseded bool
	// Text is the Basic Text SR. Its UIDs are empty if the message had only documents.
	Text       Object
	PDFs, CDAs []Object
	// Report is the ID of the report's first version.
	Report string

	document document
	// message is the ID of its message, and move that of the study's last move when it was filed.
	message, move string
	request       request
	subject       subject
	// filedIn is the digest of the study from which its series were moved here, or empty.
	filedIn string
	// further is the digest of its accession number, if that is a further order of the study.
	further string
	// copies are further texts. They meet when studies that each got the report are joined.
	copies []Object
}

// first returns the object that stands for a version, and its SOP class.
func (v *Version) first() (Object, string) {
	switch {
	case v.Text.SOPInstanceUID != "":
		return v.Text, basicTextSR
	case len(v.PDFs) > 0:
		return v.PDFs[0], encapsulatedPDF
	}
	return v.CDAs[0], encapsulatedCDA
}

// A Searcher answers queries, as a catalog.Reader does.
type Searcher interface {
	Search(context.Context, catalog.Principal, *catalog.Query) iter.Seq2[*catalog.Match, error]
}

// List returns the served versions of a study's HL7 reports, oldest first. It reads only the
// catalog, and checks no permission.
func List(ctx context.Context, r *catalog.Reader, study string) ([]Version, error) {
	return listAs(ctx, r, catalog.Principal{Kind: catalog.PrincipalSystem}, study)
}

func listAs(ctx context.Context, r Searcher, who catalog.Principal, study string) ([]Version, error) {
	var series []*catalog.Match
	query := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{key(dicom.StudyInstanceUID, study), key(dicom.Modality, "SR", "DOC")}}
	for m, err := range verdict.Aside(r.Search(ctx, who, query)) {
		if err != nil {
			return nil, err
		}
		if statusOf(m.Attributes) != "" {
			series = append(series, m)
		}
	}
	var list []Version
	for _, s := range series {
		query := &catalog.Query{Level: catalog.LevelImage, Keys: []catalog.Key{key(dicom.StudyInstanceUID, study), key(dicom.SeriesInstanceUID, s.SeriesInstanceUID)}}
		for m, err := range verdict.Aside(r.Search(ctx, who, query)) {
			if err != nil {
				return nil, err
			}
			list = addObject(list, m)
		}
	}
	for i := range list {
		object, _ := list[i].first()
		list[i].ID = object.SOPInstanceUID
	}
	slices.SortFunc(list, func(a, b Version) int { return cmp.Or(a.Received.Compare(b.Received), cmp.Compare(a.ID, b.ID)) })
	markSuperseded(list)
	return list, nil
}

func key(tag dicom.Tag, values ...string) catalog.Key {
	return catalog.Key{Tag: tag, VR: dicom.VROf(tag), Values: values}
}

// statusOf returns "" for a series that this package did not write.
func statusOf(series *dicom.Dataset) Status {
	for _, code := range dicom.ItemsOf(series, dicom.SeriesDescriptionCodeSequence) {
		if code.String(dicom.CodingSchemeDesignator) == statusScheme {
			return Status(code.String(dicom.CodeValue))
		}
	}
	return ""
}

// addObject adds an instance to its version, which it starts if necessary.
func addObject(list []Version, m *catalog.Match) []Version {
	set := m.Attributes
	v := Version{Status: statusOf(set), Procedure: set.String(dicom.ProtocolName)}
	if v.readOrigin(set); v.filedIn == digestOf(m.StudyInstanceUID) {
		v.filedIn = ""
	}
	// A time that does not parse stays zero. Only an object from elsewhere can have one.
	v.Received, _ = time.Parse(layoutDA+layoutTM, set.String(dicom.InstanceCreationDate)+set.String(dicom.InstanceCreationTime))
	// Sealing drops the times with a zone from the catalog. The series keeps the same time in UTC.
	inUTC := set.String(dicom.SeriesDate) + set.String(dicom.SeriesTime) + "+0000"
	v.Issued, _ = time.Parse(layoutDT, cmp.Or(set.String(dicom.ObservationDateTime), set.String(dicom.AcquisitionDateTime), inUTC))
	i := slices.IndexFunc(list, func(o Version) bool {
		return o.Received.Equal(v.Received) && o.Procedure == v.Procedure && o.Status == v.Status && o.document == v.document
	})
	if i < 0 {
		i, list = len(list), append(list, v)
	}
	list[i].filedIn = min(list[i].filedIn, v.filedIn)
	object := Object{m.SeriesInstanceUID, m.SOPInstanceUID}
	switch set.String(dicom.SOPClassUID) {
	case encapsulatedPDF:
		list[i].PDFs = append(list[i].PDFs, object)
	case encapsulatedCDA:
		list[i].CDAs = append(list[i].CDAs, object)
	default:
		if list[i].Text != (Object{}) {
			list[i].copies = append(list[i].copies, list[i].Text)
		}
		list[i].Text = object
	}
	return list
}

// Text returns the text of a version, given the header of its Basic Text SR.
func Text(header *dicom.Dataset) string {
	items := dicom.ItemsOf(header, dicom.ContentSequence)
	var sections []string
	for _, item := range items {
		text := strings.ReplaceAll(item.String(dicom.TextValue), "\r\n", "\n")
		if names := dicom.ItemsOf(item, dicom.ConceptNameCodeSequence); len(names) > 0 && len(items) > 1 {
			text = names[0].String(dicom.CodeMeaning) + ": " + text
		}
		sections = append(sections, text)
	}
	return strings.Join(sections, "\n")
}
