package tiff

import (
	"bytes"
	"image"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func FuzzDecode(f *testing.F) {
	names, _ := filepath.Glob("../../testdata/*.tif")
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		pages, _ := Pages(io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))))
		for _, p := range pages {
			if p.Unsupported() == "" && p.StoredPixels() > 1<<20 {
				continue
			}
			if m, _, err := p.Decode(); err == nil && m.Bounds() != image.Rect(0, 0, p.Width, p.Height) {
				t.Errorf("got %v, want %d x %d", m.Bounds(), p.Width, p.Height)
			}
		}
	})
}

func FuzzFax(f *testing.F) {
	for coding := range uint8(6) {
		f.Add([]byte("\x00\x01\x7C\x00\x01\x97\xFF"), coding, uint8(4))
	}
	f.Fuzz(func(t *testing.T, data []byte, coding, width uint8) {
		const rows = 8
		in := &file{data: io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))}
		_, lost, _ := newPage(in, directory{
			tagWidth: {int(width)}, tagLength: {rows}, tagStripOffsets: {0}, tagStripBytes: {len(data)},
			tagCompression: {huffman + int(coding%3)}, tagT4Options: {int(coding / 3)},
		}).Decode()
		if lost > rows/2 {
			t.Errorf("a page passed with %d of %d rows lost", lost, rows)
		}
	})
}
