package deid

import (
	"bytes"
	"compress/flate"
	"context"
	"io"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

var testKey = bytes.Repeat([]byte{7}, KeyBytes)

const (
	explicit = dicom.ExplicitVRLittleEndian
	implicit = dicom.ImplicitVRLittleEndian
	ctClass  = storageRoot + "2"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func cleaner(p Profile) *Cleaner {
	p.Name = "test"
	return must(New(p, testKey))
}

// memory is a stored data set that counts the bytes that are read from it.
type memory struct {
	b        []byte
	deflated bool
	read     int64
	damage   error // WriteTo fails with it before the last byte, as the store does for a wrong digest
}

func (m *memory) Size() int64 { return int64(len(m.b)) }

func (m *memory) WriteTo(w io.Writer) (int64, error) {
	m.read += m.Size()
	if m.damage != nil {
		n, _ := w.Write(m.b[:len(m.b)-1])
		return int64(n), m.damage
	}
	return bytes.NewReader(m.b).WriteTo(w)
}

func (m *memory) Section(off, n int64) io.Reader {
	if m.deflated {
		return io.NewSectionReader(bytes.NewReader(must(io.ReadAll(flate.NewReader(bytes.NewReader(m.b))))), off, n)
	}
	return io.NewSectionReader(m, off, n)
}

func (m *memory) ReadAt(p []byte, off int64) (int, error) {
	n, err := bytes.NewReader(m.b).ReadAt(p, off)
	m.read += int64(n)
	return n, err
}

// object is a data set with its transfer syntax.
type object struct {
	syntax string
	body   []byte
}

func fromFile(file []byte) object {
	_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
	return object{must(syntax, err), must(io.ReadAll(body))}
}

func encoded(d *dicom.Dataset, syntax string) object {
	return object{syntax, must(d.Encode(nil, syntax))}
}

func (o object) set() *dicom.Dataset { return must(dicom.Decode(o.body, o.syntax, dicom.Limits{})) }

// samples decodes all frames.
func (o object) samples() ([]int32, error) {
	s := dicom.NewScanner(bytes.NewReader(o.body), o.syntax, dicom.Limits{})
	if err := s.Rest(); err != nil {
		return nil, err
	}
	img, err := pixel.Codecs{}.Open(s.Dataset(), s.Frames(), o.syntax, &memory{b: o.body, deflated: dicom.SyntaxOf(o.syntax).Deflated})
	if err != nil {
		return nil, err
	}
	var all []int32
	for i := range img.Len() {
		frame, err := img.Native(context.Background(), i)
		if err != nil {
			return nil, err
		}
		all = append(all, frame.Samples...)
	}
	return all, nil
}

// clean returns the de-identified file. It checks the announced size, and that the original is unchanged.
func clean(t testing.TB, c *Cleaner, o object, to string) ([]byte, error) {
	t.Helper()
	stored := &memory{b: bytes.Clone(o.body), deflated: dicom.SyntaxOf(o.syntax).Deflated}
	out, err := c.Object(context.Background(), stored, Request{From: o.syntax, To: to})
	if err != nil {
		return nil, err
	}
	file := bytes.NewBuffer(out.Meta())
	if n, err := out.WriteTo(file); err != nil || n != out.Size() {
		t.Fatalf("WriteTo = %d, %v; want %d bytes", n, err, out.Size())
	}
	if again := bytes.NewBuffer(out.Meta()); must(out.WriteTo(again)) != out.Size() || !bytes.Equal(again.Bytes(), file.Bytes()) {
		t.Fatal("a second WriteTo wrote other bytes")
	}
	if !bytes.Equal(stored.b, o.body) {
		t.Fatal("the stored object changed")
	}
	return file.Bytes(), nil
}

func cleaned(t testing.TB, c *Cleaner, o object) object {
	t.Helper()
	return fromFile(must(clean(t, c, o, "")))
}

// ct returns a small header with the attributes given as pairs of tag and value.
func ct(pairs ...any) *dicom.Dataset {
	return dicom.ItemWith(append([]any{
		dicom.SOPClassUID, ctClass, dicom.SOPInstanceUID, "1.9.3", dicom.SeriesInstanceUID, "1.9.2",
		dicom.StudyInstanceUID, "1.9.1", dicom.PatientID, "P1", dicom.ImageType, `ORIGINAL\PRIMARY`,
	}, pairs...)...)
}

func put(d *dicom.Dataset, tag dicom.Tag, vr dicom.VR, value string) {
	el := dicom.Element{Tag: tag}
	setText(&el, vr, value)
	d.Set(el)
}

// visit calls f for every element at any depth.
func visit(d *dicom.Dataset, f func(*dicom.Element)) {
	for i := range d.Elements {
		f(&d.Elements[i])
		for _, item := range d.Elements[i].Items {
			visit(item, f)
		}
	}
}
