package reports

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

const (
	basicTextSR     = "1.2.840.10008.5.1.4.1.1.88.11"
	encapsulatedPDF = "1.2.840.10008.5.1.4.1.1.104.1"
	encapsulatedCDA = "1.2.840.10008.5.1.4.1.1.104.2"

	// statusScheme is the private coding scheme of the Series Description Code Sequence. It marks
	// the series of a report and holds its Status where the catalog can read it.
	statusScheme = "99OSTEON"
	// senderScheme stands for the sender's own codes in OBX-3.
	senderScheme = "99HL7"

	// firstSeriesNumber puts reports after the images.
	firstSeriesNumber = 9001

	layoutDA = "20060102"
	layoutTM = "150405.000000"
	layoutDT = "20060102150405-0700"
)

// objectUID derives the SOP Instance UID of a report's text (n = 0) or of its nth document.
func (r *report) objectUID(study string, n int) string {
	return dicom.DeriveUID("hl7 report", r.ID, study, strconv.Itoa(n))
}

// objects builds the DICOM objects of a report for one study. The study's other versions give the
// series number and the predecessor.
func (r *report) objects(e exam, others []Version) ([]*dicom.Dataset, error) {
	study := e.stored
	common, err := fromStudy(study)
	if err != nil {
		return nil, err
	}
	this := Version{Status: r.Status, Procedure: r.Procedure, Issued: r.Issued, document: r.Document, request: r.Request, message: r.Message, move: e.move}
	this.further = e.further
	earlier := slices.DeleteFunc(slices.Clone(others), func(v Version) bool { return !v.Received.Before(r.Received) })
	number, predecessor := firstSeriesNumber+2*len(earlier), predecessorOf(this, earlier)
	this.filedIn, this.subject = digestOf(study.StudyInstanceUID), r.subject
	this.writeOrigin(common)
	for tag, value := range map[dicom.Tag]string{
		dicom.InstanceCreationDate: r.Received.Format(layoutDA), dicom.InstanceCreationTime: r.Received.Format(layoutTM),
		dicom.ContentDate: r.Issued.Format(layoutDA), dicom.ContentTime: r.Issued.Format("150405"),
		dicom.SeriesDate: r.Issued.UTC().Format(layoutDA), dicom.SeriesTime: r.Issued.UTC().Format("150405"),
		dicom.Manufacturer: "Osteon", dicom.ProtocolName: r.Procedure,
	} {
		common.SetStrings(tag, value)
	}
	dicom.SetItems(common, dicom.SeriesDescriptionCodeSequence, code(string(r.Status), statusScheme, r.title()))
	dicom.SetItems(common, dicom.ConceptNameCodeSequence, code("18748-4", "LN", "Diagnostic Imaging Report"))

	start := func(n int, class, modality, form string) *dicom.Dataset {
		d, series := common.Clone(), modality
		if class == encapsulatedCDA {
			series = "CDA"
		}
		for tag, value := range map[dicom.Tag]string{
			dicom.SOPClassUID: class, dicom.SOPInstanceUID: r.objectUID(study.StudyInstanceUID, n), dicom.Modality: modality,
			dicom.SeriesInstanceUID: dicom.DeriveUID("hl7 report series", r.ID, study.StudyInstanceUID, series),
			dicom.SeriesDescription: r.title() + form + ", " + r.Issued.Format("2006-01-02 15:04"),
			dicom.SeriesNumber:      strconv.Itoa(number + min(n, 1)), dicom.InstanceNumber: strconv.Itoa(max(n, 1)),
		} {
			d.SetStrings(tag, value)
		}
		return d
	}
	var objects []*dicom.Dataset
	if len(r.Sections) > 0 {
		d := start(0, basicTextSR, "SR", "")
		r.addText(d)
		addPredecessor(d, predecessor)
		objects = append(objects, d)
	}
	for i, pdf := range r.PDFs {
		d := start(i+1, encapsulatedPDF, "DOC", " (PDF)")
		r.addDocument(d, pdf)
		d.SetStrings(dicom.MIMETypeOfEncapsulatedDocument, "application/pdf")
		addPredecessor(d, predecessor)
		objects = append(objects, d)
	}
	for i, cda := range r.CDAs {
		imported, err := describeCDA(cda)
		if err != nil {
			return nil, err
		}
		d := start(len(r.PDFs)+i+1, encapsulatedCDA, "DOC", " (CDA)")
		r.addDocument(d, cda)
		for _, tag := range []dicom.Tag{
			dicom.ConversionType, dicom.DocumentTitle, dicom.ConceptNameCodeSequence, dicom.HL7InstanceIdentifier, dicom.MIMETypeOfEncapsulatedDocument,
		} {
			d.Set(*imported.Get(tag))
		}
		addPredecessor(d, predecessor)
		objects = append(objects, d)
	}
	return objects, nil
}

// title names a version for people, such as "Preliminary addendum".
func (r *report) title() string {
	if r.Document.AddsTo == "" {
		return r.Status.title()
	}
	return strings.NewReplacer("report", "addendum", "Report", "Addendum").Replace(r.Status.title())
}

// origin lists the facts about a version for which DICOM has no attribute, by their codes.
func (v *Version) origin() map[string]*string {
	return map[string]*string{
		"MESSAGE": &v.message, "MOVE": &v.move, "STUDY": &v.filedIn, "ORDER": &v.request.Order, "PROCEDURE": &v.request.Code,
		"DOCUMENT": &v.document.Number, "REPLACES": &v.document.Replaces, "ADDS-TO": &v.document.AddsTo,
		"SUBJECT": &v.subject.basis, "SUBJECT-ID": &v.subject.id, "SUBJECT-NAME": &v.subject.name,
		"SUBJECT-GIVEN": &v.subject.given, "SUBJECT-BORN": &v.subject.born, "SUBJECT-SALT": &v.subject.salt,
		"FURTHER": &v.further,
	}
}

// writeOrigin uses the Request Attributes Sequence, because the catalog keeps it for each series
// and de-identification removes it.
func (v *Version) writeOrigin(d *dicom.Dataset) {
	var codes []*dicom.Dataset
	facts := v.origin()
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		if value := *facts[name]; value != "" {
			codes = append(codes, code(name, statusScheme, value))
		}
	}
	request := new(dicom.Dataset)
	dicom.SetItems(request, dicom.ScheduledProtocolCodeSequence, codes...)
	dicom.SetItems(d, dicom.RequestAttributesSequence, request)
}

func (v *Version) readOrigin(d *dicom.Dataset) {
	facts := v.origin()
	for _, request := range dicom.ItemsOf(d, dicom.RequestAttributesSequence) {
		for _, c := range dicom.ItemsOf(request, dicom.ScheduledProtocolCodeSequence) {
			if fact := facts[c.String(dicom.CodeValue)]; fact != nil {
				*fact = c.String(dicom.CodeMeaning)
			}
		}
	}
}

// fromStudy returns the patient and study attributes as the images brought them. Corrections then
// apply to the report as they do to the images, and so does undoing them.
func fromStudy(study *catalog.Study) (*dicom.Dataset, error) {
	d := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.StudyInstanceUID, study.StudyInstanceUID)
	required := []dicom.Tag{
		dicom.PatientName, dicom.PatientID, dicom.PatientBirthDate, dicom.PatientSex,
		dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.StudyID,
	}
	for _, tag := range required {
		d.SetStrings(tag)
	}
	copied := append(required, dicom.IssuerOfPatientID, dicom.IssuerOfPatientIDQualifiersSequence,
		dicom.IssuerOfAccessionNumberSequence, dicom.StudyDescription, dicom.InstitutionName)
	for _, known := range [][]byte{study.PatientAttributes, study.StudyAttributes} {
		set, err := decodeSet(known)
		if err != nil {
			return nil, err
		}
		for _, tag := range copied {
			if el := set.Get(tag); el != nil {
				d.Set(*el)
			}
		}
	}
	return d, nil
}

// addText completes a Basic Text SR (PS3.3 §A.35.1).
func (r *report) addText(d *dicom.Dataset) {
	d.SetStrings(dicom.ValueType, "CONTAINER")
	d.SetStrings(dicom.ContinuityOfContent, "SEPARATE")
	d.SetStrings(dicom.ObservationDateTime, r.Issued.Format(layoutDT))
	d.SetStrings(dicom.CompletionFlagDescription, r.title())
	d.SetStrings(dicom.CompletionFlag, "PARTIAL")
	d.SetStrings(dicom.VerificationFlag, "UNVERIFIED")
	dicom.SetItems(d, dicom.ReferencedPerformedProcedureStepSequence)
	dicom.SetItems(d, dicom.PerformedProcedureCodeSequence)
	signed := r.Status.isSigned()
	if signed {
		d.SetStrings(dicom.CompletionFlag, "COMPLETE")
		d.SetStrings(dicom.PreliminaryFlag, "FINAL")
	} else if r.Status == Preliminary {
		d.SetStrings(dicom.PreliminaryFlag, "PRELIMINARY")
	}
	if signed && r.Author != "" { // DICOM allows VERIFIED only with a name
		observer := dicom.ItemWith(dicom.VerifyingObserverName, r.Author, dicom.VerifyingOrganization, cmp.Or(r.Organization, "Unknown"),
			dicom.VerificationDateTime, r.Issued.Format(layoutDT))
		dicom.SetItems(observer, dicom.VerifyingObserverIdentificationCodeSequence)
		d.SetStrings(dicom.VerificationFlag, "VERIFIED")
		dicom.SetItems(d, dicom.VerifyingObserverSequence, observer)
	}
	var items []*dicom.Dataset
	for _, s := range r.Sections {
		name := code("121070", "DCM", "Findings")
		if s.Name != "" {
			name = code(cmp.Or(s.Code, "TEXT"), senderScheme, s.Name)
		}
		item := dicom.ItemWith(dicom.RelationshipType, "CONTAINS", dicom.ValueType, "TEXT", dicom.TextValue, s.text())
		dicom.SetItems(item, dicom.ConceptNameCodeSequence, name)
		items = append(items, item)
	}
	dicom.SetItems(d, dicom.ContentSequence, items...)
}

// addDocument encapsulates a file (PS3.3 §A.45).
func (r *report) addDocument(d *dicom.Dataset, file []byte) {
	d.SetStrings(dicom.ConversionType, "SD")
	d.SetStrings(dicom.BurnedInAnnotation, "YES")
	d.SetStrings(dicom.AcquisitionDateTime, r.Issued.Format(layoutDT))
	d.SetStrings(dicom.DocumentTitle, r.title())
	d.SetInt(dicom.EncapsulatedDocumentLength, len(file))
	if len(file)%2 == 1 {
		file = append(file[:len(file):len(file)], 0)
	}
	d.Set(dicom.Element{Tag: dicom.EncapsulatedDocument, VR: dicom.OB, Value: file})
}

func addPredecessor(d *dicom.Dataset, v *Version) {
	if v == nil {
		return
	}
	object, class := v.first()
	series := dicom.ItemWith(dicom.SeriesInstanceUID, object.SeriesInstanceUID)
	dicom.SetItems(series, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPClassUID, class, dicom.ReferencedSOPInstanceUID, object.SOPInstanceUID))
	study := dicom.ItemWith(dicom.StudyInstanceUID, d.String(dicom.StudyInstanceUID))
	dicom.SetItems(study, dicom.ReferencedSeriesSequence, series)
	dicom.SetItems(d, dicom.PredecessorDocumentsSequence, study)
}

func code(value, scheme, meaning string) *dicom.Dataset {
	return dicom.ItemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, scheme, dicom.CodeMeaning, meaning)
}
