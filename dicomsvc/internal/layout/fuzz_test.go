package layout

import (
	"errors"
	"image"
	"net/url"
	"strings"
	"testing"
	"unicode"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// The header doubles as its own presentation state.
func FuzzCaption(f *testing.F) {
	for _, seed := range []attrs{
		{dicom.PatientOrientation: `A\FR`, dicom.ImageLaterality: "L", dicom.ViewPosition: "M\r\n&side=R"},
		{dicom.PerFrameFunctionalGroupsSequence: attrs{
			dicom.PlaneOrientationSequence: attrs{dicom.ImageOrientationPatient: `0.6\-0.8\0\0\0\-1`},
			dicom.PixelMeasuresSequence:    attrs{dicom.PixelSpacing: `3\1`},
		}},
		{dicom.DisplayedAreaSelectionSequence: attrs{dicom.PresentationPixelAspectRatio: `4\0`}},
	} {
		data, err := seed.set().Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		header, err := dicom.Decode(data, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return
		}
		frame, err := FrameOf(header, 0, stored(data).Section)
		if err != nil {
			return
		}
		c := Describe(frame, dicom.JPEG2000, header)
		if usable := c.Aspect >= 1.0/aspectMax && c.Aspect <= aspectMax; !usable {
			t.Errorf("aspect %v", c.Aspect)
		}
		field := c.String()
		read, err := url.ParseQuery(field)
		if err != nil || read.Get("view") != c.View || read.Get("side") != c.Side {
			t.Errorf("%+v is read back as %v, %v", c, read, err)
		}
		if len(field) > 2048 || strings.ContainsFunc(field, unicode.IsControl) {
			t.Errorf("%q is unfit for a header field", field)
		}
	})
}

// A slide of four tiles claims any size, and any place for its tiles.
func FuzzStitch(f *testing.F) {
	f.Add(uint32(5), uint32(4), uint32(0), int32(0), int32(0), false)
	f.Add(uint32(9), uint32(3), uint32(0), int32(-1), int32(0), true)
	f.Add(uint32(matrixSideMax-1), uint32(1), uint32(1<<31), int32(0), int32(0), false)
	f.Fuzz(func(t *testing.T, columns, rows, offset uint32, x, y int32, placed bool) {
		a := matrix(int(columns), int(rows))
		a[dicom.ConcatenationFrameOffsetNumber] = int(offset)
		if placed {
			a[dicom.PerFrameFunctionalGroupsSequence] = attrs{dicom.PlanePositionSlideSequence: attrs{
				dicom.ColumnPositionInTotalImagePixelMatrix: int(x),
				dicom.RowPositionInTotalImagePixelMatrix:    int(y),
			}}
		}
		header, img := open(t, a, 3, 2, make([]byte, 4*3*2))
		if !IsTiled(header) {
			return
		}
		m, err := Plan(t.Context(), header, img.Len(), nil)
		if errors.Is(err, pixel.ErrMalformed) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		picture, err := m.Stitch(t.Context(), img, pixel.View{Columns: 16, Rows: 16})
		if len(greys(t, picture, err)) == 0 || !picture.Bounds().In(image.Rect(0, 0, 16, 16)) {
			t.Errorf("the picture has the bounds %v", picture.Bounds())
		}
	})
}
