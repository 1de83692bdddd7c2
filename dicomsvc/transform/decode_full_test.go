//go:build full

package transform_test

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest/corpus"
)

// fileOf reads a PS3.10 file.
func fileOf(t *testing.T, path string) held {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(body)
	if err != nil {
		t.Fatal(err)
	}
	return held{data: data, syntax: syntax}
}

// interleaved puts the three bytes of each pixel beside each other.
func interleaved(planes []byte, d *dicom.Dataset) []byte {
	rows, _ := d.Int(dicom.Rows)
	columns, _ := d.Int(dicom.Columns)
	plane := rows * columns
	out := bytes.Clone(planes)
	for i := range len(planes) / (3 * plane) * 3 * plane {
		frame, at := i/(3*plane)*3*plane, i%(3*plane)
		out[i] = planes[frame+at%3*plane+at/3]
	}
	return out
}

// TestRewriteDecodesAsDCMTKDoes: compressed pixel data leave as the native ones that DCMTK makes of them, with attributes that say so.
// Behaviour 37.
func TestRewriteDecodesAsDCMTKDoes(t *testing.T) {
	t.Parallel()
	for name, tool := range map[string]string{"mr-rle.dcm": "dcmdrle", "us-multiframe-jpeg.dcm": "dcmdjpeg"} {
		args := strings.Fields(tool)
		path, err := exec.LookPath(args[0])
		if err != nil {
			t.Fatalf("%s is needed (apt-get install dcmtk): %v", args[0], err)
		}
		from, native := corpus.Sample(t, name), filepath.Join(t.TempDir(), "native.dcm")
		if out, err := exec.Command(path, append(args[1:], from, native)...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %s", tool, out)
		}
		ref := fileOf(t, native)
		wantSet, want := nativeOf(t, ref.data, ref.syntax)
		if planar, _ := wantSet.Int(dicom.PlanarConfiguration); planar == 1 { // as dcmdjpeg leaves it
			want = interleaved(want, wantSet)
			wantSet.SetInt(dicom.PlanarConfiguration, 0)
		}
		stored := fileOf(t, from)
		for _, to := range rewriteTargets {
			set, got := nativeOf(t, rewritten(t, stored, to), to)
			if !bytes.Equal(got, want) {
				t.Errorf("%s: the pixels are not those of %s", name, tool)
			}
			for _, tag := range []dicom.Tag{
				dicom.SOPInstanceUID, dicom.Rows, dicom.Columns, dicom.NumberOfFrames, dicom.SamplesPerPixel, dicom.BitsAllocated, dicom.BitsStored, dicom.HighBit,
				dicom.PixelRepresentation, dicom.PlanarConfiguration, dicom.PhotometricInterpretation,
			} {
				if g, w := set.String(tag), wantSet.String(tag); g != w {
					t.Errorf("%s: %v is %q, want %q", name, tag, g, w)
				}
			}
		}
	}
}

// Behaviour 48.
func TestBehaviour48RewriteRealSamples(t *testing.T) {
	t.Parallel()
	rewriteSamples(t, corpus.Samples(t))
}
