package wrap

import (
	"cmp"
	"strings"
	"time"
	"unicode"

	"osteon/dicomsvc/dicom"
)

// Target says where a document is filed. Each data set may be nil and may hold other attributes
// too. Where they disagree, Study wins over Patient, and Patient over Order. A document for a
// patient alone becomes a study of its own.
type Target struct {
	// Patient has the patient's attributes.
	Patient *dicom.Dataset
	// Study has the attributes of an existing study, with its Study Instance UID.
	Study *dicom.Dataset
	// Order is a worklist entry.
	Order *dicom.Dataset
	// Date dates the document, and the study if it is new, unless the file has a date of its own.
	Date time.Time
}

const (
	layoutDA = "20060102"
	layoutTM = "150405"

	// seriesNumber puts documents after a study's images and before its HL7 reports.
	seriesNumber = "8001"
)

var (
	patientTags = []dicom.Tag{
		dicom.PatientName, dicom.PatientID, dicom.IssuerOfPatientID, dicom.IssuerOfPatientIDQualifiersSequence,
		dicom.PatientBirthDate, dicom.PatientSex,
	}
	studyTags = []dicom.Tag{
		dicom.StudyInstanceUID, dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.IssuerOfAccessionNumberSequence,
		dicom.ReferringPhysicianName, dicom.StudyID, dicom.StudyDescription, dicom.InstitutionName,
	}
	// presentTags must be present even if they are empty.
	presentTags = []dicom.Tag{
		dicom.PatientName, dicom.PatientID, dicom.PatientBirthDate, dicom.PatientSex, dicom.StudyDate, dicom.StudyTime,
		dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.StudyID, dicom.ContentDate, dicom.ContentTime, dicom.Manufacturer,
	}
)

// attributes returns what the object takes from the target, in UTF-8.
func (t Target) attributes() (*dicom.Dataset, error) {
	d := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192")
	for _, tag := range presentTags {
		d.SetStrings(tag)
	}
	take := func(from *dicom.Dataset, tags []dicom.Tag) {
		for _, tag := range tags {
			if el := from.Get(tag); el != nil && !el.IsEmpty() {
				d.Set(*el)
			}
		}
	}
	order, study := inUTF8(t.Order), inUTF8(t.Study)
	for _, from := range []*dicom.Dataset{order, inUTF8(t.Patient), study} {
		take(from, patientTags)
	}
	take(order, studyTags)
	take(study, studyTags)
	if d.String(dicom.PatientID) == "" && d.String(dicom.StudyInstanceUID) == "" {
		return nil, ErrTarget
	}
	if t.Order != nil {
		addRequest(d, order)
		if text := order.String(dicom.RequestedProcedureDescription); t.Study == nil && text != "" {
			d.SetStrings(dicom.StudyDescription, text)
		}
	}
	if !t.Date.IsZero() {
		setContentDate(d, t.Date)
	}
	return d, nil
}

func inUTF8(d *dicom.Dataset) *dicom.Dataset {
	if d == nil {
		return new(dicom.Dataset)
	}
	d = d.Clone()
	d.ToUTF8()
	return d
}

// addRequest names the order in the Request Attributes Sequence, as a modality would.
func addRequest(d, order *dicom.Dataset) {
	request := new(dicom.Dataset)
	for _, from := range append([]*dicom.Dataset{order}, dicom.ItemsOf(order, dicom.ScheduledProcedureStepSequence)...) {
		for _, tag := range []dicom.Tag{
			dicom.AccessionNumber, dicom.RequestedProcedureID, dicom.RequestedProcedureDescription,
			dicom.ScheduledProcedureStepID, dicom.ScheduledProcedureStepDescription,
		} {
			if el := from.Get(tag); el != nil && !el.IsEmpty() && !request.Has(tag) {
				request.Set(*el)
			}
		}
	}
	if request.Len() > 0 {
		dicom.SetItems(d, dicom.RequestAttributesSequence, request)
	}
}

func setContentDate(d *dicom.Dataset, at time.Time) {
	d.SetStrings(dicom.ContentDate, at.Format(layoutDA))
	d.SetStrings(dicom.ContentTime, at.Format(layoutTM))
}

// complete derives the UIDs from the file's digest, and describes the study if it is new.
func (t Target) complete(d *dicom.Dataset, digest string) {
	study := d.String(dicom.StudyInstanceUID)
	if study == "" {
		// An order without a study UID still gets one study for all its documents.
		key := cmp.Or(d.String(dicom.AccessionNumber), digest)
		study = dicom.DeriveUID("wrapped study", d.String(dicom.PatientID), d.String(dicom.IssuerOfPatientID), key)
	}
	d.SetStrings(dicom.StudyInstanceUID, study)
	d.SetStrings(dicom.SeriesInstanceUID, dicom.DeriveUID("wrapped series", study, digest))
	d.SetStrings(dicom.SOPInstanceUID, dicom.DeriveUID("wrapped instance", study, digest))
	d.SetStrings(dicom.SeriesNumber, seriesNumber)
	d.SetStrings(dicom.InstanceNumber, "1")
	if t.Study != nil {
		return
	}
	for to, from := range map[dicom.Tag]dicom.Tag{
		dicom.StudyDate: dicom.ContentDate, dicom.StudyTime: dicom.ContentTime, dicom.StudyDescription: dicom.SeriesDescription,
	} {
		if d.String(to) == "" {
			d.SetStrings(to, d.String(from))
		}
	}
}

// baseName returns the last element of a Unix or Windows path, as text that DICOM can hold.
func baseName(name string) string {
	return plain(name[strings.LastIndexAny(name, `/\`)+1:], nameBytesMax)
}

// title returns a file's name without the extension.
func title(name string, kind Kind) string {
	if hasExtension(name, kind) {
		name = name[:strings.LastIndexByte(name, '.')]
	}
	return cmp.Or(plain(name, titleBytesMax), string(kind)+" file")
}

// plain returns text as one line of at most limit bytes, without control characters and backslashes.
func plain(text string, limit int) string {
	text = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "\uFFFD"), func(r rune) bool {
		return r == ' ' || r == '\\' || unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
	}), " ")
	return strings.TrimSpace(strings.ToValidUTF8(text[:min(len(text), limit)], ""))
}
