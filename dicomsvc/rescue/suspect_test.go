package rescue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// patientKey parses ID or ID@ISSUER.
func patientKey(text string) catalog.PatientKey {
	id, issuer, _ := strings.Cut(text, "@")
	return catalog.PatientKey{ID: id, Issuer: issuer}
}

func TestTheReportNamesStudiesWhosePatientMayBeWrong(t *testing.T) {
	t.Parallel()
	encode := func(id, name, born string) []byte {
		data, err := dicom.ItemWith(dicom.PatientID, id, dicom.PatientName, name, dicom.PatientBirthDate, born).Encode(nil, syntax)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	anna, boris := encode("A", "ALPHA^ANNA", "19500505"), encode("B", "BETA^BORIS", "19600606")
	issued := func(issuer, id string) []byte {
		data, err := dicom.ItemWith(dicom.PatientID, id, dicom.IssuerOfPatientID, issuer, dicom.PatientName, "BETA^BORIS", dicom.PatientBirthDate, "19600606").Encode(nil, syntax)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	trauma := encode("T7", "TRAUMA^SEVEN", "")
	moved := &catalog.Amendment{NewPatient: true, PatientKey: catalog.PatientKey{ID: "A"}, PatientAttributes: anna}
	corrected := &catalog.Amendment{PatientKey: catalog.PatientKey{ID: "A"}, PatientAttributes: anna}
	type decisions = []catalog.Correction
	merge := func(from, to string) catalog.Correction {
		return catalog.Correction{Kind: catalog.MergePatient, Patient: patientKey(from), To: patientKey(to)}
	}
	movedNorth := &catalog.Amendment{NewPatient: true, PatientKey: patientKey("A@NORTH"), PatientAttributes: anna}
	move := decisions{{Kind: catalog.MoveStudy, Study: "1.2", To: moved.PatientKey}}
	for name, test := range map[string]struct {
		change                                         *catalog.Amendment
		objects                                        [][]byte
		before, after                                  decisions // the first object arrived; the others arrive after all
		newTable, late, suspect, conflict, uncorrected bool
	}{
		"the same person under another ID": {change: moved, objects: [][]byte{encode("A2", "ALPHA^ANNA", "19500505")}},
		"a corrected name":                 {change: corrected, objects: [][]byte{encode("A", "OMEGA^ANN", "19500505")}},
		"the renamed person was merged":    {change: moved, objects: [][]byte{boris}, before: decisions{merge("B", "C"), merge("C", "A")}, suspect: true},
		"somebody else was merged":         {change: moved, objects: [][]byte{boris}, after: decisions{merge("C", "A")}, suspect: true, conflict: true},
		"the merges lead elsewhere":        {change: moved, objects: [][]byte{boris}, after: decisions{merge("B", "C"), merge("C", "B")}, suspect: true, conflict: true},
		"the person's study was moved":     {change: moved, objects: [][]byte{boris, boris}, after: move, suspect: true},
		"the person came after the move":   {change: moved, objects: [][]byte{boris}, before: move, suspect: true, conflict: true},
		"a person without an ID came":      {change: moved, objects: [][]byte{encode("", "BETA^BORIS", "19600606")}, before: move, suspect: true, conflict: true},
		"a stranger under a merged ID":     {change: movedNorth, objects: [][]byte{issued("", "A")}, after: decisions{merge("A@SOUTH", "A@NORTH")}, suspect: true, conflict: true},
		"a stranger under the survivor":    {change: movedNorth, objects: [][]byte{issued("NORTH", "A")}, after: decisions{merge("A@SOUTH", "B"), merge("B", "A@NORTH")}, suspect: true, conflict: true},
		"the ID of two issuers was merged": {change: movedNorth, objects: [][]byte{issued("SOUTH", "A")}, after: decisions{merge("A@SOUTH", "A@NORTH")}, suspect: true},
		"another issuer's ID was merged":   {change: movedNorth, objects: [][]byte{issued("WEST", "B")}, after: decisions{merge("B@SOUTH", "A@NORTH")}, suspect: true, conflict: true},
		"the image names no issuer":        {change: movedNorth, objects: [][]byte{boris}, after: decisions{merge("B@SOUTH", "A@NORTH")}, suspect: true},
		"the merge led to another issuer":  {change: movedNorth, objects: [][]byte{boris}, after: decisions{merge("B", "A@WEST")}, suspect: true, conflict: true},
		"two merges only share an ID":      {change: movedNorth, objects: [][]byte{boris}, after: decisions{merge("B", "C@WEST"), merge("C@SOUTH", "A@NORTH")}, suspect: true, conflict: true},
		"a merge ends at a bare ID":        {change: movedNorth, objects: [][]byte{boris}, after: decisions{merge("B", "C"), merge("C@SOUTH", "A@NORTH")}, suspect: true, conflict: true},
		"the survivor has no issuer":       {change: movedNorth, objects: [][]byte{boris}, after: decisions{merge("B", "A")}, suspect: true, conflict: true},
		"another ID":                       {change: corrected, objects: [][]byte{boris}, suspect: true, conflict: true},
		"two people under one ID":          {change: corrected, objects: [][]byte{anna, encode("A", "BETA^BORIS", "19600606")}, suspect: true, conflict: true},
		"the table knows the instance":     {change: moved, objects: [][]byte{boris}, newTable: true},
		"the instance came later":          {change: moved, objects: [][]byte{boris}, newTable: true, late: true, suspect: true, conflict: true},
		"a later instance fits":            {change: moved, objects: [][]byte{anna}, newTable: true, late: true},
		"a later instance shares the ID":   {change: corrected, objects: [][]byte{encode("A", "BETA^BORIS", "19600606")}, newTable: true, late: true, suspect: true, conflict: true},
		"an emergency patient is merged":   {change: moved, objects: [][]byte{trauma, anna, trauma}, suspect: true},
		"a merge renames two people":       {change: moved, objects: [][]byte{trauma, boris}, suspect: true, conflict: true},
		"a later emergency image":          {change: moved, objects: [][]byte{trauma}, newTable: true, late: true, suspect: true},
		"a later corrected image":          {change: corrected, objects: [][]byte{anna}, newTable: true, late: true, suspect: true},
		"two merges":                       {change: moved, objects: [][]byte{trauma, encode("A2", "ALPHA^ANNA", "19500505")}, suspect: true},
		"nobody is renamed":                {change: &catalog.Amendment{PatientKey: moved.PatientKey}, objects: [][]byte{anna, boris}, suspect: true},
		"a broken header":                  {change: moved, objects: [][]byte{boris[:11]}, newTable: true, uncorrected: true},
	} {
		b := newBones(t)
		b.head.Strays = test.newTable
		var versions []version
		for i, data := range test.objects {
			v := version{uid: fmt.Sprint("1.2.1.", i), data: data, id: [32]byte{1, byte(i)}, arrived: b.head.Made.Add(-time.Hour)}
			if i == 0 {
				v.arrived = b.head.Made.Add(-3 * time.Hour)
			}
			if test.late {
				v.arrived = b.head.Made.Add(time.Hour)
			}
			versions = append(versions, v)
		}
		b.seal("1.2", versions...)
		for i, c := range slices.Concat(test.before, test.after) {
			c.ID = [16]byte{1, byte(i)}
			record := catalog.CorrectionRecord{Correction: c, At: b.head.Made.Add(-2 * time.Hour)}
			if i < len(test.before) {
				record.At = b.head.Made.Add(-4 * time.Hour)
			}
			b.decisions = append(b.decisions, catalog.CarryCorrection{Record: record})
		}
		b.amended = []catalog.Amended{{StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", ShownIn: "1.2", Change: test.change}}
		r := b.rescue(b.dirs...)
		if r.Instances != len(versions) || slices.Contains(r.CheckPatient, "1.2") != test.suspect || slices.Contains(r.Uncorrected, "1.2") != test.uncorrected {
			t.Errorf("%s: got %d instances, to check %v, uncorrected %v", name, r.Instances, r.CheckPatient, r.Uncorrected)
		}
		if slices.Contains(r.PatientConflicts, "1.2") != test.conflict {
			t.Errorf("%s: got the conflicts %v", name, r.PatientConflicts)
		}
	}
}

func TestTheReportNamesStudiesWhoseMoveIsUnconfirmed(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	b.seal("1.2", newVersion("1.2.1.1", 1, 10))
	move := func(id byte, study string) catalog.Command {
		return catalog.CarryCorrection{Record: catalog.CorrectionRecord{Correction: catalog.Correction{ID: [16]byte{id}, Kind: catalog.MoveStudy, Study: study}}}
	}
	b.decisions = []catalog.Command{
		move(1, "1.2"), move(2, "1.3"), move(3, "1.3"), // the last one is an answer
		catalog.Doubt{Study: "1.2", Move: [16]byte{1}, Kind: catalog.QCMove}, catalog.Doubt{Study: "1.3", Move: [16]byte{2}, Kind: catalog.QCMove},
	}
	if got := b.rescue(b.dirs...); !slices.Equal(got.CheckPatient, []string{"1.2"}) || !slices.Equal(got.PatientConflicts, got.CheckPatient) {
		t.Errorf("got %v", got)
	}
}

func TestAReportThatMayBeAStrangersIsSetApart(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	report := newVersion("1.2.1.2", 2, 10)
	report.class = "1.2.840.10008.5.1.4.1.1.88.33"
	b.seal("1.2", newVersion("1.2.1.1", 1, 10), report)
	for _, rest := range []string{`"study":"1.2"`, `"study":"1.3","answer":"keep"`} {
		b.decisions = append(b.decisions, catalog.CarryRecord{Record: catalog.WorkRecord{
			Kind: catalog.WorkDoubt, Key: "moved-report-1", Number: 1, Body: []byte(`{"version":1,"kind":"moved-report",` + rest + `}`),
		}})
	}
	if got := b.rescue(b.dirs...); !slices.Equal(got.PatientConflicts, []string{"1.2"}) {
		t.Errorf("got %v", got)
	}
	for path, want := range map[string]bool{"out/1.2/1.2.1/1.2.1.1.dcm": true, "out/1.2/1.2.1/1.2.1.2.dcm": false, "apart/in-question/1.2/1.2.1/1.2.1.2.dcm": true} {
		if exists(b.fs, path) != want {
			t.Errorf("%s is there: %v", path, !want)
		}
	}
}
