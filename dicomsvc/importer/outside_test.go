package importer

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var errDiskFull = errors.New("the disk is full")

// A fullDisk can create no temporary file.
type fullDisk struct{ vfs.FS }

func (fullDisk) OpenReadWrite(string, vfs.DiskWriteCategory, ...vfs.OpenOption) (vfs.File, error) {
	return nil, errDiskFull
}

func TestInspectFailsWithoutTemporarySpace(t *testing.T) {
	zipped := func(method uint16, content []byte) []byte {
		var b bytes.Buffer
		archive := zip.NewWriter(&b)
		w, _ := archive.CreateHeader(&zip.FileHeader{Name: "file", Method: method})
		w.Write(content)
		archive.Close()
		return b.Bytes()
	}
	large := make([]byte, 3<<20)
	var solid bytes.Buffer
	w := gzip.NewWriter(&solid)
	w.Write(large)
	w.Close()
	longHeader := string(large[:128]) + "DICM\x02\x00\x00\x00UL\x04\x00\x1c\x00\x00\x00" +
		"\x02\x00\x10\x00UI\x14\x001.2.840.10008.1.2.1\x00" +
		"\x09\x00\x01\x10OB\x00\x00\x00\x00\x30\x00" + string(large)
	for name, test := range map[string]struct {
		body []byte
		want error
	}{
		"solid archive":   {solid.Bytes(), errDiskFull},
		"nested archive":  {zipped(zip.Deflate, zipped(zip.Store, large)), errDiskFull},
		"long header":     {zipped(zip.Deflate, []byte(longHeader)), errDiskFull},
		"damaged archive": {solid.Bytes()[:100], nil},
	} {
		s := New(Config{FS: fullDisk{vfs.NewMem()}, Dir: "tmp", Rand: rand.NewChaCha8([32]byte{}), Log: slog.New(slog.DiscardHandler)})
		var results []Result
		err := s.Inspect(t.Context(), Request{Name: "upload", Body: bytes.NewReader(test.body)}, func(r Result) { results = append(results, r) })
		if !errors.Is(err, test.want) {
			t.Errorf("%s: got %v after %+v, want %v", name, err, results, test.want)
		}
	}
}
