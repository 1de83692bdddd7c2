package media

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// tarOf makes an archive of files that hold their own names.
func tarOf(names ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range names {
		w.WriteHeader(&tar.Header{Name: name, Size: int64(len(name))})
		io.WriteString(w, name)
	}
	w.Close()
	return b.Bytes()
}

func tarHeader(h tar.Header) []byte {
	var b bytes.Buffer
	tar.NewWriter(&b).WriteHeader(&h)
	return b.Bytes()
}

func gzipped(content []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write(content)
	w.Close()
	return b.Bytes()
}

func sevenZip(data, index string) []byte {
	le := binary.LittleEndian
	start := le.AppendUint64(le.AppendUint64(nil, uint64(len(data))), uint64(len(index)))
	start = le.AppendUint32(start, crc32.ChecksumIEEE([]byte(index)))
	signature := le.AppendUint32([]byte("7z\xBC\xAF\x27\x1C\x00\x04"), crc32.ChecksumIEEE(start))
	return slices.Concat(signature, start, []byte(data+index))
}

// solidIndex describes one block with the files x ("one") and y ("two").
func solidIndex(coder string, packed byte, size uint64) string {
	le := binary.LittleEndian
	sums := le.AppendUint32(le.AppendUint32(nil, crc32.ChecksumIEEE([]byte("one"))), crc32.ChecksumIEEE([]byte("two")))
	return "\x01\x04\x06\x00\x01\x09" + string(packed) + "\x00" +
		"\x07\x0B\x01\x00\x01" + coder + "\x0C\xFF" + string(le.AppendUint64(nil, size)) + "\x00" +
		"\x08\x0D\x02\x09\x03\x0A\x01" + string(sums) + "\x00\x00" +
		"\x05\x02\x11\x09\x00x\x00\x00\x00y\x00\x00\x00\x00\x00"
}

const (
	copyCoder  = "\x01\x00"
	lzma2Coder = "\x21\x21\x01\x28" // with a dictionary of 4 GiB
	lzma2Data  = "\x01\x00\x05onetwo\x00"
)

// twoSessions adds a session at sector 30 to smallISO. Its sector 49 holds "new".
func twoSessions(root ...[]byte) []byte {
	second := smallISO(root...)
	copy(second[descriptorsAt:], "\x01CD001\x01")
	copy(second[descriptorsAt+rootRecordAt:], isoRecord("\x00", 48, sectorBytes, flagFolder))
	copy(second[19*sectorBytes:], "new")
	return slices.Concat(smallISO(), make([]byte, 8*sectorBytes), second)
}

func TestUnpack(t *testing.T) {
	plain, added := tarOf("x", "y"), isoRecord("IM2", 49, 3, 0)
	wrongSum := gzipped(plain)
	wrongSum[len(wrongSum)-5] ^= 1
	link := tarHeader(tar.Header{Name: "z", Linkname: "x", Typeflag: tar.TypeLink})
	for name, c := range map[string]struct {
		archive []byte
		want    string
	}{
		"tar":               {plain, "a/x=x a/y=y "},
		"hard link":         {slices.Concat(plain[:1024], link, plain[1024:]), "a/z=x "},
		"tar cut at a file": {plain[:1024], "damaged or incomplete"},
		"tar cut in a file": {plain[:1536], "damaged or incomplete"},
		"joined":            {slices.Concat(plain, make([]byte, 512), tarOf("z")), "a/y=y a/z=z "},
		"tgz":               {gzipped(plain), "a/x=x a/y=y "},
		"two members":       {append(gzipped(plain[:700]), gzipped(plain[700:])...), "a/x=x a/y=y "},
		"tgz checksum":      {wrongSum, "invalid checksum"},
		"tgz too large":     {gzipped(tarHeader(tar.Header{Name: "x", Size: 2 << 30})), "unpacks to more"},
		"single file":       {gzipped([]byte("text")), "a/a=text "},
		"compressed disc":   {gzipped(smallISO()), "a/DIR/IM1=onetwo "},
		"zstd window":       {[]byte("\x28\xB5\x2F\xFD\x00\xA8\x01\x00\x00"), "MiB of memory"},
		"7z":                {sevenZip(lzma2Data, solidIndex(lzma2Coder, 10, 6)), "a/x=one a/y=two "},
		"7z checksum":       {sevenZip("onetwx", solidIndex(copyCoder, 6, 6)), "checksum is wrong"},
		"7z short":          {sevenZip("onet", solidIndex(copyCoder, 4, 6)), "unexpected EOF"},
		"7z too large":      {sevenZip("onetwo", solidIndex(copyCoder, 6, 2<<30)), "unpacks to more"},
		"7z dictionary":     {sevenZip(lzma2Data, solidIndex(lzma2Coder, 10, 1<<29)), "MiB of memory"},
		"7z entries":        {sevenZip("", "\x01\x05\xF0\xFF\xFF\xFF\xFF\x00\x00"), "more than 200000 entries"},
		"7z method":         {sevenZip("onetwo", solidIndex("\x01\x7F", 6, 6)), "cannot be decoded"},
		"continued session": {twoSessions(isoRecord("IM1", 20, 3, 0), added), "a/IM1=one a/IM2=new "},
		"separate session":  {twoSessions(added), "a/session 1/DIR/IM1=onetwo a/session 2/IM2=new "},
		"cut session":       {twoSessions(added)[:48*sectorBytes], "damaged or incomplete"},
		"lost session":      {slices.Concat(smallISO(), make([]byte, 128), []byte("DICM")), "no session lists"},
	} {
		if got := contents(c.archive, NewBudget(0)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStreamsStopAtTheBudget(t *testing.T) {
	padding := make([]byte, 1<<20)
	for _, content := range [][]byte{padding, append(tarOf("x"), padding...)} {
		budget := &Budget{files: 10, bytes: 1 << 18}
		if got := contents(gzipped(content), budget); !strings.Contains(got, "beyond a limit") || budget.bytes != 0 {
			t.Errorf("got %.80q with %d bytes left", got, budget.bytes)
		}
	}
}

func TestSolidArchivesAreDecodedOnce(t *testing.T) {
	for _, b := range [][]byte{gzipped(tarOf("one", "two")), sevenZip(lzma2Data, solidIndex(lzma2Coder, 10, 6))} {
		files, err := List("a", bytes.NewReader(b), int64(len(b)), NewBudget(0))
		clear(b) // so that a second decoding would fail
		var got strings.Builder
		for _, f := range slices.Backward(files) {
			if r, err := f.Open(); err == nil {
				io.Copy(&got, r)
			}
		}
		if got.String() != "twoone" {
			t.Errorf("got %q, %v", &got, err)
		}
	}
}

func TestUnpackEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	b := bytes.NewReader(gzipped(tarOf("x")))
	if _, err := Unpack(ctx, "a", io.NewSectionReader(b, 0, b.Size()), NewBudget(0), nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestSurveyDropsNoPictureSilently(t *testing.T) {
	const png, avi = "\x89PNG\r\n\x1A\n", "RIFF\x00\x00\x00\x00AVI LIST\x00\x00"
	const photo = "\xFF\xD8\xFF\xE1\x00\x20Exif\x00\x00II*\x00\x08\x00\x00\x00\x01\x00\x0F\x01\x02\x00\x02\x00\x00\x00X\x00\x00\x00"
	file := func(name, content string) File {
		return sectionFile("viewer/"+name, io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))))
	}
	huge := file("huge", "%PDF-1.4")
	huge.Size = 4 << 30
	for _, c := range []struct {
		file File
		want string // alone, beside an image, and beside an image and a program
	}{
		{file("a", "%PDF-1.4"), "[take skip skip]"},
		{file("a", png), "[take fail skip]"},
		{file("a", photo), "[take fail fail]"},
		{file("a", "GIF89a"), "[fail fail skip]"},
		{file("a", avi), "[fail fail fail]"},
		{file("Viewer/help", avi), "[fail skip skip]"},
		{file("a.NEF", "II*\x00\x08\x00\x00\x00"), "[fail fail fail]"},
		{file("empty.mov", ""), "[fail fail fail]"},
		{file("a", "Rar!\x1A\x07\x01\x00"), "[fail fail fail]"},
		{file("a", "\x37\xE4\x53\x96\xC9\xDB\xD6\x07"), "[fail fail fail]"},
		{file("a.z01", "PK\x07\x08PK\x03\x04"), "[fail fail fail]"},
		{file("a.zip", "PK\x07\x08PK\x03\x04"), "[take take take]"},
		{file("a.7z.002", "x"), "[fail fail fail]"},
		{file("a", "MSCF\x00\x00\x00\x00"), "[fail fail skip]"},
		{file("DICOMDIR", ""), "[fail fail fail]"},
		{file("._a.jpg", "\x00\x05\x16\x07"), "[skip skip skip]"},
		{file("notes", "text"), "[skip skip skip]"},
		{huge, "[fail fail fail]"},
	} {
		files := []File{c.file, file("image", "DICM\x02"), file("start.exe", "MZ")}
		var got []string
		for n := range files {
			switch items, _ := Survey(t.Context(), files[:n+1]); {
			case items[0].Err != nil:
				got = append(got, "fail")
			case items[0].Skip != "":
				got = append(got, "skip")
			default:
				got = append(got, "take")
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s of %d bytes: got %v, want %s", c.file.Name, c.file.Size, got, c.want)
		}
	}
}

// checkBounded unpacks any bytes within a small budget. Each file must have its size, or fail.
func checkBounded(t *testing.T, b []byte) {
	const limit = 1 << 20
	files, _ := List("a", bytes.NewReader(b), int64(len(b)), &Budget{files: 100, bytes: limit})
	var total int64
	for _, f := range files {
		if r, err := f.Open(); err == nil {
			n, err := io.Copy(io.Discard, r)
			r.Close()
			if total += f.Size; err == nil && n != f.Size || total > limit {
				t.Fatalf("%s has %d of %d bytes, and all have %d", f.Name, n, f.Size, total)
			}
		}
	}
}

func FuzzTarAndCompressed(f *testing.F) {
	plain := tarOf("x", "y")
	var b bytes.Buffer
	w, _ := xz.WriterConfig{DictCap: 1 << 12}.NewWriter(&b)
	w.Write(plain)
	w.Close()
	z, _ := zstd.NewWriter(nil)
	for _, seed := range [][]byte{plain, gzipped(plain), b.Bytes(), z.EncodeAll(plain, nil), []byte("BZh11AY&SY")} {
		f.Add(seed)
	}
	f.Fuzz(checkBounded)
}

func Fuzz7z(f *testing.F) {
	f.Add("onetwo", solidIndex(copyCoder, 6, 6))
	f.Add(lzma2Data, solidIndex(lzma2Coder, 10, 6))
	f.Fuzz(func(t *testing.T, data, index string) { checkBounded(t, sevenZip(data, index)) })
}
