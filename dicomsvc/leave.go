package dicomsvc

import (
	"compress/flate"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// What was corrected leaves with another header: that is read, changed and encoded anew in the stored transfer syntax; pixel data and what
// is behind them follow as they are stored, with the digest of the whole compared. Only a deflated data set is deflated anew.

// correction is what corrections make of one instance.
type correction struct {
	change          *catalog.Amendment
	study, instance string // UIDs under which it is served
	stored          string // UID of the study that it was received in
	charset         string // of its text where it names none
}

// corrected is an object on its way out with another header.
type corrected struct {
	head     *Rewritten
	from     int64 // where what follows as it is stored begins
	deflated bool  // head is the whole object, inflated
	size     int64
}

// Corrected opens a data set that no archive serves any more as corrections have it leave. from has its bytes, stored says what it is: its transfer
// syntax, size and digest, and where its pixel data begin. study and instance are the UIDs under which it is served, change says what else
// differs. Close closes from, which is the caller's after an error.
func Corrected(ctx context.Context, from erasure.Object, stored Instance, study, instance string, change *catalog.Amendment) (o *Object, err error) {
	stored.correction = &correction{change: change, study: study, instance: instance}
	o = &Object{ctx: ctx, instance: &stored, from: from}
	o.leaves, err = correctWith(ctx, o, func() (*dicom.Dataset, error) {
		return headerOf(headerReader(o), stored.TransferSyntaxUID, leanLimits)
	})
	if err != nil {
		return nil, err
	}
	return o, nil
}

// correct prepares o, whose instance was corrected, to leave.
func (a *Archive) correct(ctx context.Context, o *Object) (*corrected, error) {
	return correctWith(ctx, o, func() (*dicom.Dataset, error) { return a.storedHeader(ctx, o.instance, o) })
}

func correctWith(ctx context.Context, o *Object, stored func() (*dicom.Dataset, error)) (*corrected, error) {
	in := o.instance
	syntax := dicom.SyntaxOf(in.TransferSyntaxUID)
	if syntax.Deflated {
		return correctDeflated(ctx, o)
	}
	header, err := stored()
	if err != nil {
		return nil, err
	}
	from := in.PixelOffset
	if from == 0 { // without pixel data
		from = in.Size
	}
	header.Elements = slices.DeleteFunc(header.Elements, func(el dicom.Element) bool { // pixel data
		return el.Bulk != nil && el.Bulk.Offset >= from
	})
	if err := in.correction.apply(header); err != nil {
		return nil, err
	}
	b := rewriter{to: in.TransferSyntaxUID, explicit: syntax.Explicit, bigOut: syntax.BigEndian, same: true, out: &Rewritten{sections: o.Section}}
	if err := b.elements(header); err != nil {
		return nil, err
	}
	b.cut(nil, 1, 0)
	return &corrected{head: b.out, from: from, size: b.out.size + in.Size - from}, nil
}

func correctDeflated(ctx context.Context, o *Object) (*corrected, error) {
	whole, err := rewrite(ctx, pixel.Codecs{}, o, o.instance.TransferSyntaxUID, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return nil, err
	}
	c := &corrected{head: whole, deflated: true}
	c.size, err = c.deflate(io.Discard)
	return c, err
}

// uncorrected returns a stored object as it was received, and what corrections do to its data set.
func uncorrected(o Stored) (Stored, func(*dicom.Dataset) error) {
	if stored, ok := o.(*Object); ok && stored.instance.correction != nil {
		plain := *stored
		plain.leaves = nil
		return &plain, stored.instance.correction.apply
	}
	return o, func(*dicom.Dataset) error { return nil }
}

// deflate writes the object as PS3.5 §A.5 has it. The same object gives the same bytes.
func (c *corrected) deflate(w io.Writer) (int64, error) {
	out := &tally{w: w}
	z, err := flate.NewWriter(out, flate.DefaultCompression)
	if err != nil {
		return 0, err
	}
	if _, err = c.head.WriteTo(z); err == nil {
		err = z.Close()
	}
	if err == nil && out.n%2 == 1 {
		_, err = out.Write([]byte{0})
	}
	return out.n, err
}

// writeTo writes o as it leaves.
func (c *corrected) writeTo(o *Object, w io.Writer) (int64, error) {
	if c.deflated {
		return c.deflate(w)
	}
	if c.from == o.instance.Size { // nothing follows that could be withheld: look first
		if _, err := o.writeStored(io.Discard); err != nil {
			return 0, err
		}
		return c.head.WriteTo(w)
	}
	n, err := c.head.WriteTo(w)
	if err != nil {
		return n, err
	}
	rest := &behind{w: w, skip: c.from}
	_, err = o.writeStored(rest)
	return n + rest.n, err
}

// behind passes on what comes after the first skip bytes.
type behind struct {
	w       io.Writer
	skip, n int64
}

func (b *behind) Write(p []byte) (int, error) {
	skipped := int(min(b.skip, int64(len(p))))
	b.skip -= int64(skipped)
	if skipped == len(p) {
		return len(p), nil
	}
	n, err := b.w.Write(p[skipped:])
	b.n += int64(n)
	return skipped + n, err
}

// apply changes a header to what corrections make of it, and notes in it what it said before (PS3.3 §C.12.1.1.9, Original Attributes
// Sequence), save who another patient was. Text turns to UTF-8 when what is new is not ASCII.
func (c *correction) apply(d *dicom.Dataset) error {
	nameCharset(d, c.charset)
	if c.stored == "" { // without a catalog, only the object says in which study it was received
		known := *c
		known.stored = d.String(dicom.StudyInstanceUID)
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
	note := &dicom.Dataset{}
	note.Set(dicom.Element{Tag: dicom.ModifiedAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{before}})
	note.SetStrings(dicom.AttributeModificationDateTime, c.change.At.UTC().Format("20060102150405.000000")+"+0000")
	note.SetStrings(dicom.ModifyingSystem, "OSTEON")
	note.SetStrings(dicom.SourceOfPreviousValues)
	note.SetStrings(dicom.ReasonForTheAttributeModification, "CORRECT")
	var notes []*dicom.Dataset
	if el := d.Get(dicom.OriginalAttributesSequence); el != nil {
		notes = slices.Clone(el.Items)
	}
	d.Set(dicom.Element{Tag: dicom.OriginalAttributesSequence, VR: dicom.SQ, Items: append(notes, note)})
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
	if to.Charset() != "" && d.Charset() != to.Charset() {
		d.ToUTF8() // with the note, whose values are in the set of the object
		d.Set(*to.Get(dicom.SpecificCharacterSet))
	}
	for _, el := range to.Elements {
		if el.Tag != dicom.SpecificCharacterSet {
			d.Set(el)
		}
	}
	rename(d, was)
	return nil
}

// same reports whether an element says what its correction says.
func same(d *dicom.Dataset, el *dicom.Element, to *dicom.Dataset, edit *dicom.Element) bool {
	if el.Tag == dicom.SpecificCharacterSet {
		return true
	}
	return el.Bulk == nil && len(el.Items) == 0 && len(edit.Items) == 0 && slices.Equal(d.Strings(el.Tag), to.Strings(el.Tag))
}

// edits returns the elements that corrections set, and which others go.
func (c *correction) edits() (to *dicom.Dataset, remove func(dicom.Tag) bool, err error) {
	to = &dicom.Dataset{}
	for _, set := range [][]byte{c.change.PatientAttributes, c.change.StudyAttributes, c.change.SeriesAttributes} {
		d, err := dicom.Decode(set, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return nil, nil, fmt.Errorf("read a correction: %w", err)
		}
		for _, el := range d.Elements {
			if !c.change.NewStudy || slices.Contains(ofStudy, el.Tag) || !isStudyAttribute(el.Tag) {
				to.Set(el)
			}
		}
	}
	if c.change.NewPatient {
		to.SetStrings(dicom.PatientID, c.change.PatientKey.ID)
		to.Remove(dicom.IssuerOfPatientID)
		if c.change.PatientKey.Issuer != "" {
			to.SetStrings(dicom.IssuerOfPatientID, c.change.PatientKey.Issuer)
		}
	}
	to.SetStrings(dicom.StudyInstanceUID, c.study)
	to.SetStrings(dicom.SOPInstanceUID, c.instance)
	return to, func(tag dicom.Tag) bool {
		return c.change.NewPatient && ofPatient(tag) || c.change.NewStudy && slices.Contains(ofStudy, tag)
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

// Revision names what an instance leaves as: its digest, or with corrections another value. The same at every node.
func (in *Instance) Revision() [sha256.Size]byte {
	if in.correction == nil {
		return in.Digest
	}
	c := in.correction.change
	h := sha256.New()
	h.Write(in.Digest[:])
	fmt.Fprintf(h, "%q %q %t %t %q %q %q %q %q %q %d", in.correction.study, in.correction.instance, c.NewPatient, c.NewStudy, c.PatientKey.Issuer,
		c.PatientKey.ID, c.PatientAttributes, c.StudyAttributes, c.SeriesAttributes, c.Moved, c.At.UnixNano())
	return [sha256.Size]byte(h.Sum(nil))
}
