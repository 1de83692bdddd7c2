package wrap

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"image"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/image/bmp"
	"golang.org/x/image/tiff"

	"osteon/dicomsvc/dicom"
)

func objectOf(file []byte) (*Object, error) {
	return New(patient, "a", bytes.NewReader(file), int64(len(file)))
}

func full(on bool) int {
	if on {
		return 255
	}
	return 0
}

// The pictures of testdata/generate.sh.
func colourAt(x, y int) [3]int { return [3]int{5 * x, 5 * y, 200} }
func fewAt(x, y int) [3]int    { return [3]int{full(x < 7), full(y < 5), full(x > 9 && x%2 == 1)} }
func grayAt(x, y int) [3]int   { return [3]int{17 * ((x + 2*y) / 4)} }
func faxAt(x, y int) [3]int {
	if run := max(y, 64*(y-63)); y < 104 {
		return [3]int{full(x < run || x >= 2*run)}
	}
	return [3]int{full(x >= 60 && x <= 5190 || (x*x+y*y*7)/53%3 != 0)}
}

func TestEveryPageHasItsPixels(t *testing.T) {
	for _, c := range []struct {
		name             string
		pages, tolerance int
		want             func(x, y int) [3]int
	}{
		{"colour.tif", 8, 0, colourAt}, {"jpeg.tif", 3, 8, colourAt}, {"palette.tif", 2, 0, fewAt},
		{"gray.tif", 4, 0, grayAt}, {"fax.tif", 5, 0, faxAt},
		{"24.bmp", 1, 0, colourAt}, {"core.bmp", 1, 0, fewAt}, {"gray.bmp", 1, 0, grayAt},
		{"565.bmp", 1, 0, fewAt}, {"555.bmp", 1, 0, fewAt}, {"32.bmp", 1, 0, fewAt},
	} {
		first := must(objectOf(must(os.ReadFile("testdata/" + c.name))))
		uids := map[string]bool{}
		for n := 1; n <= first.Pages(); n++ {
			o := first.Page(n)
			body := must(io.ReadAll(must(o.DataSet())))
			d := must(dicom.Decode(body, o.TransferSyntaxUID, dicom.Limits{}))
			number := func(tag dicom.Tag) int { v, _ := d.Int(tag); return v }
			uids[d.String(dicom.SOPInstanceUID)] = true
			if o.Warning() != "" || number(dicom.InstanceNumber) != n ||
				o.SeriesInstanceUID != first.SeriesInstanceUID ||
				n > 1 && (FirstPage(d) != first.SOPInstanceUID || d.Has(fileTag)) {
				t.Fatalf("%s: page %d is misfiled, or has the warning %q", c.name, n, o.Warning())
			}
			size := int(o.content.pixelBytes)
			pixels, step := body[len(body)-size-size%2:], number(dicom.BitsAllocated)/8
			columns, samples := number(dicom.Columns), number(dicom.SamplesPerPixel)
			for i := range size / step {
				x, y := i/samples%columns, i/samples/columns
				got, want := int(pixels[(i+1)*step-1]), c.want(x, y)[i%samples]
				if max(got-want, want-got) > c.tolerance {
					t.Errorf("%s, page %d: got %d at (%d, %d), want %d", c.name, n, got, x, y, want)
					break
				}
			}
		}
		if len(uids) != c.pages {
			t.Errorf("%s: got %d pages, want %d", c.name, len(uids), c.pages)
		}
	}
}

func TestTIFFAndBMPAgreeWithPNG(t *testing.T) {
	random := rand.NewChaCha8([32]byte{2})
	for n := 1; n < 20; n++ {
		bounds := image.Rect(0, 0, n, 20-n)
		gray, deep, alpha := image.NewGray(bounds), image.NewGray16(bounds), image.NewNRGBA64(bounds)
		for _, pix := range [][]byte{gray.Pix, deep.Pix, alpha.Pix} {
			random.Read(pix)
		}
		for _, m := range []image.Image{gray, deep, alpha} {
			var file bytes.Buffer
			if m == gray && n%3 > 0 {
				must(0, bmp.Encode(&file, m))
			} else {
				must(0, tiff.Encode(&file, m, nil))
			}
			_, want := pixelsOf(t, pngOf(m))
			if _, got := pixelsOf(t, file.Bytes()); !bytes.Equal(got, want) {
				t.Errorf("%T of %v differs in %s", m, bounds, Sniff(file.Bytes()))
			}
		}
	}
}

type tags = map[uint16]uint32

// tiffOf returns a file whose pages share one strip. The resolutions 204 and 98 lie at the offsets
// 8 and 16, and the strip at 24.
func tiffOf(strip string, pages ...tags) []byte {
	le := binary.LittleEndian
	file := must(binary.Append([]byte("II*\x00"), le, []uint32{0, 204, 1, 98, 1}))
	file, link := append(file, strip...), 4
	for _, page := range pages {
		all := tags{273: 24, 279: uint32(len(strip))}
		maps.Copy(all, page)
		le.PutUint32(file[link:], uint32(len(file)))
		file = le.AppendUint16(file, uint16(len(all)))
		for _, tag := range slices.Sorted(maps.Keys(all)) {
			kind := uint32(4)
			if tag == 282 || tag == 283 {
				kind = 5
			}
			file = must(binary.Append(file, le, []uint32{kind<<16 | uint32(tag), 1, all[tag]}))
		}
		file, link = le.AppendUint32(file, 0), len(file)
	}
	return file
}

// runsOf returns a run-length coded bitmap of 4 x 2 pixels whose palette is black and white.
func runsOf(bits uint32, runs string) []byte {
	header := []uint32{0, 0, 62, 40, 4, 2, bits<<16 | 1, 8 / bits, 0, 0, 0, 2, 0, 0, 0xFFFFFF}
	return append(must(binary.Append([]byte("BM"), binary.LittleEndian, header)), runs...)
}

// pngWith returns a black and a white pixel, with one more chunk after the header.
func pngWith(name, data string) []byte {
	file := pngOf(&image.Gray{Pix: []byte{0, 255}, Stride: 2, Rect: image.Rect(0, 0, 2, 1)})
	chunk := append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), name+data...)
	chunk = binary.BigEndian.AppendUint32(chunk, crc32.ChecksumIEEE(chunk[4:]))
	return slices.Insert(file, 33, chunk...)
}

func TestOddPictures(t *testing.T) {
	const line, row = "\x00\x01", "\x7C" // the end of a line; two white and two black pixels
	black := string(jpegOf(image.NewGray(image.Rect(0, 0, 2, 1))))
	for name, c := range map[string]struct {
		file          []byte
		want, warning string
	}{
		"standard fax":    {tiffOf("\x80\x40", tags{256: 2, 257: 2, 282: 8, 283: 16}), "#. #. .# .#", ""},
		"turned":          {tiffOf("\x80", tags{256: 3, 257: 1, 274: 8}), ". . #", ""},
		"thumbnail first": {tiffOf("\x80", tags{254: 1, 256: 1, 257: 1}, tags{256: 4, 257: 1}), "#...", ""},
		"Huffman":         {tiffOf(row+"\xB0", tags{256: 4, 257: 2, 259: 2}), "..## ....", ""},
		"RGB by default":  {tiffOf("\xFF\x00\x00", tags{256: 1, 257: 1, 258: 8, 277: 3}), ". # #", ""},
		"channels": {
			tiffOf("\xFF\x00\x00", tags{256: 1, 257: 1, 258: 8, 262: 1, 277: 3}), ".", "first of 3 channels",
		},
		"turned PNG":   {pngWith("eXIf", string(withEXIF([]byte(black), 6)[12:88])), "# .", ""},
		"animated PNG": {pngWith("acTL", "\x00\x00\x00\x02\x00\x00\x00\x00"), "#.", "animation"},
		"noise": {
			tiffOf(line+row+line+"\xFF"+line+"\xB0", tags{256: 4, 257: 3, 259: 3}),
			"..## ..## ....", "garbled lines (1 of 3)",
		},
		"old JPEG": {
			tiffOf(black, tags{256: 2, 257: 1, 258: 8, 259: 6, 262: 1, 513: 24, 273: 34, 279: uint32(len(black) - 10)}),
			"##", "",
		},
		"runs of 8 bits": {runsOf(8, "\x00\x03\x01\x00\x01\x00\x00\x00\x09\x01\x00\x01"), ".... .#.#", ""},
		"runs of 4 bits": {runsOf(4, "\x03\x10\x00\x02\x00\x01\x01\x10\x00\x01"), "###. .#.#", ""},
	} {
		d, pixels := pixelsOf(t, c.file)
		columns, _ := d.Int(dicom.Columns)
		rows := bytes.Join(slices.Collect(slices.Chunk(pixels, columns)), []byte(" "))
		got := strings.NewReplacer("\x00", "#", "\xFF", ".").Replace(string(rows))
		o, _, _ := wrapped(patient, "a", c.file)
		if w := o.Warning(); got != c.want || !strings.Contains(w, c.warning) || c.warning == "" && w != "" {
			t.Errorf("%s: got %q and the warning %q, want %q and %q", name, got, w, c.want, c.warning)
		}
	}
}

func TestLimitsOfPages(t *testing.T) {
	blank := strings.Repeat("\xFF", 1000)
	for name, file := range map[string][]byte{
		"pages":     tiffOf(blank, slices.Repeat([]tags{{256: 1, 257: 1}}, 2001)...),
		"expansion": tiffOf(blank, slices.Repeat([]tags{{256: 8000, 257: 8000, 259: 4}}, 20)...),
	} {
		if _, err := objectOf(file); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: got %v, want ErrTooLarge", name, err)
		}
	}
	stream := string(jpegOf(image.NewGray(image.Rect(0, 0, 1, 1))))
	front, scan, _ := strings.Cut(strings.TrimSuffix(stream, "\xFF\xD9"), "\xFF\xDA")
	for scans, want := range map[int]error{2: nil, 21: ErrDamaged} {
		file := tiffOf(front+strings.Repeat("\xFF\xDA"+scan, scans), tags{256: 1, 257: 1, 258: 8, 259: 7})
		if _, _, err := wrapped(patient, "a", file); !errors.Is(err, want) {
			t.Errorf("%d scans: got %v, want %v", scans, err, want)
		}
	}
	for _, page := range []tags{{256: 9000, 257: 9000}, {256: 1, 257: 1, 322: 1 << 16, 323: 1 << 16}} {
		if o := must(objectOf(tiffOf(blank, page))); o.SOPClassUID != rawData || o.Warning() == "" {
			t.Errorf("%v: got %s and the warning %q, want Raw Data", page, o.SOPClassUID, o.Warning())
		}
	}
}

func TestLargePhotosAreTurnedOrWarnedOf(t *testing.T) {
	for _, c := range []struct {
		columns, rows, wantColumns int
		warns                      bool
	}{{5712, 4284, 4284, false}, {9248, 6936, 6936, false}, {12000, 9000, 12000, true}} {
		file := jpegOf(image.NewRGBA(image.Rect(0, 0, 1, 1)))
		size := file[bytes.Index(file, []byte{0xFF, markBaseline})+5:]
		binary.BigEndian.PutUint32(size, uint32(c.rows<<16|c.columns))
		o := must(objectOf(withEXIF(file, 6)))
		if got, _ := o.Header.Int(dicom.Columns); got != c.wantColumns || (o.Warning() != "") != c.warns {
			t.Errorf("%+v: got %d columns and the warning %q", c, got, o.Warning())
		}
	}
}

func TestPagesKeepTheirProportions(t *testing.T) {
	for _, c := range []struct{ x, y, columns, rows int }{
		{204, 196, 6, 6}, {204, 391, 12, 6}, {400, 300, 6, 8}, {200, 240, 7, 6}, {0, 0, 6, 6}, {72, 1, 6, 6},
	} {
		file := tiffOf("pixels", tags{256: 6, 257: 6, 282: 8, 283: 16})
		binary.LittleEndian.PutUint32(file[8:], uint32(c.x))
		binary.LittleEndian.PutUint32(file[16:], uint32(c.y))
		d, pixels := pixelsOf(t, file)
		if columns, _ := d.Int(dicom.Columns); columns != c.columns || len(pixels) != c.columns*c.rows {
			t.Errorf("%+v: got %d x %d", c, columns, len(pixels)/columns)
		}
	}
}

func TestHiddenDamageIsRefused(t *testing.T) {
	var strip strings.Builder
	w := must(zlib.NewWriterLevel(&strip, zlib.NoCompression))
	must(io.WriteString(w, "pixels"))
	must(0, w.Close())
	changed := strings.Replace(strip.String(), "pixels", "pixEls", 1)
	movie := must(os.ReadFile("testdata/h264.mov"))
	for name, file := range map[string][]byte{
		"a changed bit in Deflate": tiffOf(changed, tags{256: 3, 257: 2, 258: 8, 259: 8}),
		"a movie without its data": bytes.Replace(movie, []byte("mdat"), []byte("free"), 1),
	} {
		if _, _, err := wrapped(patient, "a", file); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v, want ErrDamaged", name, err)
		}
	}
}
