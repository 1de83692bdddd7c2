//go:build full

package pixel

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

// TestDCMTKEncodes has DCMTK encode made up images in every way it can, and compares what is decoded with the original where nothing is
// lost, else with what DCMTK decodes.
// Behaviour 37.
func TestDCMTKEncodes(t *testing.T) {
	gray8 := raw{Format: Format{Rows: 37, Columns: 45, Samples: 1, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: Monochrome2}, frames: 1}.scene()
	gray12 := raw{Format: Format{Rows: 37, Columns: 45, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11, Photometric: Monochrome2}, frames: 2}.scene()
	gray16 := raw{Format: Format{Rows: 37, Columns: 45, Samples: 1, BitsAllocated: 16, BitsStored: 16, HighBit: 15, Photometric: Monochrome2}, frames: 1}.scene()
	signed := raw{Format: Format{Rows: 37, Columns: 45, Samples: 1, BitsAllocated: 16, BitsStored: 16, HighBit: 15, Photometric: Monochrome2, Signed: true}, frames: 1}.scene()
	rgb := raw{Format: Format{Rows: 37, Columns: 45, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: RGB}, frames: 2}.scene()
	thin := raw{Format: Format{Rows: 3, Columns: 1, Samples: 1, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: Monochrome2}, frames: 1}.scene()
	var ways []way
	for _, from := range []raw{gray8, gray12, gray16, signed, rgb, thin} {
		for _, tool := range []string{"dcmcrle", "dcmcjpls", "dcmcjpeg +e1"} {
			ways = append(ways, way{true, from, tool})
		}
		ways = append(ways, way{false, from, "dcmcjpls +en +md 3"}, way{false, from, "dcmcjpls +en +md 1"})
	}
	for predictor := 1; predictor <= 7; predictor++ {
		ways = append(ways, way{true, gray16, fmt.Sprint("dcmcjpeg +el +sv ", predictor)}, way{true, rgb, fmt.Sprint("dcmcjpeg +el +sv ", predictor)})
	}
	for _, tool := range []string{"dcmcjpeg +eb", "dcmcjpeg +ee", "dcmcjpeg +es", "dcmcjpeg +ep", "dcmcjpeg +eb +s4", "dcmcjpeg +eb +n1", "dcmcjpeg +ep +np", "dcmcjpeg +ee +cr"} {
		ways = append(ways, way{false, gray8, tool}, way{false, rgb, tool})
	}
	for _, tool := range []string{"dcmcjpeg +ee +bt", "dcmcjpeg +es +bt", "dcmcjpeg +ep +bt"} {
		ways = append(ways, way{false, gray12, tool})
	}
	ways = append(ways, way{true, rgb, "dcmcjpls +il"}, way{true, rgb, "dcmcjpls +is"}, way{true, rgb, "dcmcjpls +in"},
		way{false, rgb, "dcmcjpls +en +md 2 +is"}, way{false, rgb, "dcmcjpls +en +md 2 +in"}, way{false, gray16, "dcmcjpeg +el +pt 2"},
		way{true, gray12, "dcmcjpls +t1 5 +t2 9 +t3 30 +rs 20"})
	encoded := 0
	for _, w := range ways {
		if w.run(t) {
			encoded++
		}
	}
	t.Logf("%d of %d", encoded, len(ways))
	if encoded < len(ways)*3/4 {
		t.Errorf("DCMTK took only %d of %d ways", encoded, len(ways))
	}
}

// way is a made up image and the DCMTK tool that encodes it.
type way struct {
	exact bool // nothing is lost
	from  raw
	tool  string
}

// run reports whether DCMTK encodes the image so.
func (w way) run(t *testing.T) bool {
	t.Helper()
	args := strings.Fields(w.tool)
	path, err := exec.LookPath(args[0])
	if err != nil {
		t.Fatalf("%s is needed (make deps): %v", args[0], err)
	}
	from := w.from.file(t)
	to := filepath.Join(t.TempDir(), "encoded.dcm")
	what := fmt.Sprintf("%s of %d x %d bits", w.tool, w.from.Samples, w.from.BitsStored)
	if out, err := exec.Command(path, append(args[1:], from, to)...).CombinedOutput(); err != nil {
		t.Logf("%s: %s", what, bytes.TrimSpace(out))
		return false
	}
	im, syntax, err := load(t, to)
	if err != nil {
		t.Errorf("%s: %v", what, err)
		return true
	}
	ref, _, err := load(t, from)
	if err != nil {
		t.Fatal(err)
	}
	reference := func(i int) (*Frame, error) { return ref.Frame(t.Context(), i) }
	if !w.exact {
		dcmtk, why := peers[0].decode(t, to, syntax, im)
		if dcmtk == nil {
			t.Logf("%s: %s", what, why)
			return false
		}
		reference = dcmtk
	}
	for i := range im.Len() {
		got, err := im.Frame(t.Context(), i)
		if err != nil {
			t.Errorf("%s: %v", what, err)
			break
		}
		want, err := reference(i)
		if err != nil {
			t.Fatal(err)
		}
		if largest, count := differ(got, want); largest > tolerance(syntax) {
			t.Errorf("%s: frame %d: %d samples differ, by up to %d", what, i+1, count, largest)
		} else if largest > 0 {
			t.Logf("%s: frame %d: %d samples differ by 1", what, i+1, count)
		}
	}
	return true
}

// TestOthersDecodeWhatIsEncoded encodes made up images of many formats in every syntax: we, DCMTK, GDCM and OpenJPEG get the same samples back.
// Behaviour 37.
func TestOthersDecodeWhatIsEncoded(t *testing.T) {
	codecs := withWorkers(t)
	compared := map[string]int{}
	for _, from := range scenes() {
		want, _, err := load(t, from.file(t))
		if err != nil {
			t.Fatal(err)
		}
		for _, syntax := range codecs.Encodings() {
			name := from.compressed(t, codecs, syntax)
			im, _, err := loadWith(t, codecs, name)
			if err != nil {
				t.Fatal(err)
			}
			what := fmt.Sprintf("%s: %d x %d, %d samples of %d bits in %d, signed %v, %s", dicom.SyntaxOf(syntax).Name, from.Columns, from.Rows, from.Samples, from.BitsStored,
				from.BitsAllocated, from.Signed, from.Photometric)
			ours := peer{name: "Osteon", decode: func(t *testing.T, _, _ string, im *Image) (func(int) (*Frame, error), string) {
				return func(i int) (*Frame, error) { return im.Frame(t.Context(), i) }, ""
			}}
			for _, p := range append([]peer{ours}, peers...) {
				reference, why := p.decode(t, name, syntax, im)
				if reference == nil {
					if why != "" && !(p.name == "GDCM" && syntax == dicom.HTJ2KLossless) { // which it does not know
						t.Errorf("%s: %s does not decode it: %.300s", what, p.name, why)
					}
					continue
				}
				for i := range want.Len() {
					original, err := want.Frame(t.Context(), i)
					if err != nil {
						t.Fatal(err)
					}
					got, err := reference(i)
					if err != nil {
						t.Errorf("%s: %s: %v", what, p.name, err)
						break
					}
					if largest, count := differ(original, got); count > 0 {
						t.Errorf("%s: %s gets %d other samples, by up to %d", what, p.name, count, largest)
						break
					}
				}
				compared[p.name]++
			}
		}
	}
	t.Log(compared)
}

// TestSamplesAboveTheLowestBitWithWorkers adds JPEG 2000 and HTJ2K to TestSamplesAboveTheLowestBit.
func TestSamplesAboveTheLowestBitWithWorkers(t *testing.T) {
	checkSamplesAboveTheLowestBit(t, withWorkers(t))
}
