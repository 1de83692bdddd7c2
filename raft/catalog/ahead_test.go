package catalog

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

func mergeAhead(t *testing.T, n byte, from, to string) Correct {
	return decision(n, Correction{
		Kind: MergePatient, Patient: PatientKey{ID: from}, To: PatientKey{ID: to},
		PatientAttributes: set(t, dicom.PatientID, to), Ahead: true, KeepOwn: true,
	})
}

func TestMergeAheadHoldsForLaterStudies(t *testing.T) {
	c, plain := openTest(t), openTest(t)
	first, second := mergeAhead(t, 1, "P1", "X"), mergeAhead(t, 2, "X", "Y")
	mustOK(t, apply(t, c, at(1), first, second))
	if got := apply(t, c, at(2), mergeAhead(t, 3, "Y", "P1")); got[0].Code != CodeRaced {
		t.Errorf("a merge that closes a cycle: %+v, want CodeRaced", got[0])
	}
	add := items(t, ct(1, 1, 1))
	mustOK(t, apply(t, c, at(3), add))
	want := []string{ct(1, 1, 1).studyUID()}
	for tag, value := range map[dicom.Tag]string{dicom.PatientID: "Y", dicom.PatientName: "MULLER1*"} {
		if got := studiesBy(t, c, tag, value); !slices.Equal(got, want) {
			t.Errorf("%v=%s finds %v, want %v", tag, value, got, want)
		}
	}
	if got, err := c.Survivor(ctxb, PatientKey{ID: "P1"}); err != nil || got.ID != "Y" {
		t.Errorf("survivor: %v, %v", got, err)
	}
	studies, err := c.PatientStudies(ctxb, PatientKey{ID: "Y"})
	if err != nil || len(studies) != 1 || textOf(studies[0].PatientAttributes, dicom.PatientName) != "Müller1^Anna" {
		t.Errorf("studies of the survivor: %q, %v", studies, err)
	}
	checkCounts(t, c, "merged")

	mustOK(t, apply(t, c, at(4), UndoCorrection{ID: second.ID}, UndoCorrection{ID: first.ID}))
	mustOK(t, apply(t, plain, at(3), add))
	sameListing(t, "undone", listing(t, c), listing(t, plain))
}

func TestSupersededCorrectionsMakeRoom(t *testing.T) {
	c, patient := openTest(t), PatientKey{ID: "P1"}
	correct := func(n byte, tag dicom.Tag, value string) Correct {
		return decision(n, Correction{Kind: CorrectPatient, Patient: patient, PatientAttributes: set(t, tag, value), Ahead: true})
	}
	mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 1)), correct(1, dicom.PatientBirthDate, "19700101")))
	for n := byte(2); n <= 100; n++ {
		mustOK(t, apply(t, c, at(1), correct(n, dicom.PatientName, fmt.Sprint("Name", n))))
	}
	if list, err := c.PatientCorrections(ctxb, patient); err != nil || len(list) != aheadCorrectionsKept {
		t.Errorf("%d corrections in force, %v; want %d", len(list), err, aheadCorrectionsKept)
	}
	mustOK(t, apply(t, c, at(2), UndoCorrection{ID: [16]byte{100}}))
	for tag, value := range map[dicom.Tag]string{dicom.PatientBirthDate: "19700101", dicom.PatientName: "Name99"} {
		if got := studiesBy(t, c, tag, value); len(got) != 1 {
			t.Errorf("%v=%s finds %v", tag, value, got)
		}
	}
}

func TestGoldenCorrectionAhead(t *testing.T) {
	merge := mergeAhead(t, 1, "P1", "X")
	commands := []Command{merge, CarryCorrection{CorrectionRecord{Correction: merge.Correction, Number: 1}}}
	entry, err := Encode(Batch{Time: at(3), Commands: commands})
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "batch-correction-2.golden", entry)
	batch, err := DecodeNote(entry)
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range []Correction{batch.Commands[0].(Correct).Correction, batch.Commands[1].(CarryCorrection).Record.Correction} {
		if !got.Ahead || !got.KeepOwn || !reflect.DeepEqual(got.PatientAttributes, merge.PatientAttributes) {
			t.Errorf("decoded as %+v", got)
		}
	}
	old := &Catalog{cfg: Config{Edition: func() int { return EditionHL7 - 1 }}}
	for _, command := range commands {
		if err := old.Permits(command); !errors.Is(err, ErrEdition) {
			t.Errorf("%T before edition %d: %v, want ErrEdition", command, EditionHL7, err)
		}
	}
}
