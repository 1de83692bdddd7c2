package pixel

import (
	"bytes"
	"errors"
	"image"
	"image/color"
	stdjpeg "image/jpeg"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

// flatPhoto returns a mid-gray baseline JPEG image in 4:2:0. Each block is two zero bits.
func flatPhoto(t *testing.T, columns, rows int) (*Image, error) {
	size := []byte{byte(rows >> 8), byte(rows), byte(columns >> 8), byte(columns)}
	oneCode := "\x01" + strings.Repeat("\x00", 16)
	stream := "\xFF\xD8\xFF\xDB\x00\x43\x00" + strings.Repeat("\x01", 64) +
		"\xFF\xC0\x00\x11\x08" + string(size) + "\x03\x01\x22\x00\x02\x11\x00\x03\x11\x00" +
		"\xFF\xC4\x00\x26\x00" + oneCode + "\x10" + oneCode +
		"\xFF\xDA\x00\x0C\x03\x01\x00\x02\x00\x03\x00\x00\x3F\x00" +
		strings.Repeat("\x00", 2*divUp(columns, 16)*divUp(rows, 16)) + "\xFF\xD9"
	return photoOf(t, stream, columns, rows)
}

func photoOf(t *testing.T, stream string, columns, rows int) (*Image, error) {
	stream += "\x00"[:len(stream)%2]
	d := dicom.ItemWith(dicom.PhotometricInterpretation, YBRFull422)
	for tag, n := range map[dicom.Tag]int{
		dicom.Columns: columns, dicom.Rows: rows, dicom.SamplesPerPixel: 3, dicom.BitsAllocated: 8,
	} {
		d.SetInt(tag, n)
	}
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	data = dicom.AppendElementHeader(data, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	data = dicom.AppendElementHeader(data, true, false, dicom.Item, 0, 0)
	data = dicom.AppendElementHeader(data, true, false, dicom.Item, 0, uint32(len(stream)))
	data = append(data, stream+"\xFE\xFF\xDD\xE0\x00\x00\x00\x00"...)
	im, _, err := open(plain, data, dicom.JPEGBaseline8Bit)
	return im, err
}

func TestLargePhotoIsDecodedRowByRow(t *testing.T) {
	const columns, rows = 5712, 4284
	im, err := flatPhoto(t, columns, rows)
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m, err := im.Render(t.Context(), 0, View{Part: image.Rect(0, rows-8, columns, rows)})
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := m.At(columns-1, 7), (color.RGBA{128, 128, 128, 255}); got != want {
		t.Errorf("the last pixel is %v, want %v", got, want)
	}
	if used := after.TotalAlloc - before.TotalAlloc; used > 4*columns*rows {
		t.Errorf("rendering allocated %d bytes for %d pixels", used, columns*rows)
	}
	native, err := im.NativeFrame(t.Context(), 0)
	if n := bytes.Count(native, []byte{128}); err != nil || n != 3*columns*rows {
		t.Errorf("%d of %d native samples are right: %v", n, len(native), err)
	}
	if _, err := im.Frame(t.Context(), 0); !errors.Is(err, ErrLimit) {
		t.Errorf("decoding the whole frame: got %v, want ErrLimit", err)
	}
	if _, err := flatPhoto(t, 8192, 8193); !errors.Is(err, ErrLimit) {
		t.Errorf("a photo beyond the limit: got %v, want ErrLimit", err)
	}
}

func TestTranscodingHoldsOnlyBandsOfAPhoto(t *testing.T) {
	const columns, rows = 1024, 2048
	im, err := flatPhoto(t, columns, rows)
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = im.WriteNative(t.Context(), io.Discard)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err != nil || used > columns*rows {
		t.Errorf("allocated %d bytes for %d pixels: %v", used, columns*rows, err)
	}
}

func TestBandsOfAPhotoEqualItsFrame(t *testing.T) {
	random := rand.NewChaCha8([32]byte{3})
	for rows := 1; rows < 120; rows += 5 {
		m := image.NewRGBA(image.Rect(0, 0, 37, rows))
		random.Read(m.Pix)
		var file strings.Builder
		if err := stdjpeg.Encode(&file, m, nil); err != nil {
			t.Fatal(err)
		}
		for _, cut := range []int{0, 40} {
			im, err := photoOf(t, file.String()[:file.Len()-cut], 37, rows)
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			err = im.writePhoto(t.Context(), &got, 0)
			if cut > 0 {
				if !errors.Is(err, ErrMalformed) {
					t.Errorf("%d rows, cut short: got %v, want ErrMalformed", rows, err)
				}
				continue
			}
			want, wantErr := im.Native(t.Context(), 0)
			if err != nil || wantErr != nil || !bytes.Equal(got.Bytes(), want.AppendNative(nil)) {
				t.Errorf("%d rows differ: %v, %v", rows, err, wantErr)
			}
		}
	}
}

func FuzzPhotoBands(f *testing.F) {
	const columns, rows = 20, 70
	var file strings.Builder
	if err := stdjpeg.Encode(&file, image.NewRGBA(image.Rect(0, 0, columns, rows)), nil); err != nil {
		f.Fatal(err)
	}
	f.Add(file.String())
	f.Fuzz(func(t *testing.T, stream string) {
		im, err := photoOf(t, stream, columns, rows)
		if err != nil {
			return
		}
		var got bytes.Buffer
		if err := im.writePhoto(t.Context(), &got, 0); err == nil && got.Len() != 3*columns*rows {
			t.Errorf("got %d bytes, want %d", got.Len(), 3*columns*rows)
		}
	})
}
