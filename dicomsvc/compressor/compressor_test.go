package compressor

import (
	"bytes"
	"crypto/sha256"
	"io"
	"log/slog"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/erasure/compress"
	"osteon/erasure/compress/gradient"
	"osteon/raft/catalog"
)

// picture is the Image Pixel module of a test object with 6 rows and 10 columns.
type picture struct {
	bits, samples, planar int
	photometric           string
	bytes                 int // of the pixel data
}

func (p picture) encode(t *testing.T, syntax string) []byte {
	t.Helper()
	d := new(dicom.Dataset)
	d.SetStrings(dicom.SOPInstanceUID, "1.2.3")
	d.SetStrings(dicom.PhotometricInterpretation, p.photometric)
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: 6, dicom.Columns: 10, dicom.BitsAllocated: p.bits,
		dicom.SamplesPerPixel: p.samples, dicom.PlanarConfiguration: p.planar,
	} {
		d.SetInt(tag, n)
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: make([]byte, p.bytes)})
	b, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// regionOf returns the region of a data set, and checks that the scanner can still read on.
func regionOf(t *testing.T, b []byte, syntax string) (compress.Region, bool) {
	t.Helper()
	scanner := dicom.NewScanner(bytes.NewReader(b), syntax, dicom.LeanLimits)
	if _, err := scanner.Header(); err != nil {
		t.Fatal(err)
	}
	region, ok := pixelRegion(scanner)
	if err := scanner.Rest(); err != nil {
		t.Fatal(err)
	}
	return region, ok
}

func TestRegionOfNativePixels(t *testing.T) {
	const explicit = dicom.ExplicitVRLittleEndian
	ct := picture{16, 1, 0, "MONOCHROME2", 120}
	gray16 := gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: 20}
	gray8 := gradient.Layout{SampleBytes: 1, Samples: 1, RowBytes: 10}
	rgb := gradient.Layout{SampleBytes: 1, Samples: 3, RowBytes: 30}
	for name, c := range map[string]struct {
		picture picture
		syntax  string
		want    gradient.Layout // zero: the general method
		frame   int64
	}{
		"explicit":                {ct, explicit, gray16, 120},
		"implicit":                {ct, dicom.ImplicitVRLittleEndian, gray16, 120},
		"big endian":              {ct, dicom.ExplicitVRBigEndian, gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: 20, BigEndian: true}, 120},
		"8 bits":                  {picture{8, 1, 0, "MONOCHROME2", 60}, explicit, gray8, 60},
		"colour":                  {picture{8, 3, 0, "RGB", 180}, explicit, rgb, 180},
		"planes":                  {picture{8, 3, 1, "RGB", 180}, explicit, gray8, 180},
		"4:2:2":                   {picture{8, 3, 0, "YBR_FULL_422", 120}, explicit, gradient.Layout{SampleBytes: 1, Samples: 4, RowBytes: 20}, 120},
		"4:2:2 with all samples":  {picture{8, 3, 0, "YBR_FULL_422", 180}, explicit, rgb, 180},
		"shorter than the header": {picture{16, 1, 0, "MONOCHROME2", 50}, explicit, gray16, 120},
		"1 bit":                   {picture{1, 1, 0, "MONOCHROME2", 8}, explicit, gradient.Layout{}, 0},
		"32 bits":                 {picture{32, 1, 0, "MONOCHROME2", 240}, explicit, gradient.Layout{}, 0},
		"0 bits":                  {picture{0, 1, 0, "MONOCHROME2", 240}, explicit, gradient.Layout{}, 0},
		"0 samples":               {picture{8, 0, 0, "MONOCHROME2", 60}, explicit, gradient.Layout{}, 0},
		"empty":                   {picture{16, 1, 0, "MONOCHROME2", 0}, explicit, gradient.Layout{}, 0},
	} {
		b := c.picture.encode(t, c.syntax)
		got, ok := regionOf(t, b, c.syntax)
		want := compress.Region{Offset: int64(len(b) - c.picture.bytes), Length: int64(c.picture.bytes), Pixels: c.want, FrameBytes: c.frame}
		if ok != (c.picture.bytes > 0) || ok && got != want {
			t.Errorf("%s: got %+v (%t), want %+v", name, got, ok, want)
		}
	}
}

// The pixel data element decides, not the transfer syntax that the sender has named.
func TestRegionOfEncapsulatedPixels(t *testing.T) {
	const jpeg = "1.2.840.10008.1.2.4.70"
	native := picture{16, 1, 0, "MONOCHROME2", 120}.encode(t, dicom.ExplicitVRLittleEndian)
	at := len(native) - 120
	fragments := bytes.Join([][]byte{
		native[:at-4], []byte("\xff\xff\xff\xff\xfe\xff\x00\xe0\x00\x00\x00\x00\xfe\xff\x00\xe0\x78\x00\x00\x00"),
		native[at:], []byte("\xfe\xff\xdd\xe0\x00\x00\x00\x00"),
	}, nil)
	if got, ok := regionOf(t, fragments, jpeg); !ok || got != (compress.Region{Offset: int64(at), Length: -1, Opaque: true}) {
		t.Errorf("compressed fragments: %+v, %t", got, ok)
	}
	if got, ok := regionOf(t, fragments, dicom.EncapsulatedUncompressed); !ok || got.Opaque || got.Pixels.RowBytes != 20 {
		t.Errorf("uncompressed fragments: %+v, %t", got, ok)
	}
	if got, ok := regionOf(t, native, jpeg); !ok || got.Opaque || got.Length != 120 {
		t.Errorf("native pixels under the name of JPEG: %+v, %t", got, ok)
	}
	if got, ok := regionOf(t, native[:at-12], jpeg); ok {
		t.Errorf("no pixel data: %+v", got)
	}
}

func TestCompressesOnlyWhenAllowed(t *testing.T) {
	edition := catalog.EditionCompressed - 1
	c := &Compressor{Reached: func(e int) bool { return edition >= e }, Stats: new(load.Stats), Log: slog.New(slog.DiscardHandler)}
	var stored bytes.Buffer
	begin := func() *Writer { return c.Begin(&stored, dicom.ExplicitVRLittleEndian) }
	if begin() != nil {
		t.Error("a container was begun before the upgrade was finalized")
	}
	if edition, c.Off = catalog.EditionCompressed, true; begin() != nil {
		t.Error("a container was begun although compression is off")
	}
	c.Off = false
	w, data := begin(), make([]byte, 100_000)
	defer w.Close()
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	digest := sha256.Sum256(data)
	if err := w.End(digest); err != nil || stored.Len() > len(data)/10 {
		t.Fatalf("%d bytes stored: %v", stored.Len(), err)
	}
	stream := compress.NewStream(&stored, int64(len(data)), digest)
	defer stream.Close()
	if got, err := io.ReadAll(stream); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes read back: %v", len(got), err)
	}
}
