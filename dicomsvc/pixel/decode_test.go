package pixel

import (
	"bytes"
	"fmt"
	"image"
	stdjpeg "image/jpeg"
	"os"
	"path/filepath"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
)

// decodeAll decodes every frame of a Part 10 file.
func decodeAll(t *testing.T, path string) []*Frame {
	t.Helper()
	im, _, err := load(t, path)
	if err != nil {
		t.Fatal(err)
	}
	list := make([]*Frame, im.Len())
	for i := range list {
		if list[i], err = im.Frame(t.Context(), i); err != nil {
			t.Fatalf("frame %d: %v", i+1, err)
		}
	}
	return list
}

func wantSameFrames(t *testing.T, what string, got, want []*Frame) {
	t.Helper()
	if len(got) != len(want) || len(got) == 0 {
		t.Fatalf("%s: %d frames, want %d", what, len(got), len(want))
	}
	for i := range want {
		if largest, count := differ(want[i], got[i]); count > 0 {
			t.Errorf("%s, frame %d: %d samples differ, by up to %d", what, i+1, count, largest)
		}
	}
}

func TestEncodedFramesDecodeToTheOriginal(t *testing.T) {
	for _, from := range scenes() {
		want := decodeAll(t, from.file(t))
		for _, syntax := range plain.Encodings() {
			what := fmt.Sprintf("%+v in %s", from.Format, dicom.SyntaxOf(syntax).Name)
			wantSameFrames(t, what, decodeAll(t, from.compressed(t, plain, syntax)), want)
		}
	}
}

// TestEverySyntaxGivesTheSameFrames decodes objects that package dicomtest encoded by itself.
func TestEverySyntaxGivesTheSameFrames(t *testing.T) {
	in := func(name, syntax string) []*Frame {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, dicomtest.Variant(t, name, syntax, nil), 0o600); err != nil {
			t.Fatal(err)
		}
		return decodeAll(t, path)
	}
	for name, others := range map[string][]string{
		"ct-small.dcm":  {dicom.ImplicitVRLittleEndian, dicom.ExplicitVRBigEndian, dicom.DeflatedExplicitVRLittleEndian, dicom.RLELossless},
		"seg-liver.dcm": {dicom.DeflatedImageFrame},
	} {
		want := in(name, dicom.ExplicitVRLittleEndian)
		for _, syntax := range others {
			wantSameFrames(t, name+" in "+dicom.SyntaxOf(syntax).Name, in(name, syntax), want)
		}
	}
}

// TestBaselineJPEGAgreesWithStandardLibrary compares luminance only, because image/jpeg leaves the
// chrominance subsampled.
func TestBaselineJPEGAgreesWithStandardLibrary(t *testing.T) {
	path := dicomtest.File(t, "us-multiframe-jpeg.dcm")
	im, _, err := load(t, path)
	if err != nil {
		t.Fatal(err)
	}
	for i, got := range decodeAll(t, path) {
		stream, _, err := im.bytes(i)
		if err != nil {
			t.Fatal(err)
		}
		m, err := stdjpeg.Decode(bytes.NewReader(stream))
		if err != nil {
			t.Fatal(err)
		}
		want, columns := m.(*image.YCbCr), im.Format.Columns
		for p := range im.Format.Rows * columns {
			if d := got.Samples[3*p] - int32(want.Y[want.YOffset(p%columns, p/columns)]); d < -1 || d > 1 {
				t.Fatalf("frame %d, pixel %d: the luminance differs by %d", i+1, p, d)
			}
		}
	}
}

// TestFramesFromDCMTKDecode decodes testdata/frames. A lossless stream must give the original, and a
// near-lossless one must keep its bound. The DCT streams of one image hold the same coefficients in
// different orders, so they must agree.
func TestFramesFromDCMTKDecode(t *testing.T) {
	streams := seeds(t)
	for kind, f := range map[string]Format{"gray": tinyGray, "rgb": tinyRGB} {
		decode := func(name, syntax string) *Frame {
			got, err := plain.Decode(t.Context(), Source{Syntax: syntax}, f, streams[kind+"-"+name])
			if err != nil {
				t.Fatalf("%s-%s: %v", kind, name, err)
			}
			return got
		}
		original := decodeAll(t, raw{Format: f, frames: 1}.scene().file(t))[0]
		sequential := decode("extended", dicom.JPEGExtended12Bit)
		for _, tt := range []struct {
			name, syntax string
			want         *Frame
			within       int
		}{
			{"rle", dicom.RLELossless, original, 0},
			{"sv1", dicom.JPEGLosslessSV1, original, 0},
			{"sv6", dicom.JPEGLossless, original, 0},
			{"ls", dicom.JPEGLSLossless, original, 0},
			{"ls-sample", dicom.JPEGLSLossless, original, 0},
			{"ls-none", dicom.JPEGLSLossless, original, 0},
			{"ls-near", dicom.JPEGLSNearLossless, original, 2},
			{"spectral", dicom.JPEGExtended12Bit, sequential, 0},
			{"progressive", dicom.JPEGExtended12Bit, sequential, 0},
		} {
			if largest, count := differ(tt.want, decode(tt.name, tt.syntax)); largest > tt.within {
				t.Errorf("%s-%s: %d samples differ, by up to %d", kind, tt.name, count, largest)
			}
		}
	}
}
