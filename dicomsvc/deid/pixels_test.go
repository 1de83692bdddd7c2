package deid

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/jpeg"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/status"
)

func TestPixelsStayInEverySyntax(t *testing.T) {
	t.Parallel()
	c := cleaner(Profile{Allow: []string{AllowPixels}})
	for _, name := range []string{"ct-small.dcm", "mr-implicit.dcm", "mr-bigendian.dcm", "mr-rle.dcm", "sc-deflated.dcm", "dx.dcm"} {
		o := fromFile(dicomtest.Variant(t, name, map[string]string{"dx.dcm": dicom.JPEGBaseline8Bit}[name], nil))
		want := must(o.samples())
		for _, to := range []string{"", explicit, implicit} {
			out := fromFile(must(clean(t, c, o, to)))
			if !slices.Equal(must(out.samples()), want) || out.syntax != to && (to != "" || out.syntax != strings.TrimSuffix(o.syntax, ".99")) {
				t.Errorf("%s to %q: the pixels differ, or the syntax %s is wrong", name, to, out.syntax)
			}
		}
		if _, err := clean(t, c, o, dicom.JPEGLSLossless); !errors.Is(err, status.ErrUnsupported) {
			t.Errorf("%s to another compressed syntax: %v", name, err)
		}
	}
}

func TestMasksBlankTheirRegionsInEveryFrame(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"ct-small.dcm", "mr-bigendian.dcm", "mr-rle.dcm", "dx.dcm", "us-multiframe-jpeg.dcm"} {
		o := fromFile(dicomtest.Variant(t, name, "", func(d *dicom.Dataset) {
			d.SetStrings(dicom.BurnedInAnnotation, "YES")
			d.SetStrings(dicom.ManufacturerModelName, "Model 5")
		}))
		d := o.set()
		rows, _ := d.Int(dicom.Rows)
		columns, _ := d.Int(dicom.Columns)
		samples, _ := d.Int(dicom.SamplesPerPixel)
		r := Region{3, rows / 3, columns / 2, rows / 3}
		mask := Mask{Model: "MODEL 5", Rows: rows, Columns: columns, Regions: []Region{r}}
		want, black := must(o.samples()), int32(0)
		if d.String(dicom.PhotometricInterpretation) == "MONOCHROME1" {
			black = 255
		}
		for i := range want {
			if (image.Point{i / samples % columns, i / samples / columns % rows}).In(image.Rect(r.X, r.Y, r.X+r.Width, r.Y+r.Height)) {
				want[i] = black
			}
		}
		out := cleaned(t, cleaner(Profile{Masks: []Mask{mask}}), o)
		if !slices.Equal(must(out.samples()), want) || slices.Equal(must(o.samples()), want) || out.set().String(dicom.BurnedInAnnotation) != "NO" {
			t.Errorf("%s: the masked image is wrong", name)
		}
		otherSize, otherModel := mask, mask
		otherSize.Rows, otherModel.Model = rows+1, "Model 6"
		if _, err := clean(t, cleaner(Profile{Masks: []Mask{otherSize, otherModel}}), o, ""); !errors.As(err, new(*HeldBack)) {
			t.Errorf("%s with masks for other images: %v", name, err)
		}
	}
}

// gray returns an image of 16-bit cells with 12 bits stored, all of which hold cell.
func gray(side int, cell string) *dicom.Dataset {
	d := ct(dicom.PhotometricInterpretation, "MONOCHROME2", dicom.Manufacturer, "ACME")
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: side, dicom.Columns: side, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16, dicom.BitsStored: 12, dicom.HighBit: 11, dicom.PixelRepresentation: 0,
	} {
		d.SetInt(tag, n)
	}
	put(d, dicom.PixelData, dicom.OW, strings.Repeat(cell, side*side))
	return d
}

func TestOverlayInUnusedBitsIsRemoved(t *testing.T) {
	t.Parallel()
	d := gray(4, "\x34\x82")
	d.SetInt(dicom.OverlayBitsAllocated, 16)
	d.SetInt(dicom.OverlayBitPosition, 15)
	if out := cleaned(t, cleaner(Profile{}), encoded(d, explicit)); !bytes.HasSuffix(out.body, bytes.Repeat([]byte{0x34, 0x02}, 16)) {
		t.Errorf("the pixel data end with % x", out.body[len(out.body)-8:])
	}
}

func TestLargeImageIsReadOnceAndChecked(t *testing.T) {
	t.Parallel()
	c, o := cleaner(Profile{}), encoded(gray(1200, "\x34\x02"), explicit)
	stored := &memory{b: o.body}
	out := must(c.Object(t.Context(), stored, Request{From: explicit}))
	var b bytes.Buffer
	must(out.WriteTo(&b))
	if stored.read > stored.Size()*11/10 || !bytes.HasSuffix(b.Bytes(), o.body[len(o.body)-2*1200*1200-12:]) {
		t.Errorf("read %d of %d bytes, or the pixels differ", stored.read, stored.Size())
	}
	stored.damage = status.ErrCorrupt
	if n, err := out.WriteTo(io.Discard); !errors.Is(err, status.ErrCorrupt) || n >= out.Size() {
		t.Errorf("WriteTo of a damaged object = %d, %v", n, err)
	}
}

func segment(marker byte, content string) string {
	return string(binary.BigEndian.AppendUint16([]byte{0xFF, marker}, uint16(len(content)+2))) + content
}

func box(kind, content string) string {
	return string(binary.BigEndian.AppendUint32(nil, uint32(len(content)+8))) + kind + content
}

// markedJPEG returns a frame with a marker in every place that a camera uses.
func markedJPEG() string {
	img := image.NewGray(image.Rect(0, 0, 16, 16))
	for i := range img.Pix {
		img.Pix[i] = byte(i * 7)
	}
	var b bytes.Buffer
	must(0, jpeg.Encode(&b, img, nil))
	s := b.String()
	return s[:2] + segment(0xE0, "JFIF\x00\x01\x01\x00\x00\x01\x00\x01\x01\x02MARK..") + segment(0xE1, "Exif\x00\x00\xFF\xD8MARK\xFF\xD9") + segment(0xED, "MARK") +
		s[2:len(s)-2] + segment(0xFE, "MARK") + "\xFF\xD9\xFF\xD8MARK"
}

func TestMetadataInJPEGFragmentsIsBlanked(t *testing.T) {
	t.Parallel()
	frame := markedJPEG()
	frame += "\x00"[:len(frame)%2]
	d := gray(16, "")
	d.Remove(dicom.PixelData)
	for tag, n := range map[dicom.Tag]int{dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7, dicom.NumberOfFrames: 2} {
		d.SetInt(tag, n)
	}
	for _, cut := range []int{6, 18, 30, 44, 100} {
		o := encoded(d, dicom.JPEGBaseline8Bit)
		o.body = dicom.AppendElementHeader(o.body, true, false, dicom.PixelData, dicom.OB, math.MaxUint32)
		table := string(binary.LittleEndian.AppendUint32(make([]byte, 4), uint32(len(frame)+16)))
		for _, item := range []string{table, frame[:cut], frame[cut:], frame} {
			o.body = append(dicom.AppendElementHeader(o.body, true, false, dicom.Item, 0, uint32(len(item))), item...)
		}
		o.body = dicom.AppendElementHeader(o.body, true, false, dicom.SequenceDelimitationItem, 0, 0)
		out := wantNoMarker(t, "JPEG", o)
		if !slices.Equal(must(out.samples()), must(o.samples())) || bytes.Count(out.body, []byte("JFIF")) == 0 {
			t.Errorf("cut at %d: the pixels differ, or JFIF is gone", cut)
		}
	}
}

// frameCases are frames in which only "MARK" is metadata.
func frameCases() []string {
	j2k := "\xFF\x4F" + segment(0x51, "size") + segment(0x64, "\x00\x01MARK") + segment(0x90, "tilepart") + segment(0x64, "\x00\x01MARK") +
		"\xFF\x93data\xFF\x64\x00\x08data" + segment(0x91, "\xFF\xD9") + "data\xFF\xD9MARK"
	return []string{
		j2k,
		box("jP  ", "\r\n\x87\n") + box("xml ", "MARK") + box("jp2h", "head") + box("jp2c", j2k),
		box("JXL ", "\r\n\x87\n") + box("Exif", "MARK") + box("jxlc", "\xFF\x0Adata") + "\x00\x00\x00\x00brobMARK",
		"\xFF\xD8" + segment(0xE8, "mrfx\x01") + segment(0xEE, "Adobe1234567") + segment(0xE8, "MARK") + segment(0xDA, "scan") + "\xFF\x7Fdata\xFF\xD9",
	}
}

func TestCleanFrameChangesOnlyMetadata(t *testing.T) {
	t.Parallel()
	for _, frame := range frameCases() {
		got := []byte(frame)
		CleanFrame(dicom.JPEG2000, got)
		blank := strings.NewReplacer("MARK", "____", "    ", "____", "\x00\x00\x00\x00", "____")
		if bytes.Contains(got, []byte("MARK")) || blank.Replace(string(got)) != blank.Replace(frame) {
			t.Errorf("got  %q\nfrom %q", got, frame)
		}
	}
}

// FuzzCodestream checks that the result does not depend on how the bytes arrive.
func FuzzCodestream(f *testing.F) {
	for _, frame := range append(frameCases(), markedJPEG()) {
		f.Add([]byte(frame), uint8(0))
	}
	f.Fuzz(func(t *testing.T, frame []byte, size uint8) {
		whole, pieces, stream := bytes.Clone(frame), bytes.Clone(frame), codestream{}
		CleanFrame(dicom.JPEGBaseline8Bit, whole)
		for piece := range slices.Chunk(pieces, int(size)+1) {
			stream.clean(piece)
		}
		if !bytes.Equal(whole, pieces) {
			t.Errorf("in pieces of %d bytes: %q, want %q", int(size)+1, pieces, whole)
		}
		(&fragments{stream: new(codestream)}).clean(bytes.Clone(frame))
	})
}

func BenchmarkObject(b *testing.B) {
	c, o := cleaner(Profile{}), fromFile(dicomtest.Variant(b, "ct-jpeg2000.dcm", explicit, nil))
	b.SetBytes(int64(len(o.body)))
	b.ReportAllocs()
	for b.Loop() {
		must(must(c.Object(b.Context(), &memory{b: o.body}, Request{From: explicit})).WriteTo(io.Discard))
	}
}
