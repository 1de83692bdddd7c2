package bmp

import (
	"bytes"
	"image"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func FuzzDecode(f *testing.F) {
	names, _ := filepath.Glob("../../testdata/*.bmp")
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := Open(io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data))))
		if err != nil || b.Width*b.Height > 1<<20 {
			return
		}
		if m, err := b.Decode(); err == nil && m.Bounds() != image.Rect(0, 0, b.Width, b.Height) {
			t.Errorf("got %v, want %d x %d", m.Bounds(), b.Width, b.Height)
		}
	})
}
