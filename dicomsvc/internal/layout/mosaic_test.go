package layout

import (
	"bytes"
	"errors"
	"image"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

var identity = &pixel.Window{Center: 128, Width: 256}

type stored []byte

func (s stored) Section(off, n int64) io.Reader { return bytes.NewReader(s[off : off+n]) }

// open returns a grey image of 8 bits, with frames of the given size.
func open(t *testing.T, a attrs, columns, rows int, pix []byte) (*dicom.Dataset, *pixel.Image) {
	t.Helper()
	maps.Copy(a, attrs{
		dicom.Columns: columns, dicom.Rows: rows, dicom.NumberOfFrames: len(pix) / columns / rows,
		dicom.BitsAllocated: 8, dicom.SamplesPerPixel: 1, dicom.PhotometricInterpretation: "MONOCHROME2",
	})
	header := a.set()
	header.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: append(pix, make([]byte, len(pix)%2)...)})
	data, err := header.Encode(nil, dicom.ExplicitVRLittleEndian)
	scanner := dicom.NewScanner(bytes.NewReader(data), dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err := errors.Join(err, scanner.Rest()); err != nil {
		t.Fatal(err)
	}
	img, err := pixel.Codecs{}.Open(header, scanner.Frames(), dicom.ExplicitVRLittleEndian, stored(data))
	if err != nil {
		t.Fatal(err)
	}
	return header, img
}

func greys(t *testing.T, m image.Image, err error) []byte {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return m.(*image.Gray).Pix
}

func matrix(columns, rows int) attrs {
	return attrs{dicom.TotalPixelMatrixColumns: columns, dicom.TotalPixelMatrixRows: rows}
}

func stitched(t *testing.T, header *dicom.Dataset, img *pixel.Image, v pixel.View) (pix []byte, coverage string) {
	t.Helper()
	m, err := Plan(t.Context(), header, img.Len(), nil)
	if err != nil {
		t.Fatal(err)
	}
	picture, err := m.Stitch(t.Context(), img, v)
	return greys(t, picture, err), m.Coverage()
}

// Random images are cut into tiles, in order or shuffled, and get a second, black focal plane.
func TestStitchUndoesTiling(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		whole := image.NewGray(image.Rect(0, 0, 9+random.IntN(20), 1+random.IntN(20)))
		for i := range whole.Pix {
			whole.Pix[i] = byte(random.Uint32())
		}
		whole.Pix[0], whole.Pix[1] = 0, 255 // the common window then changes no value
		size, columns, rows := whole.Rect.Max, 1+random.IntN(8), 1+random.IntN(8)
		var corners []image.Point
		for y := 0; y < size.Y; y += rows {
			for x := 0; x < size.X; x += columns {
				corners = append(corners, image.Pt(x, y))
			}
		}
		a := matrix(size.X, size.Y)
		if seed%2 == 1 {
			random.Shuffle(len(corners), func(i, j int) { corners[i], corners[j] = corners[j], corners[i] })
			var groups []attrs
			for _, at := range slices.Repeat(corners, 2) {
				groups = append(groups, attrs{dicom.PlanePositionSlideSequence: attrs{
					dicom.ColumnPositionInTotalImagePixelMatrix: at.X + 1,
					dicom.RowPositionInTotalImagePixelMatrix:    at.Y + 1,
				}})
			}
			a[dicom.PerFrameFunctionalGroupsSequence] = groups
		}
		var pix []byte
		for _, at := range corners {
			for i := range columns * rows {
				pix = append(pix, whole.GrayAt(at.X+i%columns, at.Y+i/columns).Y)
			}
		}
		header, img := open(t, a, columns, rows, append(pix, make([]byte, len(pix))...))
		got, coverage := stitched(t, header, img, pixel.View{})
		near := func(a, b byte) bool { return max(a, b)-min(a, b) <= 1 }
		if !slices.EqualFunc(got, whole.Pix, near) || coverage != "all" {
			t.Fatalf("seed %d: got %v of %s tiles, want %v", seed, got, coverage, whole.Pix)
		}
	}
}

func TestHugeLevelIsSampled(t *testing.T) {
	const side = 200
	pix := make([]byte, side*side)
	for i := range pix {
		pix[i] = "abcd"[i/side/100*2+i%side/100]
	}
	header, img := open(t, matrix(side, side), 1, 1, pix)
	got, coverage := stitched(t, header, img, pixel.View{Window: identity, Columns: 2, Rows: 2})
	if string(got) != "abcd" || coverage != "sampled" {
		t.Errorf("got %q of %s tiles", got, coverage)
	}
}

func TestPartOfConcatenationKeepsItsPlace(t *testing.T) {
	a := matrix(2, 2)
	a[dicom.ConcatenationFrameOffsetNumber] = 2
	header, img := open(t, a, 1, 1, []byte("cd"))
	got, coverage := stitched(t, header, img, pixel.View{Window: identity})
	if string(got) != "\x00\x00cd" || coverage != "some" {
		t.Errorf("got %q of %s tiles", got, coverage)
	}
}

func TestTilesWithoutPositions(t *testing.T) {
	a := matrix(2, 1)
	a[dicom.PerFrameFunctionalGroupsSequence] = []attrs{{}, {}}
	header, _ := open(t, a, 1, 1, []byte("ab"))
	if _, err := Plan(t.Context(), header, 2, nil); !errors.Is(err, pixel.ErrMalformed) {
		t.Errorf("got %v, want ErrMalformed", err)
	}
}

func TestThumbnailPrefersSmallLevelOfTissue(t *testing.T) {
	label := matrix(128, 128)
	label[dicom.ImageType] = `ORIGINAL\PRIMARY\LABEL\NONE`
	for _, other := range []attrs{label, matrix(80_000, 60_000), matrix(20, 15)} {
		if CompareLevels(matrix(400, 300).set(), other.set(), 128) >= 0 {
			t.Errorf("%v is preferred", other)
		}
	}
}
