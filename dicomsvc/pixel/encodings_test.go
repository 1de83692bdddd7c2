package pixel

import (
	"os"
	"path/filepath"
	"testing"

	"osteon/dicomsvc/dicom"
)

// compressed writes the image as a PS3.10 file with its frames encoded in the syntax.
func (r raw) compressed(t testing.TB, codecs Codecs, syntax string) string {
	t.Helper()
	im, _, err := loadWith(t, codecs, r.file(t))
	if err != nil {
		t.Fatal(err)
	}
	var frames [][]byte
	for i := range im.Len() {
		frame, err := im.Encode(t.Context(), i, syntax)
		if err != nil {
			t.Fatalf("%+v in %s: %v", r.Format, dicom.SyntaxOf(syntax).Name, err)
		}
		frames = append(frames, frame)
	}
	return r.encapsulated(t, EncodedFormat(im.NativeFormat(), syntax), syntax, frames)
}

// encapsulated writes a PS3.10 file with these frames, of even length.
func (r raw) encapsulated(t testing.TB, f Format, syntax string, frames [][]byte) string {
	t.Helper()
	d, _ := r.dataset(t)
	f.Describe(d)
	d.Remove(dicom.PixelData)
	b, err := d.Encode(dicom.AppendMeta(nil, r.class(), "1.2.3.4.5", syntax, "1.2.3.4.6", "TEST", ""), syntax)
	if err != nil {
		t.Fatal(err)
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, 0)
	for _, frame := range frames {
		b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, uint32(len(frame)))
		b = append(b, frame...)
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.SequenceDelimitationItem, 0, 0)
	name := filepath.Join(t.TempDir(), "compressed.dcm")
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// TestSamplesAboveTheLowestBit decodes streams of whole cells, as DCMTK writes them, of images whose samples do not begin at the lowest bit.
// Behaviour 37.
func TestSamplesAboveTheLowestBit(t *testing.T) { checkSamplesAboveTheLowestBit(t, plain) }

func checkSamplesAboveTheLowestBit(t *testing.T, codecs Codecs) {
	for _, signed := range []bool{false, true} {
		from := raw{Format: Format{
			Rows: 9, Columns: 13, Samples: 1, BitsAllocated: 16, BitsStored: 16, HighBit: 15, Signed: signed, Photometric: Monochrome2,
		}, frames: 1}.scene()
		cells, _, err := load(t, from.file(t))
		if err != nil {
			t.Fatal(err)
		}
		stored, err := cells.Frame(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, syntax := range codecs.Encodings() {
			im, _, err := loadWith(t, codecs, from.compressed(t, codecs, syntax))
			if err != nil {
				t.Fatal(err)
			}
			im.Format.BitsStored, im.Format.HighBit = 12, 15
			got, err := im.Frame(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			for i, v := range stored.Samples {
				if got.Samples[i] != v>>4 {
					t.Errorf("%s, signed %v: the cell %#x holds sample %#x, decoded as %#x", dicom.SyntaxOf(syntax).Name, signed, uint16(v), v>>4, got.Samples[i])
					break
				}
			}
		}
	}
}

// scenes returns generated images in the formats that the encoders must handle.
func scenes() []raw {
	gray := func(rows, columns, allocated, stored int, signed bool) raw {
		return raw{Format: Format{
			Rows: rows, Columns: columns, Samples: 1, BitsAllocated: allocated, BitsStored: stored, HighBit: stored - 1, Signed: signed, Photometric: Monochrome2,
		}, frames: 2}.scene()
	}
	blank := gray(64, 64, 16, 12, false)
	blank.value = func(int, int) int32 { return 7 }
	steps := gray(1, 3, 16, 12, false) // the last bit of a difference is the last of its JPEG stream
	steps.value = func(f, i int) int32 { return int32(i * (2*f + 1)) }
	byteInWord := gray(20, 31, 16, 8, false)
	byteInWord.frames = 1 // GDCM writes no more in this class
	return []raw{
		gray(37, 45, 8, 8, false), gray(37, 45, 16, 12, false), gray(37, 45, 16, 16, false), gray(37, 45, 16, 16, true), gray(37, 45, 16, 12, true),
		gray(3, 1, 8, 8, false), gray(1, 300, 16, 10, false), byteInWord, gray(20, 31, 16, 7, true), blank, steps,
		raw{Format: Format{Rows: 37, Columns: 45, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: RGB}, frames: 2}.scene(),
		raw{Format: Format{Rows: 20, Columns: 31, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: YBRFull}, frames: 1}.scene(),
	}
}
