package importer

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// The time format and the reason in the note that an import adds to the Original Attributes Sequence.
const (
	noteDate   = "20060102"
	noteReason = "COERCE"
)

// coerce returns the data set of o with the identity of the target. The
// replaced values go to the Original Attributes Sequence (PS3.3 §C.12.1.1.9), as IHE Import
// Reconciliation asks. The result depends only on o, the target and the day of at.
//
// The header is changed before it is stored, and not by a correction afterwards. An outside ID can
// equal the ID of another local patient, who must not get the study even for a moment.
func (r *run) coerce(o *object, t *Target, at time.Time) (io.Reader, error) {
	own := subjectOf(o.header)
	change := &catalog.Amendment{At: at, PatientKey: t.key}
	key := patientOf(o.header)
	change.NewPatient = !admits(key, t.key) || own.PatientName != t.PatientName || own.BirthDate != t.BirthDate
	var err error
	if change.NewPatient {
		if change.PatientAttributes, err = t.patient.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
			return nil, err
		}
	}
	if t.order != nil && own.Accession != t.order.String(dicom.AccessionNumber) {
		number := dicom.ItemWith(dicom.AccessionNumber, t.order.String(dicom.AccessionNumber))
		if change.StudyAttributes, err = number.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
			return nil, err
		}
	}
	if change.PatientAttributes == nil && change.StudyAttributes == nil {
		return o.data.rest(0), nil
	}
	if dicom.SyntaxOf(o.syntax).Deflated { // the header's offsets are those of the inflated stream
		inflated := o.newSpool(&r.cfg, &boundedReader{flate.NewReader(o.data.rest(0)), inflatedBytesMax})
		if inflated.pull(o.pixelsAt); inflated.size < o.pixelsAt {
			return nil, fmt.Errorf("inflate the header: %w", inflated.err)
		}
		o.data, o.syntax = inflated, dicom.ExplicitVRLittleEndian
	}

	original := o.header.Clone()
	correction := transform.Correction{Change: change, Study: own.Study, Instance: o.header.String(dicom.SOPInstanceUID)}
	if err := correction.Apply(o.header); err != nil {
		return nil, err
	}
	noteOriginal(o.header, original, at)
	sections := func(off, n int64) io.Reader { return io.NewSectionReader(o.data, off, n) }
	header, err := transform.EncodeHeader(o.header, sections, o.syntax, o.syntax)
	if err != nil {
		return nil, err
	}
	front := o.newSpool(&r.cfg, bytes.NewReader(nil)) // a header can hold a whole document
	if _, err := header.WriteTo(front); err != nil {
		return nil, err
	}
	return io.MultiReader(front.rest(0), o.data.rest(o.pixelsAt)), nil
}

// noteOriginal turns the note of a correction into that of an import. A correction blanks the former
// patient in all notes, because that was a wrong person. Here it is the same person.
func noteOriginal(header, original *dicom.Dataset, at time.Time) {
	if header.Charset() != original.Charset() {
		original.ToUTF8()
	}
	notes, earlier := dicom.ItemsOf(header, dicom.OriginalAttributesSequence), dicom.ItemsOf(original, dicom.OriginalAttributesSequence)
	for _, note := range notes[copy(notes, earlier):] {
		for _, modified := range dicom.ItemsOf(note, dicom.ModifiedAttributesSequence) {
			for i, el := range modified.Elements {
				if was := original.Get(el.Tag); was != nil {
					modified.Elements[i] = *was
				}
			}
		}
		note.SetStrings(dicom.AttributeModificationDateTime, at.UTC().Format(noteDate))
		note.SetStrings(dicom.ReasonForTheAttributeModification, noteReason)
		if source := original.Get(dicom.InstitutionName); source != nil && source.Bulk == nil {
			note.Set(dicom.Element{Tag: dicom.SourceOfPreviousValues, VR: dicom.LO, Value: source.Value})
		}
	}
}

// A boundedReader fails once its source has given more than a number of bytes.
type boundedReader struct {
	source io.Reader
	left   int64
}

func (b *boundedReader) Read(p []byte) (int, error) {
	n, err := b.source.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, fmt.Errorf("%w: the data set inflates to more than %d GiB", status.ErrLimit, inflatedBytesMax>>30)
	}
	return n, err
}
