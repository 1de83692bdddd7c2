package catalog

import (
	"reflect"
	"testing"
)

func TestGoldenCommandsForCopiesAndDuplicates(t *testing.T) {
	foreign := newestAE
	foreign.ForeignPrefix, foreign.KeepsForeignIDs = "X", true
	for name, c := range map[string]Command{
		"backdate-1":         Backdate{Study: "1.2.3", Versions: 2, First: at(1), Last: at(2)},
		"ae-4":               PutAE{AE: foreign},
		"forget-duplicate-1": ForgetPerson{Request: [16]byte{1}, IDs: []PatientKey{{ID: "1"}}, HasDuplicate: true},
	} {
		entry, err := Encode(Batch{Time: at(3), Commands: []Command{c}})
		succeeds(t, err)
		if got, err := decodeBatch(golden(t, "batch-"+name+".golden", entry)); err != nil || !reflect.DeepEqual(got.Commands[0], c) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
		if editionOf(c) != 7 {
			t.Errorf("%s does not need edition 7", name)
		}
	}
	if got, err := decodeAERow(golden(t, "row-ae-4.golden", appendAE(nil, foreign))); err != nil || !reflect.DeepEqual(got, foreign) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestBackdateMovesNoTimeForward(t *testing.T) {
	w := newWard(t, "7")
	uid := w.store(ct(1, 1, 1), "100", olive)
	was, err := w.c.Study(ctxb, uid)
	succeeds(t, err)
	early := was.First.AddDate(-3, 0, 0)
	w.do(Backdate{Study: uid, Versions: 2, First: early, Last: early}, Backdate{Study: uid, Versions: 1, First: early.AddDate(9, 0, 0), Last: early.AddDate(9, 0, 0)})
	if got, err := w.c.Study(ctxb, uid); err != nil || !got.First.Equal(was.First) || !got.Last.Equal(was.Last) {
		t.Errorf("got %+v, %v; want no change", got, err)
	}
	w.do(Backdate{Study: uid, Versions: 1, First: early, Last: early})
	if got, err := w.c.Study(ctxb, uid); err != nil || !got.First.Equal(early) || !got.Last.Equal(early) {
		t.Errorf("got %+v, %v; want %v", got, err, early)
	}
}
