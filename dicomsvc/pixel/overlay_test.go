package pixel

import (
	"bytes"
	"encoding/binary"
	"image"
	"image/color"
	"testing"

	"osteon/dicomsvc/dicom"
)

// overlaid is a dark picture of two frames with an overlay that holds a frame, 20 x 10 pixels from row 3 and column 5 on, and one in bit 12 of its cells.
func overlaid(t *testing.T, syntax string) []byte {
	t.Helper()
	r := raw{Format: Format{Rows: 24, Columns: 40, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11, Photometric: Monochrome2}, frames: 2}
	r.value = func(_, i int) int32 { return int32(i) }
	d, _ := r.dataset(t)
	d.SetStrings(dicom.WindowCenter, "2048")
	d.SetStrings(dicom.WindowWidth, "4096")
	const rows, columns = 10, 20
	bits := make([]int32, rows*columns)
	for i := range bits {
		if x, y := i%columns, i/columns; x == 0 || y == 0 || x == columns-1 || y == rows-1 {
			bits[i] = 1
		}
	}
	d.SetInt(dicom.OverlayRows, rows)
	d.SetInt(dicom.OverlayColumns, columns)
	d.SetStrings(dicom.OverlayType, "G")
	d.Set(dicom.Element{Tag: dicom.OverlayOrigin, VR: dicom.SS, Value: []byte{3, 0, 5, 0}})
	d.SetInt(dicom.OverlayBitsAllocated, 1)
	d.SetInt(dicom.OverlayBitPosition, 0)
	d.Set(dicom.Element{Tag: dicom.OverlayData, VR: dicom.OW, Value: append(appendPacked(nil, 0, bits), 0)})
	spare := func(t dicom.Tag) dicom.Tag { return t + 2<<16 }
	d.SetInt(spare(dicom.OverlayRows), 24)
	d.SetInt(spare(dicom.OverlayColumns), 40)
	d.SetStrings(spare(dicom.OverlayType), "G")
	d.Set(dicom.Element{Tag: spare(dicom.OverlayOrigin), VR: dicom.SS, Value: []byte{1, 0, 1, 0}})
	d.SetInt(spare(dicom.OverlayBitsAllocated), 16)
	d.SetInt(spare(dicom.OverlayBitPosition), 12)
	cells := d.Get(dicom.PixelData).Value
	for i := range 40 { // the last row of both frames
		for f := range 2 {
			at := cells[2*(f*24*40+23*40+i):]
			binary.LittleEndian.PutUint16(at, binary.LittleEndian.Uint16(at)|1<<12)
		}
	}
	b, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestOverlays: graphics of an overlay plane, and of one within the pixel cells, are shown in white, at any byte order.
// Behaviour 65.
func TestOverlays(t *testing.T) {
	for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.ExplicitVRBigEndian} {
		data := overlaid(t, syntax)
		im, _, err := open(plain, data, syntax)
		if err != nil {
			t.Fatal(err)
		}
		m, err := im.Render(t.Context(), 1, View{})
		if err != nil {
			t.Fatal(err)
		}
		for p, white := range map[image.Point]bool{
			{4, 2}: true, {23, 2}: true, {4, 11}: true, {5, 3}: false, {24, 2}: false, {3, 2}: false, {0, 23}: true, {39, 23}: true, {0, 22}: false,
		} {
			if got := color.GrayModel.Convert(m.At(p.X, p.Y)).(color.Gray).Y == 255; got != white {
				t.Errorf("%s: pixel %v: white %v", syntax, p, got)
			}
		}
		part, err := im.Render(t.Context(), 0, View{Part: image.Rect(4, 2, 8, 6)})
		if err != nil {
			t.Fatal(err)
		}
		if white := color.GrayModel.Convert(part.At(0, 3)).(color.Gray).Y; white != 255 || color.GrayModel.Convert(part.At(1, 1)).(color.Gray).Y == 255 {
			t.Errorf("%s: the overlay is not where it belongs in a part", syntax)
		}
	}
}

// TestOverlaysInCompressedCells: RLE, JPEG and JPEG-LS streams may hold whole cells, with an overlay in a spare bit, or samples alone.
// Behaviour 65.
func TestOverlaysInCompressedCells(t *testing.T) {
	const bit = 14
	for _, stored := range []int{16, 12} {
		from := raw{Format: Format{Rows: 4, Columns: 5, Samples: 1, BitsAllocated: 16, BitsStored: stored, HighBit: stored - 1, Photometric: Monochrome2}, frames: 1}
		from.value = func(_, i int) int32 { return int32(i | i%2<<bit) }
		for _, syntax := range []string{dicom.RLELossless, dicom.JPEGLosslessSV1, dicom.JPEGLSLossless} {
			im, _, err := load(t, from.compressed(t, plain, syntax))
			if err != nil {
				t.Fatal(err)
			}
			im.Format.BitsStored, im.Format.HighBit = 12, 11
			im.header.SetInt(dicom.OverlayRows, 4)
			im.header.SetInt(dicom.OverlayColumns, 5)
			im.header.SetInt(dicom.OverlayBitPosition, bit)
			d := im.header.Clone()
			im.DetachOverlays(t.Context(), d)
			want := []byte{0b10101010, 0b10101010, 0b1010, 0}
			if stored == 12 {
				want = make([]byte, 4)
			}
			if el := d.Get(dicom.OverlayData); el == nil || !bytes.Equal(el.Value, want) {
				t.Errorf("%s of %d bits: overlay data %+v, want %b", dicom.SyntaxOf(syntax).Name, stored, el, want)
			}
			list := im.overlays(t.Context(), 0)
			if len(list) != 1 || list[0].bits(1) != (stored == 16) || list[0].bits(2) {
				t.Errorf("%s of %d bits: overlays %+v", dicom.SyntaxOf(syntax).Name, stored, list)
			}
		}
	}
}
