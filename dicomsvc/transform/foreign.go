package transform

import (
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// A Foreign gives an object the Patient ID that its receiver must file it under.
type Foreign struct {
	// From is the patient in the ring, and To the one for the receiver.
	From, To catalog.PatientKey
}

// coerce applies Foreign to a header, and records the former values with the reason COERCE (PS3.3
// §C.12.1.1.9). Unlike a correction, it keeps them, because they identify the same person.
func (c *Correction) coerce(d *dicom.Dataset) {
	f, id := c.Foreign, d.String(dicom.PatientID)
	if f == nil || id == "" || id == f.To.ID && d.String(dicom.IssuerOfPatientID) == f.To.Issuer {
		return
	}
	to := dicom.ItemWith(dicom.PatientID, f.To.ID, dicom.IssuerOfPatientID, f.To.Issuer)
	was := dicom.ItemWith(dicom.IssuerOfPatientID, "")
	if id != f.To.ID || f.From.Issuer != f.To.Issuer { // the former ID names nobody without its issuer
		was = dicom.ItemWith(dicom.PatientID, id, dicom.IssuerOfPatientID, f.From.Issuer)
	}
	to, was = inCharset(to, d.Charset()), inCharset(was, d.Charset())
	for _, set := range []*dicom.Dataset{to, was} {
		if set.Charset() != "" && set.Charset() != d.Charset() {
			d.ToUTF8()
			d.Set(*set.Get(dicom.SpecificCharacterSet))
			to.ToUTF8()
			was.ToUTF8()
		}
	}
	if qualifiers := d.Get(dicom.IssuerOfPatientIDQualifiersSequence); qualifiers != nil && f.From.Issuer != f.To.Issuer {
		was.Set(*qualifiers)
		d.Remove(dicom.IssuerOfPatientIDQualifiersSequence)
	}
	was.Remove(dicom.SpecificCharacterSet)
	d.Set(*to.Get(dicom.PatientID))
	d.Set(*to.Get(dicom.IssuerOfPatientID))
	repeats := renaming{now: d, was: map[dicom.Tag]string{dicom.PatientID: id}, keepsCharset: true}
	for _, el := range slices.Clone(d.Elements) {
		if el.Tag == dicom.ContentSequence {
			repeats.items(el.Items, false)
		}
	}
	c.note(d, was, "COERCE")
}
