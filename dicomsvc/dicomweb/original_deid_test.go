package dicomweb

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/wrap"
)

type wrappedSet []byte

func (s wrappedSet) Size() int64                        { return int64(len(s)) }
func (s wrappedSet) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(s).WriteTo(w) }
func (s wrappedSet) Section(off, n int64) io.Reader {
	return io.NewSectionReader(bytes.NewReader(s), off, n)
}

func TestOriginalDoesNotSurviveDeidentification(t *testing.T) {
	const secret, rawData = "Mustermann", "1.2.840.10008.5.1.4.1.1.66"
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	key := make([]byte, deid.KeyBytes)
	strict, err := deid.New(deid.Basic(), key)
	check(err)
	lax, err := deid.New(deid.Profile{
		Name: "lax", Options: []deid.Option{deid.RetainSafePrivate}, Allow: []string{deid.AllowPixels, rawData},
	}, key)
	check(err)
	target := wrap.Target{Patient: dicom.ItemWith(dicom.PatientID, "P1")}
	for _, name := range []string{"444.jpg", "rgb.jpg", "jpeg.tif", "24.bmp", "still.avif", "hevc444.mov", "h264.mov"} {
		file, err := os.ReadFile("../wrap/testdata/" + name)
		check(err)
		file = append(file, secret...)
		first, err := wrap.New(target, secret, bytes.NewReader(file), int64(len(file)))
		check(err)
		if strict.Check(first.Header) == nil {
			t.Errorf("the basic profile lets %s leave", name)
		}
		for n := range first.Pages() {
			o := first.Page(n + 1)
			set, err := o.DataSet()
			check(err)
			body, err := io.ReadAll(set)
			check(err)
			cleaned, err := lax.Object(t.Context(), wrappedSet(body), deid.Request{From: o.TransferSyntaxUID})
			if o.Header.String(dicom.SOPClassUID) == rawData {
				if !errors.As(err, new(*deid.HeldBack)) {
					t.Errorf("%s: got %v, want it held back", name, err)
				}
				continue
			}
			check(err)
			var out bytes.Buffer
			_, err = cleaned.WriteTo(&out)
			check(err)
			for _, text := range []string{secret, "OSTEON ORIGINAL", first.SOPInstanceUID} {
				if bytes.Contains(out.Bytes(), []byte(text)) {
					t.Errorf("%s leaves with %q", name, text)
				}
			}
		}
	}
}
