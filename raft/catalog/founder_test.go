package catalog

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
)

var (
	carl = Traits{"West^Carl", "19700607", "M"}
	dora = Traits{"Ost^Dora", "19800809", "F"}
)

// restored returns a new ring with the corrections and doubts of w's backup.
func (w *ward) restored() *ward {
	next := newWard(w.T, "6")
	if edition, _ := w.c.Setting(SettingEdition); string(edition) == "5" {
		w.c.cfg.Edition = func() int { return 5 }
	}
	for _, entry := range all(w, w.c.Decisions(ctxb)) {
		batch, err := DecodeNote(entry)
		if err != nil {
			w.Fatal(err)
		}
		for _, c := range batch.Commands {
			if _, approver := c.(PutRequest); !approver {
				next.do(c, c)
			}
		}
	}
	return next
}

func (w *ward) whose(s shot) Whose {
	w.Helper()
	in, err := w.c.ServedAs(ctxb, s.uid())
	if err != nil {
		w.Fatal(err)
	}
	return in.Whose
}

func (w *ward) moveSeries(n byte, s, to shot) {
	w.do(decision(n, Correction{Kind: MoveSeries, Study: s.studyUID(), Series: s.seriesUID(), ToUID: to.studyUID()}))
}

func TestAnyPartOfMovedStudiesKeepsItsPatientsInANewRing(t *testing.T) {
	images := []struct {
		shot
		id  string
		who Traits
	}{
		{ct(1, 1, 1), "A", nina}, {ct(1, 1, 2), "B", sam}, {ct(1, 2, 1), "B", sam}, {ct(1, 3, 1), "A", dora},
		{ct(2, 1, 1), "B", sam}, {ct(2, 1, 2), "D", dora},
		{ct(3, 1, 1), "A", nina}, {ct(3, 2, 1), "A", nina}, {ct(3, 2, 2), "B", sam},
		{ct(4, 1, 1), "A", nina}, {ct(4, 1, 2), "D", dora},
		{ct(5, 1, 1), "A", nina}, {ct(5, 1, 2), "B", sam},
	}
	old := newWard(t, "6")
	for _, in := range images {
		old.store(in.shot, in.id, in.who)
	}
	old.moveSeries(1, ct(1, 2, 1), ct(2, 1, 1))
	old.move(2, ct(1, 1, 1).studyUID(), "C", carl)
	old.moveSeries(3, ct(3, 2, 1), ct(4, 1, 1))
	old.do(decision(4, Correction{Kind: MoveSeries, Study: ct(5, 1, 1).studyUID(), ToUID: ct(1, 1, 1).studyUID()}))
	for seed := range uint64(40) {
		next := old.restored()
		if seed%2 == 0 { // a backup from before the refill
			next = next.restored()
		}
		for _, i := range rand.New(rand.NewPCG(seed, 1)).Perm(len(images)) {
			in := images[i]
			next.store(in.shot, in.id, in.who)
			if got, want := next.whose(in.shot), old.whose(in.shot); got != want {
				t.Fatalf("seed %d, image %d: got %+v, want %+v", seed, i, got, want)
			}
		}
		if got, want := len(all(t, next.c.QC(ctxb))), len(all(t, old.c.QC(ctxb))); got != want {
			t.Fatalf("seed %d: %d questions, want %d", seed, got, want)
		}
		checkCounts(t, next.c, "refilled")
		next.undo(2)
		if got := next.whose(ct(1, 1, 1)); got != (Whose{Patient: PatientKey{ID: "A"}}) {
			t.Fatalf("seed %d: after the undo: %+v", seed, got)
		}
	}
}

func TestAMoveWhoseFormerPatientIsUnknownIsAskedAboutOnce(t *testing.T) {
	study := ct(1, 1, 1).studyUID()
	moved := func(t *testing.T, edition string) *ward {
		w := newWard(t, edition)
		w.move(1, w.store(ct(1, 1, 1), "A", nina), "C", carl)
		return w
	}
	empty := Delete{Removal: Removal{Study: study, Instances: []string{ct(1, 1, 1).uid()}}, Why: "test", Shown: true}
	for name, prepare := range map[string]func(*testing.T) *ward{
		"older backup": func(t *testing.T) *ward { return moved(t, "5").restored() },
		"backup of a guess": func(t *testing.T) *ward {
			w := moved(t, "5").restored()
			w.store(ct(1, 1, 2), "B", sam)
			return w.restored()
		},
		"emptied": func(t *testing.T) *ward {
			w := moved(t, "6")
			w.do(empty)
			return w
		},
		"emptied before the upgrade": func(t *testing.T) *ward {
			w := moved(t, "5")
			w.do(empty, PutSetting{Key: SettingEdition, Value: []byte("6")})
			return w
		},
		"erased before the backup": func(t *testing.T) *ward {
			w := moved(t, "6")
			w.do(ForgetPerson{IDs: []PatientKey{{ID: "A"}}})
			return w.restored()
		},
		"erased": func(t *testing.T) *ward {
			w := moved(t, "6").restored()
			w.do(ForgetPerson{IDs: []PatientKey{{ID: "A"}}})
			for _, row := range all(t, eachRowIn(ctxb, w.c.Reader, keyOf(0), keyOf(0xff), joinedRow)) {
				if bytes.Contains(row, []byte(nina.Name)) {
					t.Errorf("a row has the erased name: %q", row)
				}
			}
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := prepare(t)
			w.store(ct(1, 1, 2), "B", sam)
			w.store(ct(1, 2, 1), "B", sam)
			w.want(study, "C", carl.Name, 1)
			w.undo(1)
			w.want(study, "B", sam.Name, 0)
		})
	}
}

func TestAConfirmedMoveIsNotAskedAboutAgain(t *testing.T) {
	old := newWard(t, "5")
	old.move(1, old.store(ct(1, 1, 1), "A", nina), "C", carl)
	old.move(2, old.store(ct(2, 1, 1), "TYPO", dora), "D", dora)
	w := old.restored()
	w.want(w.store(ct(2, 1, 1), "TYPO", dora), "D", dora.Name, 0)
	study := w.store(ct(1, 1, 1), "A", nina)
	w.want(study, "C", carl.Name, 1)
	w.move(3, study, "C", carl)
	w.want(w.store(ct(1, 2, 1), "A", nina), "C", carl.Name, 0)
	w = w.restored()
	w.want(w.store(ct(1, 1, 1), "A", nina), "C", carl.Name, 0)
}

func TestAMovedSeriesOfAnOlderBackup(t *testing.T) {
	old := newWard(t, "5")
	old.store(ct(1, 1, 1), "A", nina)
	home := old.store(ct(2, 1, 1), "A", nina)
	old.moveSeries(1, ct(1, 1, 1), ct(2, 1, 1))

	w := old.restored()
	w.store(ct(2, 1, 2), "B", sam)
	w.store(ct(1, 1, 1), "A", nina)
	if got := w.whose(ct(1, 1, 1)); got != (Whose{Patient: PatientKey{ID: "A"}}) {
		t.Errorf("another patient's image has begun the destination, and the series is %+v", got)
	}

	w = old.restored()
	w.store(ct(2, 1, 1), "A", nina)
	w.store(ct(1, 2, 1), "B", sam)
	w.want(home, "A", nina.Name, 0) // nobody can judge the series before it arrives
	for _, w := range []*ward{w.restored(), w} {
		w.store(ct(1, 1, 2), "B", sam)
		w.want(home, "A", nina.Name, 1)
		checkCounts(t, w.c, "questioned")
	}
}

func TestAMoveIntoADeletedStudyIsAskedAbout(t *testing.T) {
	w := newWard(t, "6")
	study := w.store(ct(1, 1, 1), "A", nina)
	w.do(decision(1, Correction{Kind: MoveSeries, Study: study, ToUID: "1.2", To: PatientKey{ID: "C"}, PatientAttributes: w.set(carl)}))
	w.do(Delete{Removal: Removal{Study: "1.2"}, Why: "test", Shown: true})
	w.store(ct(1, 2, 1), "B", sam)
	w.want("1.2", "C", carl.Name, 1)
}

func TestAMoveThatARewindKeepsIsAskedAbout(t *testing.T) {
	w := newWard(t, "6")
	other := w.store(ct(2, 1, 1), "A", nina)
	earlier := loaded(t, w.c)
	w.move(1, w.store(ct(1, 1, 1), "A", nina), "C", carl)
	r := Request{ID: [16]byte{9}, Kind: EraseStudies, Studies: []string{other}, Patient: PatientKey{ID: "A"}, Why: "test"}
	w.do(PutRequest{r})
	w.carryOut(r)
	w.do(ForgetPerson{Request: r.ID, IDs: []PatientKey{r.Patient}})
	w.rewind(earlier, "A")
	w.want(w.store(ct(1, 1, 2), "B", sam), "C", carl.Name, 1)
}

func TestNoSeriesMovesIntoAnAwaitedStudy(t *testing.T) {
	old := newWard(t, "5")
	awaited := old.store(ct(1, 1, 1), "A", nina)
	old.move(1, awaited, "C", carl)
	w := old.restored()
	move := Correction{Kind: MoveSeries, Study: w.store(ct(2, 1, 1), "B", sam), ToUID: awaited, To: PatientKey{ID: "B"}, PatientAttributes: w.set(sam)}
	if got := apply(t, w.c, at(99), decision(2, move)); got[0].Code != CodeUnknown {
		t.Errorf("got %+v", got)
	}
}

func founderCommand(t testing.TB) Command {
	return carryFounder{"1.2", original{
		patient: PatientKey{"NORTH", "100"}, patientSet: patientSet(t, "100", nina.Name), set: ct(1, 1, 1).item(t).StudyAttributes, names: []string{"nord^nina"},
	}}
}

func TestGoldenFounder(t *testing.T) {
	batch := Batch{Time: at(3), Commands: []Command{founderCommand(t), Doubt{Study: "1.2", Kind: QCMove, At: at(1)}}}
	entry, err := Encode(batch)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeBatch(golden(t, "batch-founder-1.golden", entry)); err != nil || !reflect.DeepEqual(got, batch) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := editionOf(batch.Commands[0]); got != 6 {
		t.Errorf("the command needs edition %d", got)
	}
}

func TestNoOtherDecisionHidesAnUnconfirmedMove(t *testing.T) {
	old := newWard(t, "5")
	study := old.store(ct(1, 1, 1), "A", nina)
	old.store(ct(1, 2, 1), "B", sam)
	old.store(ct(2, 1, 1), "B", sam)
	old.moveSeries(1, ct(1, 2, 1), ct(2, 1, 1))
	old.move(2, study, "C", carl)

	w := old.restored()
	w.store(ct(1, 2, 1), "B", sam)
	w.undo(1)
	w.want(study, "C", carl.Name, 1)

	w = old.restored()
	w.store(ct(1, 2, 1), "B", sam)
	w.store(ct(1, 1, 1), "C", carl)
	w.move(3, study, "C", carl)
	w.store(ct(1, 1, 2), "B", sam)
	w.want(study, "C", carl.Name, 1)
	w.do(Doubt{Study: study, Move: decision(3, Correction{}).ID}) // a verdict from before the image
	w.want(study, "C", carl.Name, 1)
}

func TestAnErasedFounderDoesNotReturn(t *testing.T) {
	old := newWard(t, "6")
	study := old.store(ct(1, 1, 1), "A", nina)
	old.store(ct(2, 1, 1), "B", sam)
	old.store(ct(1, 2, 1), "B", sam)
	old.moveSeries(1, ct(1, 2, 1), ct(2, 1, 1))

	w := old.restored()
	earlier := loaded(t, w.c)
	r := Request{ID: [16]byte{9}, Kind: EraseStudies, Studies: []string{w.store(ct(1, 1, 1), "A", nina)}, Patient: PatientKey{ID: "A"}, Why: "test"}
	w.do(PutRequest{r})
	w.carryOut(r)
	w.do(ForgetPerson{Request: r.ID, IDs: []PatientKey{r.Patient}})
	w.rewind(earlier, "A")
	for _, row := range all(t, eachRow(ctxb, w.c.Reader, tableFounder, joinedRow)) {
		if bytes.Contains(row, []byte(nina.Name)) {
			t.Error("the rewind has brought back the erased patient")
		}
	}

	old.move(2, study, "C", carl)
	old.do(ForgetPerson{IDs: []PatientKey{r.Patient}})
	old.move(3, study, "C", carl)
	for _, c := range all(t, old.c.foundersToCarry(ctxb)) {
		if c.(carryFounder).founder.patient.ID == "A" {
			t.Error("the backup has the erased patient")
		}
	}
}
