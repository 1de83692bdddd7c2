package transform

import (
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Correction holds the changes that apply to the header of one instance when it is served.
type Correction struct {
	Change          *catalog.Amendment
	Study, Instance string // the UIDs under which the instance is served
	ReceivedIn      string // the UID of the study in which it was received; empty: the header tells
	Charset         string // the character set of its text if the header names none
	// KeepsCharset writes the new values in the object's character set if they fit it. Callers that
	// store the result leave it off: a repeated import must give the bytes that earlier releases gave.
	KeepsCharset bool
	// Foreign, unless nil, applies after Change.
	Foreign *Foreign
	// Rules, unless nil, are the edits of the receiver's rules. They apply last.
	Rules *[]dicom.Edit
	// Replaced marks a report that has a newer version.
	Replaced bool
}

// Apply corrects a header. It records the earlier values in the Original Attributes Sequence (PS3.3
// §C.12.1.1.9), except those that identify another patient. It converts the text to UTF-8 if a new
// value is not ASCII, unless KeepsCharset applies.
func (c *Correction) Apply(d *dicom.Dataset) error {
	err := c.amend(d)
	if err == nil {
		err = c.editEach(d)
		c.coerce(d)
	}
	if c.Replaced {
		MarkReplaced(d)
	}
	if err == nil && c.Rules != nil {
		if err = c.edit(d, *c.Rules, "COERCE"); err != nil {
			err = fmt.Errorf("%w: a rule for the receiver fails: %w", status.ErrUnsupported, err)
		}
	}
	return err
}

// note adds the former values of a change to the Original Attributes Sequence.
func (c *Correction) note(d, before *dicom.Dataset, reason string) {
	note := &dicom.Dataset{}
	note.Set(dicom.Element{Tag: dicom.ModifiedAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{before}})
	note.SetStrings(dicom.AttributeModificationDateTime, noteTime(c.Change.At))
	note.SetStrings(dicom.ModifyingSystem, "OSTEON")
	note.SetStrings(dicom.SourceOfPreviousValues)
	note.SetStrings(dicom.ReasonForTheAttributeModification, reason)
	var notes []*dicom.Dataset
	if el := d.Get(dicom.OriginalAttributesSequence); el != nil {
		notes = slices.Clone(el.Items)
	}
	d.Set(dicom.Element{Tag: dicom.OriginalAttributesSequence, VR: dicom.SQ, Items: append(notes, note)})
}

func noteTime(at time.Time) string { return at.UTC().Format("20060102150405.000000") + "+0000" }

// IsNoteOf reports whether an item of the Original Attributes Sequence records a change of a certain time.
func IsNoteOf(note *dicom.Dataset, at time.Time) bool {
	return note.String(dicom.AttributeModificationDateTime) == noteTime(at)
}

func (c *Correction) amend(d *dicom.Dataset) error {
	dicom.NameCharset(d, c.Charset)
	if c.ReceivedIn == "" { // without a catalog, only the object says in which study it was received
		known := *c
		known.ReceivedIn = d.String(dicom.StudyInstanceUID)
		c = &known
	}
	to, remove, err := c.edits()
	if err != nil {
		return err
	}
	refers := c.follow(d)
	before, was := &dicom.Dataset{}, map[dicom.Tag]string{}
	for _, el := range d.Elements {
		if edit := to.Get(el.Tag); edit == nil && (remove(el.Tag) || refers.Get(el.Tag) != nil) || edit != nil && !same(d, &el, to, edit) {
			before.Elements = append(before.Elements, el)
			was[el.Tag] = d.String(el.Tag)
		}
	}
	for _, set := range []*dicom.Dataset{to, refers} {
		for _, el := range set.Elements {
			if !el.IsEmpty() && d.Get(el.Tag) == nil && el.Tag != dicom.SpecificCharacterSet {
				before.Set(dicom.Element{Tag: el.Tag, VR: el.VR})
			}
		}
	}
	if before.Len() == 0 {
		return nil
	}
	c.note(d, before, "CORRECT")
	d.Elements = slices.DeleteFunc(d.Elements, func(el dicom.Element) bool { return before.Get(el.Tag) != nil })
	for _, tag := range neverAbsent {
		if before.Get(tag) != nil {
			d.Set(dicom.Element{Tag: tag, VR: dicom.VROf(tag)})
		}
	}
	for _, el := range refers.Elements {
		if !el.IsEmpty() && !remove(el.Tag) {
			d.Set(el)
		}
	}
	if c.KeepsCharset {
		to = inCharset(to, d.Charset())
	}
	if to.Charset() != "" && d.Charset() != to.Charset() {
		d.ToUTF8() // with the note, whose values are in the set of the object
		d.Set(*to.Get(dicom.SpecificCharacterSet))
	}
	for _, el := range to.Elements {
		if el.Tag != dicom.SpecificCharacterSet {
			d.Set(el)
		}
	}
	c.rename(d, was)
	return nil
}

// inCharset returns the edits in a character set if they all fit it, and otherwise as they are.
func inCharset(edits *dicom.Dataset, charset string) *dicom.Dataset {
	if edits.Charset() == "" || edits.Charset() == charset {
		return edits
	}
	if recoded := edits.Clone(); recoded.SetCharset(charset) == nil {
		return recoded
	}
	return edits
}

// same reports whether an element says what its correction says.
func same(d *dicom.Dataset, el *dicom.Element, to *dicom.Dataset, edit *dicom.Element) bool {
	if el.Tag == dicom.SpecificCharacterSet {
		return true
	}
	return el.Bulk == nil && len(el.Items) == 0 && len(edit.Items) == 0 && slices.Equal(d.Strings(el.Tag), to.Strings(el.Tag))
}

// edits returns the elements that corrections set, and which others go.
func (c *Correction) edits() (to *dicom.Dataset, remove func(dicom.Tag) bool, err error) {
	to = &dicom.Dataset{}
	for _, set := range [][]byte{c.Change.PatientAttributes, c.Change.StudyAttributes, c.Change.SeriesAttributes} {
		d, err := dicom.Decode(set, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return nil, nil, fmt.Errorf("read a correction: %w", err)
		}
		for _, el := range d.Elements {
			if !c.Change.NewStudy || slices.Contains(ofStudy, el.Tag) || !isStudyAttribute(el.Tag) {
				to.Set(el)
			}
		}
	}
	to.Remove(dicom.EditsTag)
	if c.Change.NewPatient {
		to.SetStrings(dicom.PatientID, c.Change.PatientKey.ID)
		to.Remove(dicom.IssuerOfPatientID)
		if c.Change.PatientKey.Issuer != "" {
			to.SetStrings(dicom.IssuerOfPatientID, c.Change.PatientKey.Issuer)
		}
	}
	to.SetStrings(dicom.StudyInstanceUID, c.Study)
	to.SetStrings(dicom.SOPInstanceUID, c.Instance)
	return to, func(tag dicom.Tag) bool {
		stays := c.Change.IsSamePerson && dicom.IndexedLevel(tag) != int(catalog.LevelPatient)
		return c.Change.NewPatient && ofPatient(tag) && !stays || c.Change.NewStudy && slices.Contains(ofStudy, tag)
	}, nil
}

func isStudyAttribute(tag dicom.Tag) bool { return dicom.IndexedLevel(tag) == int(catalog.LevelStudy) }

// ofStudy are the attributes that one study has whatever its objects are (PS3.3 §C.7.2.1), its UID apart.
var ofStudy = []dicom.Tag{
	dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.IssuerOfAccessionNumberSequence, dicom.ReferringPhysicianName,
	dicom.ConsultingPhysicianName, dicom.StudyDescription, dicom.ProcedureCodeSequence, dicom.PhysiciansOfRecord,
	dicom.NameOfPhysiciansReadingStudy, dicom.ReferencedStudySequence, dicom.StudyID, dicom.RequestedProcedureDescription,
	dicom.AdmissionID, dicom.ReasonForTheRequestedProcedure,
}

// neverAbsent are the attributes of patient and study that are empty where they are not known (type 2 in PS3.3 §C.7.1.1 and §C.7.2.1).
var neverAbsent = []dicom.Tag{
	dicom.PatientName, dicom.PatientID, dicom.PatientBirthDate, dicom.PatientSex,
	dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.StudyID,
}

// ofPatient reports whether an attribute says who the patient is or what is known of him (PS3.3 §C.7.1.1 and §C.2), and not how he was when the
// study was made (§C.7.2.2): age, size and weight are needed to read the images.
func ofPatient(tag dicom.Tag) bool {
	switch tag {
	case dicom.PatientAge, dicom.PatientSize, dicom.PatientWeight, dicom.PatientSizeCodeSequence, dicom.PatientBodyMassIndex,
		dicom.MeasuredAPDimension, dicom.MeasuredLateralDimension, dicom.PregnancyStatus, dicom.LastMenstrualDate, dicom.PatientSexNeutered:
		return false
	case dicom.ReferencedPatientSequence:
		return true
	}
	return tag.Group() == 0x0010 || dicom.IndexedLevel(tag) == int(catalog.LevelPatient)
}
