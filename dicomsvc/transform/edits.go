package transform

import (
	"bytes"

	"osteon/dicomsvc/dicom"
)

// editEach applies the edits that the corrections of a series have for each of its objects. An edit
// that does not fit the object leaves its attribute as it is.
func (c *Correction) editEach(d *dicom.Dataset) error {
	series, err := dicom.Decode(c.Change.SeriesAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil || series.Get(dicom.EditsTag) == nil {
		return err
	}
	edits, err := dicom.DecodeEdits(series.Get(dicom.EditsTag).Value, c.Instance)
	if err == nil {
		_ = c.edit(d, edits, "CORRECT") // see above
	}
	return err
}

// edit applies edits, records the former values, and returns the first failure. A receiver does not
// get the values that its own rule removes.
func (c *Correction) edit(d *dicom.Dataset, edits []dicom.Edit, reason string) (failure error) {
	if len(edits) == 0 {
		return nil
	}
	trial, before, charset := d.Clone(), &dicom.Dataset{}, d.Charset()
	for _, e := range edits {
		if err := e.Apply(trial, WrongValue); failure == nil {
			failure = err
		}
	}
	for _, e := range edits {
		switch tag, _ := e.Tags(); {
		case !Differs(d, trial, tag), reason == "COERCE" && trial.Get(tag) == nil:
		case d.Get(tag) == nil:
			before.Set(dicom.Element{Tag: tag, VR: dicom.VROf(tag)})
		case !d.Get(tag).Streamed():
			before.Set(*d.Get(tag))
		}
	}
	if before.Len() > 0 {
		c.note(d, before, reason)
	}
	for _, e := range edits {
		_ = e.Apply(d, WrongValue) // as in the trial
	}
	if charset != "" && d.Charset() != charset {
		if recoded := d.Clone(); recoded.SetCharset(charset) == nil {
			d.Elements = recoded.Elements
		}
	}
	return failure
}

// Differs reports whether an edit has added, removed or changed an attribute.
func Differs(was, now *dicom.Dataset, tag dicom.Tag) bool {
	a, b := was.Get(tag), now.Get(tag)
	if a == nil || b == nil {
		return a != b
	}
	return !bytes.Equal(a.Value, b.Value) && !same(was, a, now, b)
}
