// Package wrap turns a document, a picture or a video into a standard DICOM object, and finds the
// original file in such an object again.
//
// Every object holds its file byte for byte. Where the standard has a place for the file, it lies
// there: in the Encapsulated Document, or as the only fragment of the Pixel Data. Otherwise it lies
// in a private attribute. The private block has the creator "OSTEON ORIGINAL 1":
//
//	(7FD1,xx01) UT  the file's name, in UTF-8
//	(7FD1,xx02) CS  the Kind
//	(7FD1,xx03) UL  the file's length, without DICOM's padding
//	(7FD1,xx04) OB  the file, if no standard attribute holds it
//	(7FD1,xx06) US  the number of pages, if there are several
//
// Each page of a TIFF file becomes an object, and only the first holds the file. The block of a
// later page has one attribute instead:
//
//	(7FD1,xx05) UI  the SOP Instance UID of the first page
package wrap

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/wrap/internal/tiff"
)

// Errors of New. Their wrapping errors name the cause and the next step, and hold no patient data.
var (
	ErrUnknown  = errors.New("the file is not a document, a picture or a video of a known kind")
	ErrDamaged  = errors.New("the file cannot be read")
	ErrTooLarge = errors.New("the file is too large")
	ErrTarget   = errors.New("a document needs a patient, a study or an order")
)

// Object is a wrapped file.
type Object struct {
	Kind Kind
	// Header has the object's attributes, without the file and the pixels.
	Header *dicom.Dataset

	SOPClassUID, SOPInstanceUID, SeriesInstanceUID, StudyInstanceUID, TransferSyntaxUID string

	file    *io.SectionReader // nil for the later pages of a file
	content content
	// flaw is the warning that DataSet found while it decoded the pixels.
	flaw atomic.Pointer[string]

	pages []*tiff.Page
	// common has the attributes that all pages share. identify adds the UIDs and the study to them.
	common   *dicom.Dataset
	identify func(*dicom.Dataset)
}

// content says how an object holds its file.
type content struct {
	class, syntax, modality string
	place                   Place
	// pixels decodes the file into native Pixel Data of pixelBytes bytes. It is nil if the object
	// has no such pixels.
	pixels     func() (native io.Reader, flaw string, err error)
	pixelBytes int64
	// warning says why viewers cannot show the object.
	warning string
}

// New wraps a file for a target. It reads the whole file once, and each reader of the Object reads
// it again. The name becomes the title; only its last element is used.
//
// The UIDs depend only on the file's bytes and on the target's patient ID, issuer and study UID.
// A caller that finds the SOPInstanceUID in the archive should therefore not store the object again.
func New(target Target, name string, file io.ReaderAt, size int64) (*Object, error) {
	o := &Object{file: io.NewSectionReader(file, 0, size)}
	head := make([]byte, max(0, min(size, SniffBytes)))
	if _, err := io.ReadFull(o.open(), head); err != nil {
		return nil, fmt.Errorf("read the file: %w", err)
	}
	if o.Kind = Sniff(head); o.Kind == "" {
		return nil, ErrUnknown
	}
	if size > FileBytesMax {
		return nil, fmt.Errorf("%w: a DICOM attribute holds less than 4 GiB; split the file", ErrTooLarge)
	}
	d, err := target.attributes()
	if err != nil {
		return nil, err
	}
	name = baseName(name)
	d.SetStrings(dicom.SeriesDescription, title(name, o.Kind))
	o.common = d.Clone()
	if o.content, err = o.describe(d); err != nil {
		return nil, err
	}
	digest := sha256.New()
	if _, err := io.Copy(digest, o.open()); err != nil {
		return nil, fmt.Errorf("read the file: %w", err)
	}
	o.identify = func(d *dicom.Dataset) { target.complete(d, hex.EncodeToString(digest.Sum(nil))) }
	o.identify(d)
	noteOriginal(d, name, o.Kind, size)
	if o.Pages() > 1 {
		notePages(d, o.Pages())
	}
	o.setHeader(d)
	return o, nil
}

// setHeader completes d from the object's content, and makes it the Header.
func (o *Object) setHeader(d *dicom.Dataset) {
	d.SetStrings(dicom.SOPClassUID, o.content.class)
	d.SetStrings(dicom.Modality, o.content.modality)
	// The private block is not indexed. The console tells a wrapped file by this text instead.
	d.SetStrings(dicom.ProtocolName, "Imported "+string(o.Kind)+" file")

	o.Header, o.SOPClassUID, o.TransferSyntaxUID = d, o.content.class, o.content.syntax
	o.SOPInstanceUID = d.String(dicom.SOPInstanceUID)
	o.SeriesInstanceUID, o.StudyInstanceUID = d.String(dicom.SeriesInstanceUID), d.String(dicom.StudyInstanceUID)
}

// Warning says why viewers cannot show the object properly, and what the user can do. It is empty
// if they can. Garbled lines in a fax are known only after DataSet. It holds no patient data.
func (o *Object) Warning() string {
	if flaw := o.flaw.Load(); flaw != nil {
		return *flaw
	}
	return o.content.warning
}

// describe adds the attributes that depend on the kind of file.
func (o *Object) describe(d *dicom.Dataset) (_ content, err error) {
	switch file := o.file; o.Kind {
	case PDF:
		return describeDocument(d, encapsulatedPDF, "application/pdf", file.Size()), nil
	case CDA:
		return describeCDA(d, file)
	case JPEG:
		return describeJPEG(d, file)
	case PNG:
		return describePNG(d, file)
	case BMP:
		return describeBMP(d, file)
	case TIFF:
		if o.pages, err = readPages(file); err != nil {
			return content{}, err
		}
		return describePage(d, o.pages[0]), nil
	case HEIC, AVIF:
		return describeHEIF(d, o.Kind, file)
	case MP4, MOV:
		return describeMP4(d, o.Kind, file)
	}
	return content{}, ErrUnknown
}

// Part10 returns the object as a DICOM file. It fails as DataSet does.
func (o *Object) Part10() (io.Reader, error) {
	body, err := o.DataSet()
	if err != nil {
		return nil, err
	}
	meta := dicom.AppendMeta(nil, o.SOPClassUID, o.SOPInstanceUID, o.TransferSyntaxUID,
		dul.ImplementationClassUID, dul.ImplementationVersion, "")
	return io.MultiReader(bytes.NewReader(meta), body), nil
}

// DataSet returns the object's data set, in TransferSyntaxUID. A picture that needs decoding is
// decoded here, and stays in memory as long as the reader. ErrDamaged says that it did not decode.
func (o *Object) DataSet() (io.Reader, error) {
	front, err := o.headerAndFile()
	if err != nil || o.content.pixels == nil {
		return front, err
	}
	pixels, flaw, err := o.content.pixels()
	if err != nil {
		return nil, damaged(o.Kind, "its pixels do not decode")
	}
	if flaw != "" {
		o.flaw.Store(&flaw)
	}
	vr, n := dicom.OB, o.content.pixelBytes
	if bits, _ := o.Header.Int(dicom.BitsAllocated); bits > 8 {
		vr = dicom.OW
	}
	head := dicom.AppendElementHeader(nil, true, false, dicom.PixelData, vr, uint32(n+n%2))
	return io.MultiReader(front, bytes.NewReader(head), pixels, bytes.NewReader(make([]byte, n%2))), nil
}

// headerAndFile returns the data set without the decoded pixels.
func (o *Object) headerAndFile() (io.Reader, error) {
	if o.file == nil {
		header, err := o.Header.Encode(nil, dicom.ExplicitVRLittleEndian)
		return bytes.NewReader(header), err
	}
	holder := o.content.place.tag()
	var before, after dicom.Dataset
	for _, el := range o.Header.Elements {
		if el.Tag < holder {
			before.Set(el)
		} else {
			after.Set(el)
		}
	}
	front, err := before.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return nil, err
	}
	size := o.file.Size()
	back := make([]byte, size%2)
	if o.content.place == InPixelData {
		front = dicom.AppendElementHeader(front, true, false, holder, dicom.OB, undefinedLength)
		front = appendItem(appendItem(front, itemElement, 0), itemElement, size+size%2)
		back = appendItem(back, delimiterElement, 0)
	} else {
		front = dicom.AppendElementHeader(front, true, false, holder, dicom.OB, uint32(size+size%2))
	}
	if back, err = after.Encode(back, dicom.ExplicitVRLittleEndian); err != nil {
		return nil, err
	}
	return io.MultiReader(bytes.NewReader(front), o.open(), bytes.NewReader(back)), nil
}

// The framing of encapsulated Pixel Data (PS3.5 §A.4).
const (
	undefinedLength  = 0xFFFFFFFF
	itemGroup        = 0xFFFE
	itemElement      = 0xE000
	delimiterElement = 0xE0DD
)

func appendItem(dst []byte, element uint16, length int64) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, itemGroup)
	dst = binary.LittleEndian.AppendUint16(dst, element)
	return binary.LittleEndian.AppendUint32(dst, uint32(length))
}

func (o *Object) open() io.Reader { return whole(o.file) }

// whole reads a file from its start, and fails if the file is shorter than its stated size.
func whole(file *io.SectionReader) io.Reader {
	return &exact{io.LimitedReader{R: io.NewSectionReader(file, 0, file.Size()), N: file.Size()}}
}

type exact struct{ rest io.LimitedReader }

func (e *exact) Read(p []byte) (int, error) {
	n, err := e.rest.Read(p)
	if err == io.EOF && e.rest.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func damaged(kind Kind, cause string) error {
	return fmt.Errorf("%w as %s: %s; get a new copy of it, or save it again in the program that made it", ErrDamaged, kind, cause)
}
