package catalog

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

// A draft that grows step by step answers like With of all items, and leaves the catalog as it was.
func TestDraftIsWithOnDisk(t *testing.T) {
	c := openTest(t)
	apply(t, c, at(0), items(t, ct(1, 1, 1), ct(1, 2, 1), ct(2, 1, 1)))
	before := stateHash(t, c)
	further := ct(1, 1, 1)
	further.content = 7
	pending := items(t, ct(1, 1, 2), ct(3, 1, 1), further, ct(1, 1, 1), ct(3, 1, 2), ct(8, 1, 1), ct(1, 3, 1), further).Items
	want, err := c.With(pending)
	if err != nil {
		t.Fatal(err)
	}
	defer want.Close()
	d, err := c.NewDraft()
	if err != nil {
		t.Fatal(err)
	}
	for some := range slices.Chunk(pending, 3) {
		if err := d.Add(some); err != nil {
			t.Fatal(err)
		}
	}
	got, err := d.Reader()
	if err = firstError(err, d.Close()); err != nil { // the reader lives on
		t.Fatal(err)
	}
	for _, level := range []Level{LevelPatient, LevelStudy, LevelSeries, LevelImage} {
		q := Query{Level: level, Keys: []Key{key(dicom.PatientID, "")}}
		a, _ := find(t, got, q)
		b, _ := find(t, want, q)
		if fmt.Sprint(a) != fmt.Sprint(b) || len(a) == 0 {
			t.Errorf("%v: got %v, want %v", level, a, b)
		}
	}
	study := pending[0].StudyInstanceUID
	if a, b := all(t, got.Versions(t.Context(), study, "")), all(t, want.Versions(t.Context(), study, "")); !reflect.DeepEqual(a, b) {
		t.Errorf("versions: got %+v, want %+v", a, b)
	}
	if stateHash(t, c) != before {
		t.Error("the draft changed the catalog")
	}
	if err := got.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.cfg.FS.Stat(c.cfg.FS.PathJoin(c.cfg.Dir, scratchPrefix+"1")); err == nil {
		t.Error("the draft is still on the disk")
	}
}
