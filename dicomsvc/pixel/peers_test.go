//go:build full

package pixel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/codec"
	"osteon/dicomsvc/codec/codectest"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dicomtest/corpus"
)

var everyImage = flag.Bool("corpus", false, "compare every file of the corpus, and list the results")

// peer is a decoder that is not ours.
type peer struct {
	name string
	// decode returns the frames that it makes of the file; nil when it does not decode it, with its reason.
	decode func(t *testing.T, name, syntax string, im *Image) (func(i int) (*Frame, error), string)
}

// tool runs a program, which must be installed.
func tool(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	path, err := exec.LookPath(args[0])
	if err != nil {
		t.Fatalf("%s is needed (make deps): %v", args[0], err)
	}
	return exec.Command(path, args[1:]...).CombinedOutput()
}

// rewriter is a peer that writes the file with native pixels.
func rewriter(program func(syntax string) []string) func(*testing.T, string, string, *Image) (func(int) (*Frame, error), string) {
	return func(t *testing.T, name, syntax string, im *Image) (func(int) (*Frame, error), string) {
		args := program(syntax)
		if args == nil {
			return nil, ""
		}
		to := filepath.Join(t.TempDir(), "native.dcm")
		if out, err := tool(t, append(args, name, to)...); err != nil {
			return nil, string(bytes.TrimSpace(out))
		}
		ref, refSyntax, err := load(t, to)
		if err != nil || dicom.SyntaxOf(refSyntax).Encapsulated {
			return nil, fmt.Sprintf("wrote %s: %v", refSyntax, err)
		}
		if ref.Len() != im.Len() {
			return nil, fmt.Sprintf("finds %d frames, there are %d", ref.Len(), im.Len())
		}
		return func(i int) (*Frame, error) { return ref.Frame(t.Context(), i) }, ""
	}
}

// peers are the decoders whose samples ours must equal.
var peers = []peer{
	{"DCMTK", rewriter(func(syntax string) []string {
		switch {
		case syntax == dicom.RLELossless:
			return []string{"dcmdrle"}
		case syntax == dicom.JPEGLSLossless || syntax == dicom.JPEGLSNearLossless:
			return []string{"dcmdjpls"}
		case isJPEG(syntax):
			return []string{"dcmdjpeg", "+cn"} // the samples as they are in the stream
		case dicom.SyntaxOf(syntax).Encapsulated:
			return nil
		}
		return []string{"dcmconv", "+te"}
	})},
	{"GDCM", rewriter(func(string) []string { return []string{"gdcmconv", "--raw"} })},
	{"OpenJPEG", openJPEG},
}

// openJPEG has opj_decompress write each frame as raw planes, in Little Endian.
func openJPEG(t *testing.T, _, syntax string, im *Image) (func(int) (*Frame, error), string) {
	if !isJ2K(syntax) {
		return nil, ""
	}
	dir := t.TempDir()
	frame := func(i int) (*Frame, error) {
		b, _, err := im.bytes(i)
		if err != nil {
			return nil, err
		}
		from, to := filepath.Join(dir, "frame.j2k"), filepath.Join(dir, "frame.rawl")
		if bytes.HasPrefix(b, []byte{0, 0, 0, 12}) {
			from = filepath.Join(dir, "frame.jp2")
		}
		if err := os.WriteFile(from, b, 0o600); err != nil {
			return nil, err
		}
		if out, err := tool(t, "opj_decompress", "-i", from, "-o", to); err != nil {
			return nil, fmt.Errorf("%s", out[max(0, len(out)-200):])
		}
		raw, err := os.ReadFile(to)
		if err != nil {
			return nil, err
		}
		depth := b[bytes.Index(b, []byte{0xFF, 0x4F, 0xFF, 0x51})+42] // Ssiz: samples are written in so many bits, without their sign
		stream := Format{BitsStored: int(depth&0x7F) + 1, Signed: depth&0x80 != 0}
		out := newFrame(im.Format)
		pixels := im.Format.Rows * im.Format.Columns
		width := len(raw) / len(out.Samples)
		for j := range out.Samples {
			at := (j%im.Format.Samples*pixels + j/im.Format.Samples) * width
			v := uint32(raw[at])
			if width == 2 {
				v = uint32(binary.LittleEndian.Uint16(raw[at:]))
			}
			out.Samples[j] = im.Format.extend(uint32(stream.extend(v)))
		}
		return out, nil
	}
	if _, err := frame(0); err != nil {
		return nil, err.Error()
	}
	return frame, ""
}

// images returns the files to compare: a few of each syntax, or the whole corpus.
func images(t *testing.T) []string {
	if *everyImage {
		return corpusPaths(t)
	}
	var files []string
	for _, name := range []string{
		"pydicom/MR_small_expb.dcm", "pydicom/MR_small_jp2klossless.dcm", "pydicom/MR_small_jpeg_ls_lossless.dcm", "pydicom/JPGExtended.dcm",
		"pydicom/rtdose_rle.dcm", "pydicom/SC_rgb_jpeg_gdcm.dcm", "pydicom/SC_rgb_dcmtk_+eb+cy+n1.dcm", "pydicom/SC_rgb_jls_lossy_line.dcm",
		"pydicom/SC_rgb_jls_lossy_sample.dcm", "pydicom/SC_rgb_gdcm_KY.dcm", "pydicom/SC_rgb_rle_16bit.dcm", "pydicom-data/liver_j2k.dcm",
		"highdicom/sm_image_jpegls.dcm", "video/h264_102.dcm",
	} {
		files = append(files, corpus.Path(t, name))
	}
	for _, dir := range []string{corpus.Samples(t), dicomtest.Dir(t, "ct-jpeg2000.dcm", "ct-htj2k.dcm", "mr-rle.dcm")} {
		found, err := filepath.Glob(filepath.Join(dir, "*.dcm"))
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: nothing there, %v", dir, err)
		}
		files = append(files, found...)
	}
	return files
}

// TestSamplesEqualThoseOfOtherDecoders decodes every frame and compares it with what each of DCMTK, GDCM and OpenJPEG makes of it: equal, and off by
// one at the most where a discrete cosine or an irreversible wavelet is computed. make pixels does so for the whole corpus.
// Behaviour 37.
func TestSamplesEqualThoseOfOtherDecoders(t *testing.T) {
	codecs := withWorkers(t)
	compared := map[string]int{}
	files := 0
	for _, name := range images(t) {
		im, syntax, err := loadWith(t, codecs, name)
		if errors.Is(err, ErrNoImage) || im == nil && !dicom.SyntaxOf(syntax).Encapsulated {
			continue
		}
		if err != nil {
			report(t, "%s (%s): not decoded: %v", name, dicom.SyntaxOf(syntax).Name, err)
			if !dicom.SyntaxOf(syntax).Video {
				compared["not decoded"]++
			}
			continue
		}
		files++
		for _, p := range peers {
			if n := compareWith(t, p, name, syntax, im); n > 0 {
				compared[p.name]++
				compared[p.name+" "+syntax]++
			}
		}
	}
	var list []string
	for what, n := range compared {
		list = append(list, fmt.Sprintf("%s: %d", what, n))
	}
	slices.Sort(list)
	t.Logf("%d files decoded; compared:\n%s", files, strings.Join(list, "\n"))
	for _, want := range []string{
		"DCMTK " + dicom.ExplicitVRBigEndian, "DCMTK " + dicom.DeflatedExplicitVRLittleEndian, "DCMTK " + dicom.RLELossless, "DCMTK " + dicom.JPEGBaseline8Bit,
		"DCMTK " + dicom.JPEGExtended12Bit, "DCMTK " + dicom.JPEGLosslessSV1, "DCMTK " + dicom.JPEGLSLossless, "DCMTK " + dicom.JPEGLSNearLossless,
		"GDCM " + dicom.JPEG2000Lossless, "GDCM " + dicom.RLELossless, "OpenJPEG " + dicom.JPEG2000Lossless, "OpenJPEG " + dicom.JPEG2000, "OpenJPEG " + dicom.HTJ2KLossless,
	} {
		if compared[want] == 0 {
			t.Errorf("nothing was compared with %s", want)
		}
	}
}

// report prints a line of the list that make pixels shows.
func report(t *testing.T, format string, args ...any) {
	if *everyImage {
		t.Logf(format, args...)
	}
}

// compareWith compares all frames with those of a peer, and returns how many were.
func compareWith(t *testing.T, p peer, name, syntax string, im *Image) int {
	t.Helper()
	reference, why := p.decode(t, name, syntax, im)
	if reference == nil {
		if why != "" {
			report(t, "%s: %s does not decode it: %.200s", name, p.name, why)
		}
		return 0
	}
	worst, differing := 0, 0
	for i := range im.Len() {
		got, err := im.Frame(t.Context(), i)
		if err != nil {
			t.Errorf("%s: %s decodes it, but: %v", name, p.name, err)
			return 0
		}
		want, err := reference(i)
		if err != nil {
			t.Errorf("%s: %s, frame %d: %v", name, p.name, i+1, err)
			return 0
		}
		if p.name == "GDCM" && syntax == dicom.RLELossless && got.Format.Samples > 1 && got.Format.BitsAllocated > 8 {
			report(t, "%s: GDCM mixes the bytes of wide samples in colour, where DCMTK and others do not", name)
			return 0
		}
		if got.Format.Photometric != want.Format.Photometric && strings.HasPrefix(got.Format.Photometric, "YBR") {
			report(t, "%s: %s converted the colours", name, p.name)
			return 0
		}
		largest, count := differ(got, want)
		worst, differing = max(worst, largest), differing+count
	}
	if allowed := tolerance(syntax); worst > allowed {
		t.Errorf("%s (%s): %d samples differ from those of %s, by up to %d", name, dicom.SyntaxOf(syntax).Name, differing, p.name, worst)
	}
	report(t, "%s: %d frames as %s, %d samples differ by %d", name, im.Len(), p.name, differing, worst)
	return im.Len()
}

// tolerance is how far two right decoders may be apart.
func tolerance(syntax string) int {
	if isJPEG(syntax) && syntax < dicom.JPEGLossless || syntax == dicom.JPEG2000 || syntax == dicom.HTJ2K {
		return 1
	}
	return 0
}

// withWorkers returns codecs that decode and encode JPEG 2000 and HTJ2K, too.
func withWorkers(t testing.TB) Codecs {
	t.Helper()
	w, err := codec.Open(t.Context(), codec.Config{Path: codectest.Program(t)})
	if err != nil {
		t.Fatal(err)
	}
	return Codecs{Workers: w}
}
