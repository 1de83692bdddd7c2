package transform_test

import (
	"bytes"
	"compress/flate"
	"errors"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
)

// nativeOf reads a data set and its pixel data, which must be native.
func nativeOf(t *testing.T, b []byte, syntax string) (*dicom.Dataset, []byte) {
	t.Helper()
	s := dicom.NewScanner(bytes.NewReader(b), syntax, dicom.Limits{})
	if err := s.Rest(); err != nil {
		t.Fatal(err)
	}
	el := s.PixelElement()
	if el == nil || el.Bulk == nil || el.Bulk.Encapsulated {
		t.Fatalf("pixel data are not native: %+v", el)
	}
	return s.Dataset(), b[el.Bulk.Offset:][:el.Bulk.Length]
}

// TestRewriteKeepsEmbeddedOverlays: graphics in a bit of the pixel cells beside the samples, as objects before 2004 have them, outlive an encoding that keeps
// the samples alone.
// Behaviour 37.
func TestRewriteKeepsEmbeddedOverlays(t *testing.T) {
	t.Parallel()
	d := new(dicom.Dataset)
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: 2, dicom.Columns: 3, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16, dicom.BitsStored: 12, dicom.HighBit: 11, dicom.PixelRepresentation: 0,
		dicom.NumberOfFrames: 2, dicom.OverlayRows: 2, dicom.OverlayColumns: 3, dicom.OverlayBitsAllocated: 16, dicom.OverlayBitPosition: 14,
	} {
		d.SetInt(tag, n)
	}
	d.SetStrings(dicom.SOPInstanceUID, "1.2.3")
	d.SetStrings(dicom.PhotometricInterpretation, "MONOCHROME2")
	d.SetStrings(dicom.OverlayType, "G")
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: []byte{1, 0x40, 2, 0, 3, 0, 4, 0, 5, 0x40, 6, 0, 7, 0, 8, 0x40, 9, 0, 10, 0, 11, 0, 12, 0x40}})
	for _, from := range []string{dicom.ExplicitVRLittleEndian, dicom.ExplicitVRBigEndian} {
		for _, to := range []string{dicom.RLELossless, dicom.JPEGLosslessSV1, dicom.JPEGLSLossless} {
			sent := rewritten(t, held{data: encoded(t, d, from), syntax: from}, to)
			set, err := dicom.Decode(sent, to, dicom.Limits{})
			if err != nil {
				t.Fatal(err)
			}
			position, _ := set.Int(dicom.OverlayBitPosition)
			if el := set.Get(dicom.OverlayData); el == nil || !bytes.Equal(el.Value, []byte{0b10010001, 0b1000}) || position != 0 || set.String(dicom.NumberOfFramesInOverlay) != "2" {
				t.Errorf("%s to %s: overlay data %+v, bit %d, frames %q", from, to, el, position, set.String(dicom.NumberOfFramesInOverlay))
			}
		}
	}
}

// TestRewriteOfFewerFrames: an object with fewer frames than it announces is sent with those that are there, and says so.
// Behaviour 37.
func TestRewriteOfFewerFrames(t *testing.T) {
	t.Parallel()
	d := new(dicom.Dataset)
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: 2, dicom.Columns: 2, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7, dicom.PixelRepresentation: 0,
		dicom.NumberOfFrames: 5,
	} {
		d.SetInt(tag, n)
	}
	d.SetStrings(dicom.SOPInstanceUID, "1.2.3")
	d.SetStrings(dicom.PhotometricInterpretation, "MONOCHROME2")
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}})
	sent := held{data: rewritten(t, held{data: encoded(t, d, dicom.ExplicitVRLittleEndian), syntax: dicom.ExplicitVRLittleEndian}, dicom.RLELossless), syntax: dicom.RLELossless}
	set, pixels := nativeOf(t, rewritten(t, sent, dicom.ExplicitVRLittleEndian), dicom.ExplicitVRLittleEndian)
	if n, _ := set.Int(dicom.NumberOfFrames); n != 2 || !bytes.Equal(pixels, []byte{1, 2, 3, 4, 5, 6, 7, 8}) {
		t.Errorf("%d frames, pixels %v", n, pixels)
	}
}

// TestRewriteDecodesIcons: an icon inside a compressed object is compressed too, and a peer that takes no compressed objects gets both decoded.
// Behaviour 37.
func TestRewriteDecodesIcons(t *testing.T) {
	t.Parallel()
	image := func(value ...byte) held {
		d := new(dicom.Dataset)
		for tag, n := range map[dicom.Tag]int{
			dicom.Rows: 2, dicom.Columns: 2, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7, dicom.PixelRepresentation: 0,
		} {
			d.SetInt(tag, n)
		}
		d.SetStrings(dicom.PhotometricInterpretation, "MONOCHROME2")
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: value})
		native := held{data: encoded(t, d, dicom.ExplicitVRLittleEndian), syntax: dicom.ExplicitVRLittleEndian}
		return held{data: rewritten(t, native, dicom.RLELossless), syntax: dicom.RLELossless}
	}
	stored, icon := image(1, 2, 3, 4), image(5, 6, 7, 8)
	sequence := dicom.AppendElementHeader(nil, true, false, dicom.IconImageSequence, dicom.SQ, 0xFFFFFFFF)
	sequence = dicom.AppendElementHeader(sequence, true, false, dicom.Item, 0, uint32(len(icon.data)))
	sequence = append(sequence, icon.data...)
	sequence = dicom.AppendElementHeader(sequence, true, false, dicom.SequenceDelimitationItem, 0, 0)
	pixels := bytes.Index(stored.data, []byte{0xE0, 0x7F, 0x10, 0x00, 'O', 'B'})
	stored.data = slices.Insert(stored.data, pixels, sequence...)

	for _, to := range rewriteTargets {
		set, got := nativeOf(t, rewritten(t, stored, to), to)
		if !bytes.Equal(got, []byte{1, 2, 3, 4}) {
			t.Errorf("to %s: pixels %v", to, got)
		}
		if items := set.Get(dicom.IconImageSequence).Items; len(items) != 1 || !bytes.Equal(items[0].Get(dicom.PixelData).Value, []byte{5, 6, 7, 8}) {
			t.Errorf("to %s: icon %+v", to, items)
		}
	}
}

// TestRewriteDecodesLarge: native pixel data that are not kept in memory are decoded anew each time.
// Behaviour 37.
func TestRewriteDecodesLarge(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("decodes many megabytes, in one goroutine")
	}
	const rows, columns, frames = 2000, 2100, 4 // just more than are kept
	d := new(dicom.Dataset)
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: rows, dicom.Columns: columns, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16, dicom.BitsStored: 16, dicom.HighBit: 15,
		dicom.PixelRepresentation: 0, dicom.NumberOfFrames: frames,
	} {
		d.SetInt(tag, n)
	}
	d.SetStrings(dicom.SOPInstanceUID, "1.2.3")
	d.SetStrings(dicom.PhotometricInterpretation, "MONOCHROME2")
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	fragment := func(p []byte) {
		b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, uint32(len(p)))
		b = append(b, p...)
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	fragment(nil)
	plain := make([]byte, 2*rows*columns)
	for i := range frames {
		for j := range plain {
			plain[j] = byte(i + j>>12)
		}
		var packed bytes.Buffer
		w, _ := flate.NewWriter(&packed, flate.BestSpeed)
		w.Write(plain)
		w.Close()
		if packed.Len()%2 == 1 {
			packed.WriteByte(0)
		}
		fragment(packed.Bytes())
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.SequenceDelimitationItem, 0, 0)
	_, got := nativeOf(t, rewritten(t, held{data: b, syntax: dicom.DeflatedImageFrame}, dicom.ExplicitVRLittleEndian), dicom.ExplicitVRLittleEndian)
	if len(got) != frames*len(plain) || !bytes.Equal(got[(frames-1)*len(plain):], plain) || got[0] != 0 {
		t.Errorf("%d bytes, or others than were stored", len(got))
	}
	if _, err := transform.Rewrite(t.Context(), pixel.Codecs{}, held{data: b, syntax: dicom.RLELossless}, dicom.RLELossless, dicom.ExplicitVRLittleEndian); !errors.Is(err, status.ErrUnsupported) {
		t.Errorf("deflated frames under the name of RLE: %v", err)
	}
}
