package reports

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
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
	// Procedure is the name from OBR-4. Versions of one report have the same name.
	Procedure string
	// Issued is the time of the report, and Received that of its message.
	Issued, Received time.Time
	// Superseded is set if a later version replaces this one.
	Superseded bool
	// Text is the Basic Text SR. Its UIDs are empty if the message had only PDFs.
	Text Object
	PDFs []Object
}

// List returns the served versions of a study's HL7 reports, oldest first. It reads only the
// catalog, and checks no permission.
func List(ctx context.Context, r *catalog.Reader, study string) ([]Version, error) {
	var series []*catalog.Match
	query := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{key(dicom.StudyInstanceUID, study), key(dicom.Modality, "SR", "DOC")}}
	for m, err := range r.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, query) {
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
		for m, err := range r.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, query) {
			if err != nil {
				return nil, err
			}
			list = addObject(list, m)
		}
	}
	for i := range list {
		v := &list[i]
		if v.ID = v.Text.SOPInstanceUID; v.ID == "" {
			v.ID = v.PDFs[0].SOPInstanceUID
		}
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
	// A time that does not parse stays zero. Only an object from elsewhere can have one.
	v.Received, _ = time.Parse(layoutDA+layoutTM, set.String(dicom.InstanceCreationDate)+set.String(dicom.InstanceCreationTime))
	// Sealing drops the times with a zone from the catalog. The series keeps the same time in UTC.
	inUTC := set.String(dicom.SeriesDate) + set.String(dicom.SeriesTime) + "+0000"
	v.Issued, _ = time.Parse(layoutDT, cmp.Or(set.String(dicom.ObservationDateTime), set.String(dicom.AcquisitionDateTime), inUTC))
	i := slices.IndexFunc(list, func(o Version) bool {
		return o.Received.Equal(v.Received) && o.Procedure == v.Procedure && o.Status == v.Status
	})
	if i < 0 {
		i, list = len(list), append(list, v)
	}
	object := Object{m.SeriesInstanceUID, m.SOPInstanceUID}
	if set.String(dicom.SOPClassUID) == encapsulatedPDF {
		list[i].PDFs = append(list[i].PDFs, object)
	} else {
		list[i].Text = object
	}
	return list
}

func markSuperseded(list []Version) {
	current := map[string]int{}
	for i := range list {
		if list[i].Status == Appended {
			continue
		}
		if before, ok := current[list[i].Procedure]; ok {
			if !replaces(list[i], list[before]) {
				list[i].Superseded = true
				continue
			}
			list[before].Superseded = true
		}
		current[list[i].Procedure] = i
	}
}

// replaces reports whether a version replaces one that came before it. A preliminary report that
// comes late replaces no signed one, and an addendum stands beside its report. A correction is
// not replaced by a signed report that was issued before it.
func replaces(later, earlier Version) bool {
	switch {
	case later.Status == Appended || earlier.Status == Appended:
		return false
	case earlier.Status == Corrected && (later.Status == Final || later.Status == Corrected):
		return !later.Issued.Before(earlier.Issued)
	}
	return later.Status != Preliminary || earlier.Status != Final && earlier.Status != Corrected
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
