package pixel

import (
	"bytes"
	"compress/flate"
	"io"
	"os"
	"testing"

	"osteon/dicomsvc/dicom"
)

func inflated(b []byte) []byte {
	plain, _ := io.ReadAll(flate.NewReader(bytes.NewReader(b)))
	return plain
}

// plain are the codecs of this package alone.
var plain Codecs

// memory is a stored data set.
type memory []byte

func (m memory) Section(off, n int64) io.Reader {
	return io.NewSectionReader(bytes.NewReader(m), off, n)
}

// load opens a PS3.10 file; nil when it is no image that can be opened.
func load(t testing.TB, name string) (im *Image, syntax string, err error) {
	t.Helper()
	return loadWith(t, plain, name)
}

func loadWith(t testing.TB, codecs Codecs, name string) (im *Image, syntax string, err error) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(b))
	if err != nil {
		return nil, syntax, err
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, syntax, err
	}
	return open(codecs, data, syntax)
}

// open opens the image of a data set.
func open(codecs Codecs, data []byte, syntax string) (*Image, string, error) {
	s := dicom.NewScanner(bytes.NewReader(data), syntax, dicom.Limits{})
	if err := s.Rest(); err != nil {
		return nil, syntax, err
	}
	stored := data
	if dicom.SyntaxOf(syntax).Deflated {
		stored = inflated(data)
	}
	im, err := codecs.Open(s.Dataset(), s.Frames(), syntax, memory(stored))
	return im, syntax, err
}

// differ returns the largest difference between samples of two frames, and how many differ.
func differ(a, b *Frame) (largest, count int) {
	for i, v := range a.Samples {
		if d := a.Format.value(v) - b.Format.value(b.Samples[i]); d != 0 {
			largest, count = max(largest, int(max(d, -d))), count+1
		}
	}
	return largest, count
}
