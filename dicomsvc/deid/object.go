package deid

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
)

// A Request describes a stored object and the form in which it should leave.
type Request struct {
	From string // the transfer syntax in which the object is stored
	// To is Explicit or Implicit VR Little Endian, or else From or empty for the stored syntax.
	// Deflated objects and masked images cannot keep theirs, and leave in Explicit VR Little Endian.
	To      string
	Patient PatientKey // zero: the patient that the header names
	// Known has what else the ring knows of the patient. These names and numbers are blanked in all text too.
	Known  []*dicom.Dataset
	Codecs pixel.Codecs // decode frames for masks and for another syntax
}

// Cleaned is a de-identified object. It is good while the stored object is open, and belongs to one
// goroutine at a time.
type Cleaned struct {
	Outcome
	Header *dicom.Dataset // the new data set, up to the pixel data; do not change it
	Syntax string         // the transfer syntax of what WriteTo writes

	parts  []part
	source *source
}

// part is a piece of the new data set.
type part struct {
	size  int64
	write func(io.Writer) error
}

// Object de-identifies a stored object, with the corrections that apply to it. It holds the header
// in memory and reads the pixel data of a large object while that is written. ctx also ends that
// later work.
//
// Errors: a *HeldBack, status.ErrUnsupported for a syntax that cannot be written,
// status.ErrCorrupt, and those of o.
func (c *Cleaner) Object(ctx context.Context, o transform.Stored, r Request) (*Cleaned, error) {
	src, err := readSource(o, r.From)
	if err != nil {
		return nil, err
	}
	d := src.set
	plan, err := c.judge(d)
	if err != nil {
		return nil, err
	}
	if dicom.SyntaxOf(r.From).Video {
		if plan.allowed = c.allows(AllowPixels, d.String(dicom.SOPClassUID)); !plan.allowed {
			return nil, errVideo()
		}
	}
	out := &Cleaned{Header: d, source: src}
	if out.Syntax, err = r.syntax(plan); err != nil {
		return nil, err
	}
	pixels, err := src.pixels(ctx, r.Codecs, plan, out.Syntax)
	if err != nil {
		return nil, err
	}
	if out.Outcome, err = c.header(d, r.Patient, r.Known, plan); err != nil {
		return nil, err
	}
	after := new(dicom.Dataset)
	if i := slices.IndexFunc(d.Elements, func(el dicom.Element) bool { return el.Tag == src.pixelTag }); i >= 0 && pixels != nil {
		after.Elements, d.Elements = d.Elements[i+1:], d.Elements[:i:i]
		after.Remove(src.pixelTag) // a second copy would pass no filter
	}
	if err := out.encode(d, src); err != nil {
		return nil, err
	}
	out.parts = append(out.parts, pixels...)
	if err := out.encode(after, src); err != nil {
		return nil, err
	}
	return out, nil
}

// syntax returns the transfer syntax in which the object leaves.
func (r Request) syntax(plan pixelPlan) (string, error) {
	switch to := cmp.Or(r.To, r.From); {
	case to == dicom.ExplicitVRLittleEndian, to == dicom.ImplicitVRLittleEndian:
		return to, nil
	case to != r.From:
		return "", fmt.Errorf("%w: a de-identified object can only be sent uncompressed or in its stored transfer syntax", status.ErrUnsupported)
	case plan.changes(), dicom.SyntaxOf(to).Deflated:
		return dicom.ExplicitVRLittleEndian, nil
	}
	return r.From, nil
}

// encode appends the elements of d.
func (o *Cleaned) encode(d *dicom.Dataset, src *source) error {
	if d.Len() == 0 {
		return nil
	}
	encoded, err := transform.EncodeHeader(d, src.Section, src.syntax, o.Syntax)
	if err != nil {
		return err
	}
	o.parts = append(o.parts, part{encoded.Size(), func(w io.Writer) error {
		_, err := encoded.WriteTo(w)
		return err
	}})
	return nil
}

// Meta returns what precedes the data set in a file: an empty preamble and new File Meta Information.
func (o *Cleaned) Meta() []byte {
	return dicom.AppendMeta(nil, o.Header.String(dicom.SOPClassUID), o.Instance.New, o.Syntax, dul.ImplementationClassUID, dul.ImplementationVersion, "")
}

// Size returns the length of the data set, without Meta.
func (o *Cleaned) Size() (n int64) {
	for _, p := range o.parts {
		n += p.size
	}
	return n
}

// WriteTo writes the data set, without Meta. It may be called again. If the stored object turns out
// to be damaged, WriteTo fails before it has written all of Size.
func (o *Cleaned) WriteTo(w io.Writer) (int64, error) {
	defer o.source.release()
	out := &counter{w: w}
	for _, p := range o.parts {
		start := out.n
		if err := p.write(out); err != nil {
			return out.n, err
		}
		if out.n-start != p.size {
			return out.n, fmt.Errorf("%w: read %d bytes of a value of %d", status.ErrCorrupt, out.n-start, p.size)
		}
	}
	return out.n, nil
}

type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
