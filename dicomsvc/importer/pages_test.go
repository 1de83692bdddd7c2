package importer

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/wrap"
)

func TestPagesAddUpToOneResult(t *testing.T) {
	file, err := os.ReadFile("../wrap/testdata/jpeg.tif")
	if err != nil {
		t.Fatal(err)
	}
	target := wrap.Target{Patient: dicom.ItemWith(dicom.PatientID, "P1")}
	o, err := wrap.New(target, "scan.tif", bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	// The archive has the first and the third page.
	for _, c := range []struct {
		second, want Result
		err          error
		tried        int
	}{
		{Result{Outcome: Duplicate}, Result{Outcome: Duplicate}, nil, 3},
		{Result{Outcome: Stored, Warning: "odd"}, Result{Outcome: Stored, Warning: "page 2 of 3: odd"}, nil, 3},
		{err: wrap.ErrDamaged, tried: 3},
		{err: io.ErrClosedPipe, tried: 2},
	} {
		var got Result
		tried := 0
		err := storePages(o, &got, func(_ *wrap.Object, page *Result) error {
			if tried++; tried == 2 {
				*page = c.second
				return c.err
			}
			page.Outcome = Duplicate
			return nil
		})
		if !errors.Is(err, c.err) || tried != c.tried || err == nil && got != c.want ||
			err != nil && !strings.HasPrefix(err.Error(), "page 2 of 3: ") {
			t.Errorf("got %+v and %v after %d pages, want %+v", got, err, tried, c)
		}
	}
}
