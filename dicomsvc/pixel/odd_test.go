package pixel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"math"
	"testing"

	"osteon/dicomsvc/dicom"
)

// renderRow renders an image of one row of four pixels, and returns the image and the rendered bytes.
func renderRow(t *testing.T, syntax string, values map[dicom.Tag]string, elements ...dicom.Element) (*Image, []byte) {
	t.Helper()
	d := &dicom.Dataset{}
	d.SetInt(dicom.Rows, 1)
	d.SetInt(dicom.Columns, 4)
	d.SetInt(dicom.BitsAllocated, 8)
	for tag, v := range values {
		d.SetStrings(tag, v)
	}
	for _, el := range elements {
		d.Set(el)
	}
	b, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	im, _, err := open(plain, b, syntax)
	if err != nil {
		t.Fatal(err)
	}
	m, err := im.Render(t.Context(), 0, View{})
	if err != nil {
		t.Fatal(err)
	}
	if gray, ok := m.(*image.Gray); ok {
		return im, gray.Pix
	}
	return im, m.(*image.RGBA).Pix
}

func littleEndian(t *testing.T, values any) []byte {
	t.Helper()
	b, err := binary.Append(nil, binary.LittleEndian, values)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestDecimalCommasAreApplied(t *testing.T) {
	_, got := renderRow(t, dicom.ExplicitVRLittleEndian, map[dicom.Tag]string{
		dicom.RescaleSlope: "0,5", dicom.RescaleIntercept: "-0,5", dicom.WindowCenter: `12,0\3,0`, dicom.WindowWidth: "25,0", dicom.VOILUTFunction: LinearExact,
	}, dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: []byte{0, 10, 40, 50}})
	if want := []byte{0, 51, 204, 255}; !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFloatPixelsAreRendered(t *testing.T) {
	singles := dicom.Element{Tag: dicom.FloatPixelData, VR: dicom.OF, Value: littleEndian(t, []float32{-0.25, 0, 1, float32(math.NaN())})}
	doubles := dicom.Element{Tag: dicom.DoubleFloatPixelData, VR: dicom.OD, Value: littleEndian(t, []float64{1e12, 1e12 + 1, 1e12 + 5, math.Inf(1)})}
	padding := dicom.Element{Tag: dicom.FloatPixelPaddingValue, VR: dicom.FL, Value: littleEndian(t, float32(-0.25))}
	for name, c := range map[string]struct {
		values   map[dicom.Tag]string
		elements []dicom.Element
		want     []byte
	}{
		"all values":    {nil, []dicom.Element{singles}, []byte{0, 51, 255, 0}},
		"narrow window": {map[dicom.Tag]string{dicom.WindowCenter: "-0.15", dicom.WindowWidth: "0.5"}, []dicom.Element{singles}, []byte{77, 204, 255, 0}},
		"padding":       {nil, []dicom.Element{singles, padding}, []byte{0, 0, 255, 0}},
		"doubles":       {nil, []dicom.Element{doubles}, []byte{0, 51, 255, 255}},
	} {
		for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.ExplicitVRBigEndian} {
			im, got := renderRow(t, syntax, c.values, c.elements...)
			if !bytes.Equal(got, c.want) {
				t.Errorf("%s in %s: got %v, want %v", name, syntax, got, c.want)
			}
			if _, err := im.Encode(t.Context(), 0, dicom.RLELossless); !errors.Is(err, ErrUnsupportedSyntax) {
				t.Errorf("%s: compressing floats gives %v", name, err)
			}
		}
	}
}

func TestSupplementalPaletteIsShownInColour(t *testing.T) {
	elements := []dicom.Element{{Tag: dicom.PixelData, VR: dicom.OB, Value: []byte{0, 99, 100, 101}}}
	for i, entries := range [][]uint16{{0xFFFF, 0}, {0, 0x8000}, {0, 0xFFFF}} {
		elements = append(elements,
			dicom.Element{Tag: dicom.RedPaletteColorLookupTableDescriptor + dicom.Tag(i), VR: dicom.US, Value: littleEndian(t, []uint16{2, 100, 16})},
			dicom.Element{Tag: dicom.RedPaletteColorLookupTableData + dicom.Tag(i), VR: dicom.OW, Value: littleEndian(t, entries)})
	}
	colour := []byte{0, 0, 0, 255, 255, 255, 255, 255, 255, 0, 0, 255, 0, 128, 255, 255}
	for presentation, want := range map[string][]byte{"COLOR": colour, "MIXED": colour, "": colour, "MONOCHROME": {0, 250, 252, 255}} {
		_, got := renderRow(t, dicom.ExplicitVRLittleEndian, map[dicom.Tag]string{dicom.PixelPresentation: presentation}, elements...)
		if !bytes.Equal(got, want) {
			t.Errorf("Pixel Presentation %q: got %v, want %v", presentation, got, want)
		}
	}
}

func TestArithmeticAndHierarchicalJPEGAreNotDecoded(t *testing.T) {
	for number, want := range map[string]bool{"50": true, "53": true, "55": true, "57": true, "70": true, "52": false, "56": false, "58": false, "59": false, "65": false} {
		if got := plain.Decodes("1.2.840.10008.1.2.4." + number); got != want {
			t.Errorf("syntax .%s: decoded %v, want %v", number, got, want)
		}
	}
}
