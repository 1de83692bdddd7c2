package catalog

import "testing"

// An erasure leaves a note only in a ring with HL7 or migration records. No key change covers it
// until the note is removed.
func TestErasureIsNotCoveredWhileWorkRecordsMayNameIt(t *testing.T) {
	t.Run("link", func(t *testing.T) { testErasureNote(t, WorkLink) })
	t.Run("migration", func(t *testing.T) { testErasureNote(t, WorkRemoteStudy) })
}

func testErasureNote(t *testing.T, kind WorkKind) {
	c := guardedTest(t)
	before, after := ct(1, 1, 1), ct(2, 1, 1)
	mustOK(t, apply(t, c, at(2), PutSetting{Key: SettingEdition, Value: []byte("5")}, items(t, before, after)))
	study, err := c.Study(t.Context(), after.studyUID())
	if err != nil {
		t.Fatal(err)
	}
	erase := func(r Request) []ErasedStudy {
		t.Helper()
		mustOK(t, apply(t, c, at(3), PutRequest{r}, approval(c, 0, r), approval(c, 1, r)))
		for _, when := range []int{0, 1} {
			for n := range byte(3) {
				clock := at(4).AddDate(0, int(r.ID[0]), 8*when)
				mustOK(t, apply(t, c, at(4), ReportNode{Node: nodeID(n + 1), At: clock}))
			}
		}
		notes, err := c.ErasedStudies(t.Context())
		if state := c.stateOf(t, r); err != nil || state != RequestDone {
			t.Fatalf("the request is %v: %v", state, err)
		}
		return notes
	}
	if notes := erase(toErase(1, before)); len(notes) > 0 {
		t.Fatalf("a ring without HL7 records has the notes %v", notes)
	}
	mustOK(t, apply(t, c, at(3), PutWork{Kind: kind, Key: "k", Change: [16]byte{1}, Body: []byte("{}")}))
	notes := erase(toErase(2, after))
	if len(notes) != 1 || notes[0].Study != after.studyUID() || notes[0].Patient != study.PatientKey {
		t.Fatalf("got the notes %+v, want one for %v", notes, study.PatientKey)
	}
	row, err := readKey(c.db, keyWork(WorkErased, notes[0].Done.Key))
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "rows-work-erased-1.golden", row)

	beginEpoch := func(n uint32) (covered bool) {
		t.Helper()
		mustOK(t, apply(t, c, at(5), PutKeyEpoch{Number: n, Check: [32]byte{byte(n)}}))
		since, err := c.Uncovered(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return since.IsZero()
	}
	if beginEpoch(2) {
		t.Error("a key change covers the erasure although its note is still there")
	}
	mustOK(t, apply(t, c, at(5), notes[0].Done))
	if !beginEpoch(3) {
		t.Error("a key change does not cover the erasure after its note was removed")
	}
	assertNoTrace(t, c, after.studyUID())
}
