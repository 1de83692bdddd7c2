package pixel

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"image"
	stdjpeg "image/jpeg"
	"math"
	"math/rand/v2"
	"testing"

	"osteon/dicomsvc/dicom"
)

// noisy is an image as a CT slice shows it: soft shapes under noise.
func noisy(columns, rows int) *image.Gray {
	random := rand.New(rand.NewPCG(1, 2))
	m := image.NewGray(image.Rect(0, 0, columns, rows))
	for i := range m.Pix {
		x, y := float64(i%columns), float64(i/columns)
		m.Pix[i] = clip8(int32(128 + 90*math.Sin(x/40)*math.Cos(y/30) + 12*random.NormFloat64()))
	}
	return m
}

// distance is the mean square of the differences between m and what its JPEG decodes to.
func distance(t *testing.T, m *image.Gray, b []byte) float64 {
	t.Helper()
	got, err := stdjpeg.Decode(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	gray, ok := got.(*image.Gray)
	if !ok || got.Bounds() != m.Rect {
		t.Fatalf("decoded to a %T of %v, want gray %v", got, got.Bounds(), m.Rect)
	}
	sum := 0.0
	for y := range m.Rect.Dy() {
		for x := range m.Rect.Dx() {
			d := float64(m.GrayAt(x, y).Y) - float64(gray.GrayAt(x, y).Y)
			sum += d * d
		}
	}
	return sum / float64(len(m.Pix))
}

// TestGrayJPEG holds our JPEG against that of the standard library: as near to the image, and no longer.
func TestGrayJPEG(t *testing.T) {
	white := image.NewGray(image.Rect(0, 0, 300, 8))
	for i := range white.Pix {
		white.Pix[i] = 255 * uint8(i/3%2)
	}
	for name, m := range map[string]*image.Gray{
		"a pixel": noisy(1, 1), "no whole block": noisy(7, 9), "one strip": noisy(64, 128), "odd": noisy(333, 517), "many strips": noisy(64, 2000),
		"wide": noisy(16384, 24), "edges": white,
	} {
		for _, quality := range []int{1, 30, 50, 90, 100} {
			var std bytes.Buffer
			if err := stdjpeg.Encode(&std, m, &stdjpeg.Options{Quality: quality}); err != nil {
				t.Fatal(err)
			}
			b := encodeGray(m, quality)
			if ours, theirs := distance(t, m, b), distance(t, m, std.Bytes()); ours > 1.05*theirs+0.1 {
				t.Errorf("%s, quality %d: mean square error %.2f, that of the standard library %.2f", name, quality, ours, theirs)
			}
			if len(b) > std.Len()*103/100+500 {
				t.Errorf("%s, quality %d: %d bytes, the standard library makes %d", name, quality, len(b), std.Len())
			}
		}
	}
}

// TestGrayJPEGIsTheSameEverywhere: nodes may have processors that multiply and add in one step, without rounding between. On amd64 such code is made by
// GOAMD64=v3.
func TestGrayJPEGIsTheSameEverywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	m := image.NewGray(image.Rect(0, 0, 512, 512))
	for i := range m.Pix {
		m.Pix[i] = uint8(random.IntN(256))
	}
	const want = "151debb6512c2cbee264575433ab93bc30564c4803eb4a6b9c20b3fcce8f2d3e"
	if got := fmt.Sprintf("%x", sha256.Sum256(encodeGray(m, 100))); got != want {
		t.Errorf("the JPEG of a given image has SHA-256 %s, want %s", got, want)
	}
}

// TestRenderedGraysStay: a slice looks the same to the last bit whatever version of this package renders it, also where its cells hold more than its samples.
func TestRenderedGraysStay(t *testing.T) {
	cells := raw{
		Format: Format{Rows: 61, Columns: 83, Samples: 1, BitsAllocated: 16, BitsStored: 16, HighBit: 15, Photometric: Monochrome2}, frames: 1,
		value: func(_, i int) int32 { return int32(uint32(i)*2654435761>>16) & int32(i*13|0xFF) },
	}
	for _, tt := range []struct {
		stored, high, signed int
		center, width        string // of the image; empty: it has no window
		view                 View
		want                 string
	}{
		{16, 15, 1, "40", "400", View{}, "ee60d6e5d8a6a948"},
		{16, 15, 0, "", "", View{}, "be5cc492efed6e5c"},
		{12, 11, 1, "", "", View{Part: image.Rect(5, 7, 60, 50)}, "3466e7457edf2e62"},
		{12, 15, 0, "1024", "2048", View{Part: image.Rect(5, 7, 60, 50)}, "66950680bed794aa"},
		{12, 13, 1, "40", "400", View{Window: &Window{Center: 0, Width: 3000, Function: LinearExact}}, "fab397628e48ec0a"},
	} {
		d, _ := cells.dataset(t)
		d.SetInt(dicom.BitsStored, tt.stored)
		d.SetInt(dicom.HighBit, tt.high)
		d.SetInt(dicom.PixelRepresentation, tt.signed)
		d.SetStrings(dicom.RescaleIntercept, "-24")
		if tt.center != "" {
			d.SetStrings(dicom.WindowCenter, tt.center)
			d.SetStrings(dicom.WindowWidth, tt.width)
		}
		data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		im, _, err := open(plain, data, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		m, err := im.Render(t.Context(), 0, tt.view)
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		if err := WriteJPEG(&b, m, 0, nil); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(append(m.(*image.Gray).Pix, b.Bytes()...)))[:16]; got != tt.want {
			t.Errorf("%+v: pixels and JPEG have the digest %s", tt, got)
		}
	}
}

func BenchmarkGrayJPEG(b *testing.B) {
	m := noisy(512, 512)
	b.Run("ours", func(b *testing.B) {
		for b.Loop() {
			encodeGray(m, 90)
		}
	})
	b.Run("standard library", func(b *testing.B) {
		for b.Loop() {
			if err := stdjpeg.Encode(new(bytes.Buffer), m, &stdjpeg.Options{Quality: 90}); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkRender renders a CT slice as a viewer asks for it, with a window, from the stored bytes on.
func BenchmarkRender(b *testing.B) {
	pix := noisy(512, 512).Pix
	slice := raw{
		Format: Format{Rows: 512, Columns: 512, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11, Photometric: Monochrome2},
		frames: 1, value: func(_, i int) int32 { return 16 * int32(pix[i]) },
	}
	_, data := slice.dataset(b)
	im, _, err := open(plain, data, dicom.ExplicitVRLittleEndian)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		m, err := im.Render(b.Context(), 0, View{Window: &Window{Center: 2048, Width: 4096}})
		if err != nil {
			b.Fatal(err)
		}
		if err := WriteJPEG(new(bytes.Buffer), m, 0, nil); err != nil {
			b.Fatal(err)
		}
	}
}

// Blocks of noise and of the extremes, at every quality: the machine's own way gives what plain Go does, and says which coefficients are zero.
func TestQuantizeBlockIsTheSameEverywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for i := range 50_000 {
		var e grayEncoder
		e.quantize(1 + i%100)
		stride := 8 + random.IntN(9)
		pix := make([]uint8, 7*stride+8)
		for at := range pix {
			pix[at] = [3]uint8{uint8(random.IntN(256)), 255 * uint8(random.IntN(2)), uint8(i + random.IntN(3))}[i%3]
		}
		var got, want [64]int16
		present, wantPresent := quantizeBlock(&got, pix, stride, &e.scale), quantizePlain(&want, pix, stride, &e.scale)
		if got != want || present != wantPresent {
			t.Fatalf("block %d: %v with %#x, want %v with %#x", i, got, present, want, wantPresent)
		}
		for at, v := range want {
			if present>>at&1 == 1 != (v != 0) {
				t.Fatalf("block %d: coefficient %d is %d, the bits are %#x", i, at, v, present)
			}
		}
	}
}
