package catalog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/erasure/dense"
)

// rewind replaces the ward's catalog by an earlier one. people are the IDs that were erased in between.
func (w *ward) rewind(earlier *Catalog, people ...string) (n Rewound) {
	w.Helper()
	n, err := w.tryRewind(earlier, people...)
	succeeds(w, err)
	return n
}

func (w *ward) tryRewind(earlier *Catalog, people ...string) (n Rewound, _ error) {
	w.Helper()
	before := stateHash(w, w.c)
	err := RewindTo(earlier, w.c, at(w.second+1), func(r *Rewind) (err error) {
		n, err = r.Keep(ctxb, func(p PatientKey) (time.Time, bool) {
			if slices.Contains(people, p.ID) {
				return at(w.second - 1), true
			}
			return time.Time{}, false
		})
		return err
	})
	if stateHash(w, w.c) != before {
		w.Error("the newest catalog has changed")
	}
	if err == nil {
		w.c = earlier
		checkCounts(w.T, w.c, "after the rewind")
	}
	return n, err
}

func (w *ward) offer(want ItemOutcome, shots ...shot) {
	w.Helper()
	for i, got := range apply(w, w.c, at(w.second), items(w, shots...))[0].Items {
		if got != want {
			w.Errorf("offer of %s: got %v, want %v", shots[i].uid(), got, want)
		}
	}
}

func TestARewindUndoesRandomDecisionsButNoErasure(t *testing.T) {
	erasures := 0
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWard(t, "6")
			d := &drawer{t: t, rng: rand.New(rand.NewPCG(seed, 13)), c: w.c}
			live := func() {
				for range 30 {
					if cmds := d.commands(); len(cmds) > 0 {
						w.second = 100 + d.step
						apply(t, d.c, at(w.second), cmds...)
					}
				}
			}
			live()
			earlier := loaded(t, w.c)
			live()
			r := toErase(1, ct(0, 1, 1))
			w.do(PutRequest{r})
			erased := len(w.carryOut(r).Erased)
			erasures += erased
			var want []VersionID
			for n := range 3 {
				for _, l := range all(t, earlier.Versions(ctxb, ct(n, 1, 1).studyUID(), "")) {
					shown, err := earlier.Shown(ctxb, l.Instance.Version)
					if succeeds(t, err); erased == 0 || n > 0 && shown.StudyInstanceUID != r.Studies[0] {
						want = append(want, l.Instance.Version)
					}
				}
			}
			w.rewind(earlier)
			if _, err := w.c.Study(ctxb, r.Studies[0]); erased > 0 && !errors.Is(err, ErrNotFound) {
				t.Errorf("the erased study: %v", err)
			}
			for _, v := range want {
				_, err := w.c.Find(ctxb, v)
				succeeds(t, err)
			}
			d.c = w.c
			live()
			checkCounts(t, w.c, "later")
		})
	}
	if erasures == 0 {
		t.Error("no seed has erased anything")
	}
}

func TestARewindKeepsAPersonErased(t *testing.T) {
	w := newWard(t, "6")
	hers, deleted, later, stray := ct(1, 1, 1), ct(2, 1, 1), ct(3, 1, 1), ct(4, 2, 1)
	merge := func(n byte, from string) {
		w.do(decision(n, Correction{Kind: MergePatient, Patient: PatientKey{ID: from}, To: PatientKey{ID: "HERS"}, PatientAttributes: w.set(nina)}))
	}
	w.store(hers, "HERS", nina)
	w.store(deleted, "ALIAS", nina)
	merge(1, "ALIAS")
	mixed := w.store(ct(4, 1, 1), "S", sam)
	w.store(stray, "HERS", nina)
	misfiled, merged := w.store(ct(5, 1, 1), "HERS", nina), w.store(ct(6, 1, 1), "T", sam)
	merge(2, "T")
	w.rename(3, "HERS", "Berg^Nina")
	w.do(Hold{Target: hers.studyUID(), ID: [16]byte{1}, Body: []byte("lawsuit")}, Freeze{})
	earlier := loaded(t, w.c)

	for _, r := range []Request{{ID: [16]byte{2}, Kind: Unfreeze}, {ID: [16]byte{3}, Kind: ReleaseHolds, Studies: []string{hers.studyUID()}}} {
		w.do(PutRequest{r}, approval(w.c, 0, r), approval(w.c, 1, r))
	}
	w.undo(2)
	w.move(4, misfiled, "S", sam)
	w.store(later, "HERS", nina)
	w.do(Delete{Removal: Removal{Study: deleted.studyUID()}, Shown: true})
	r := toErase(1, hers, later)
	r.Patient.ID = "HERS"
	w.do(PutRequest{r})
	w.carryOut(r)
	notes, err := w.c.ErasedStudies(ctxb)
	succeeds(t, err)
	w.do(ForgetPerson{Request: r.ID, IDs: []PatientKey{r.Patient, {ID: "ALIAS"}}}, notes[0].Done, PutKeyEpoch{Number: 2})

	if got := w.rewind(earlier, "HERS", "ALIAS"); got != (Rewound{Erasures: 1, Requests: 2}) {
		t.Errorf("got %+v", got)
	}
	w.offer(OutcomeDeleted, hers, deleted, later, stray)
	w.want(mixed, "S", sam.Name, 0)
	w.want(misfiled, "S", sam.Name, 0)
	w.want(merged, "T", sam.Name, 0)
	for _, text := range []string{"ALIAS", "Berg^Nina", hers.studyUID(), stray.uid()} {
		assertNoTrace(t, w.c, text)
	}
	if got, err := w.c.Request(ctxb, r.ID); err != nil || !got.Forgotten || !got.uncovered() || got.Instances != 3 {
		t.Errorf("the request is %+v, %v", got, err)
	}
}

func TestARewindKeepsTheRingAndItsSafeguards(t *testing.T) {
	w := newWard(t, "6")
	kept, lost, again := ct(1, 1, 1), ct(2, 1, 1), ct(3, 1, 50)
	add, r := items(t, kept, lost, ct(3, 1, 1)), toErase(1, kept)
	pack := adoptionOf(1, add.Items[:1])
	w.do(PutSetting{Key: SettingCopy + "x", Value: []byte{1}}, add, pack, adoptionOf(2, add.Items[1:2]), PutRequest{r}, approval(w.c, 0, r), approval(w.c, 1, r))
	w.do(Delete{Removal: Removal{Study: again.studyUID()}, Shown: true}, items(t, again))
	earlier := loaded(t, w.c)

	w.rename(1, kept.patient, "Poison")
	w.do(
		Readmit{Removal{Study: again.studyUID()}}, AnswerRequest{ID: r.ID, Withdraw: true},
		Delete{Removal: Removal{Study: lost.studyUID(), Instances: []string{lost.uid()}}, Why: erasedWhy, Shown: true},
		PutKeyEpoch{Number: 2}, Rewrap{[]PackKey{{pack.Begin.Pack, pack.Begin.Encode, wrappedKey(2)}}},
		SetDuty{Node: nodeID(3), Duty: DutyRevoked}, Hold{Target: kept.studyUID(), ID: [16]byte{1}, Body: []byte("lawsuit")}, Freeze{},
	)
	for i := range 2 * rewoundAtOnce { // more than one commit holds
		w.do(Hold{Target: fmt.Sprint("1.9.", i), ID: [16]byte{1}, Body: []byte("lawsuit")})
	}
	ring := func() string {
		duties, err1 := w.c.Duties(ctxb)
		epoch, err2 := w.c.KeyEpoch(ctxb)
		guard, err3 := w.c.Safeguard(ctxb)
		succeeds(t, firstError(err1, err2, err3))
		return fmt.Sprint(duties, epoch, guard.Frozen, len(all(t, w.c.Holds(ctxb))), w.c.stateOf(t, r), packOf(t, w.c, pack.Begin.Pack))
	}
	want := ring()
	_, seen := feed(t, w.c, 0)
	if n := w.rewind(earlier); n != (Rewound{Deletions: 1, Corrections: 1}) || ring() != want {
		t.Errorf("got %+v and %s, want %s", n, ring(), want)
	}
	changes, _, err := w.c.Changes(ctxb, seen+100, 100)
	for study, kind := range map[string]ChangeKind{kept.studyUID(): ChangeCorrected, lost.studyUID(): ChangeStored} {
		if !slices.ContainsFunc(changes, func(c ChangeEntry) bool { return c.StudyInstanceUID == study && c.Kind == kind }) {
			t.Errorf("the feed lacks that %s was %v: %v, %v", study, kind, changes, err)
		}
	}
	w.offer(OutcomeKnown, lost)
	w.offer(OutcomeServed, again)
	if left, err := w.c.LeftInCopies(ctxb); len(left) > 0 || err != nil {
		t.Errorf("the copy may lose %v, %v", left, err)
	}
	w.rename(2, kept.patient, "Right")
	if list, err := w.c.Corrections(ctxb); len(list) != 1 || list[0].Number == 1 {
		t.Errorf("the corrections are %v, %v", list, err)
	}
}

func TestARewindAsksBeforeAKeptStudyChangesItsPatient(t *testing.T) {
	s, other := ct(1, 1, 1), ct(2, 1, 1)
	for name, test := range map[string]struct {
		decision Command
		doubted  int
	}{
		"moved":        {decision(1, Correction{Kind: MoveStudy, Study: s.studyUID(), To: PatientKey{ID: "S"}}), 1},
		"series moved": {decision(1, Correction{Kind: MoveSeries, Study: s.studyUID(), Series: s.seriesUID(), ToUID: other.studyUID()}), 1},
		"rejected":     {Reject{Removal: Removal{Study: s.studyUID()}, Reason: RejectedForWorklist}, 1},
		"doubted":      {Doubt{Study: s.studyUID(), Kind: QCOrder}, 1},
		"merged":       {mergeAhead(t, 1, "N", "S"), 0},
		"unmerged":     {UndoCorrection{ID: decision(1, Correction{}).ID}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t, "6")
			if w.store(other, "S", nina); name == "unmerged" {
				w.do(mergeAhead(t, 1, "N", "S"))
			}
			earlier := loaded(t, w.c)
			w.store(s, "N", nina)
			w.do(test.decision)
			w.rewind(earlier)
			w.want(w.store(s, "N", nina), "N", nina.Name, test.doubted)
		})
	}
}

func TestARewindKeepsTheOriginalOfAnErasedImageErased(t *testing.T) {
	for _, isUndone := range []bool{false, true} {
		t.Run(fmt.Sprint("undone ", isUndone), func(t *testing.T) {
			w := newWard(t, "6")
			other, original, target, last := ct(1, 1, 1), ct(1, 1, 2).item(t), ct(2, 1, 1), ct(9, 1, 1)
			copied, hide := copyIn(t, 1, original.Version)
			w.do(items(t, other, target, last), hide, Add{Items: []AddItem{original, copied}})
			w.do(moveOfImage(hide, original.Version, target.studyUID()))
			earlier := loaded(t, w.c)

			r := toErase(1, last)
			if r.Patient.ID = target.patient; isUndone { // so the image is not the erased patient's
				w.undo(1)
				w.do(Delete{Removal: Removal{Study: target.studyUID()}, Shown: true})
			} else {
				w.do(Delete{Removal: Removal{Study: target.studyUID(), Series: hide.Series}, Shown: true})
				r.Studies = append(r.Studies, target.studyUID())
				slices.Sort(r.Studies)
			}
			w.do(PutRequest{r})
			w.carryOut(r)
			w.rewind(earlier, target.patient)
			isGone := studyShowing(w.c, original) == "gone"
			isEntombed, err := w.c.Erased(ctxb, original.SOPInstanceUID)
			if succeeds(t, err); isGone == isUndone || isEntombed == isUndone {
				t.Errorf("the original is gone: %t; it has a tombstone: %t", isGone, isEntombed)
			}
			if got := studyShowing(w.c, other.item(t)); got != other.studyUID() {
				t.Errorf("the other image is %s", got)
			}
		})
	}
}

func TestARewindHidesTheCopyOfALaterMove(t *testing.T) {
	original := ct(1, 1, 2).item(t)
	from, to := original.StudyInstanceUID, ct(2, 1, 1).studyUID()
	copied, hide := copyIn(t, 1, original.Version)
	move, undo := moveOfImage(hide, original.Version, to), UndoCorrection{ID: [16]byte{1}}
	series := decision(2, Correction{Kind: MoveSeries, Study: from, Series: original.SeriesInstanceUID, ToUID: to})
	remove := Delete{Removal: Removal{Study: from, Instances: []string{original.SOPInstanceUID}}, Shown: true}
	for name, test := range map[string]struct {
		isNew            bool // the original came after the earlier catalog too
		then             []Command
		original, copied string
	}{
		"interrupted":      {false, nil, from, "hidden"},
		"moved":            {false, []Command{move}, from, "hidden"},
		"series instead":   {false, []Command{move, undo, series}, from, "hidden"},
		"original returns": {false, []Command{move, remove}, from, "hidden"},
		"both are new":     {true, []Command{move}, from, "hidden"},
		"only the copy":    {true, []Command{move, remove}, "gone", from},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWard(t, "6")
			both := Add{Items: []AddItem{original, copied}}
			if w.do(items(t, ct(1, 1, 1), ct(2, 1, 1))); !test.isNew {
				w.do(Add{Items: both.Items[:1]})
			}
			earlier := loaded(t, w.c)
			w.do(hide, both)
			for _, command := range test.then {
				w.do(command)
			}
			both.Items = slices.DeleteFunc(both.Items, func(it AddItem) bool { return studyShowing(w.c, it) == "gone" })
			w.rewind(earlier)
			w.do(both)
			if a, b := studyShowing(w.c, original), studyShowing(w.c, copied); a != test.original || b != test.copied {
				t.Errorf("the original and the copy are %s and %s, want %s and %s", a, b, test.original, test.copied)
			}
			checkCounts(t, w.c, name)
		})
	}
}

func TestARewindAsksBeforeADeletedPartReturnsFromAMove(t *testing.T) {
	for _, what := range []string{"image", "image, and its study", "image, undone", "series", "part", "study"} {
		t.Run(what, func(t *testing.T) {
			w := newWard(t, "6")
			original, target := ct(1, 1, 2).item(t), ct(2, 1, 1)
			from, to := original.StudyInstanceUID, target.studyUID()
			w.do(items(t, ct(1, 1, 1), ct(1, 2, 1), target), Add{Items: []AddItem{original}})
			earlier := loaded(t, w.c)
			move := Correction{Kind: MoveSeries, Study: from, ToUID: to}
			gone := Removal{Study: to}
			switch what {
			case "series":
				move.Series = original.SeriesInstanceUID
			case "part":
				gone.Instances = []string{original.SOPInstanceUID}
			}
			if copied, hide := copyIn(t, 1, original.Version); !strings.HasPrefix(what, "image") {
				w.do(decision(1, move))
			} else {
				w.do(hide, Add{Items: []AddItem{copied}}, moveOfImage(hide, original.Version, to))
			}
			switch w.do(Delete{Removal: gone, Shown: true}); what {
			case "image, and its study":
				w.do(Delete{Removal: Removal{Study: from}, Shown: true})
			case "image, undone":
				w.undo(1)
			}
			if n := w.rewind(earlier, target.patient); n.Doubted != 1 || studyShowing(w.c, original) != from {
				t.Errorf("%d studies have a question, and the image is %s", n.Doubted, studyShowing(w.c, original))
			}
		})
	}
}

func TestARewindAsksBeforeADeletedPartReturnsToAnUndoneMove(t *testing.T) {
	w, part, to := newWard(t, "6"), ct(1, 2, 1), ct(2, 1, 1).studyUID()
	w.do(items(t, ct(1, 1, 1), part, ct(2, 1, 1)))
	w.do(decision(1, Correction{Kind: MoveSeries, Study: part.studyUID(), Series: part.seriesUID(), ToUID: to}))
	earlier := loaded(t, w.c)
	w.undo(1)
	w.do(Delete{Removal: Removal{Study: part.studyUID(), Series: part.seriesUID()}, Shown: true})
	w.rewind(earlier)
	if claim, err := w.c.Claim(ctxb, to); !claim.Doubt.Rewound() || studyShowing(w.c, part.item(t)) != to {
		t.Errorf("the study that shows the part has no question: %+v, %v", claim, err)
	}
}

func TestARewindRepeatsTheUndoOfAMoveToAnErasedPatient(t *testing.T) {
	for _, test := range []struct{ isNew, isDeleted bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			w, part, hers := newWard(t, "6"), ct(1, 2, 1), ct(2, 1, 1)
			from := part.studyUID()
			w.do(items(t, ct(1, 1, 1), part, hers))
			move := Correction{Kind: MoveSeries, Study: from, Series: part.seriesUID(), ToUID: hers.studyUID()}
			if test.isNew {
				move.ToUID, move.To.ID, move.PatientAttributes = "1.2.3.9", hers.patient, patientSet(t, hers.patient, hers.name)
			}
			w.do(decision(1, move))
			earlier := loaded(t, w.c)
			if test.isDeleted {
				w.do(Delete{Removal: Removal{Study: move.ToUID, Series: part.seriesUID()}, Shown: true})
			}
			w.undo(1)
			r := toErase(1, hers)
			r.Patient.ID = hers.patient
			w.do(PutRequest{r})
			w.carryOut(r)
			w.do(ForgetPerson{Request: r.ID, IDs: []PatientKey{r.Patient}})
			w.rewind(earlier, hers.patient)
			claim, err := w.c.Claim(ctxb, from)
			if got := studyShowing(w.c, part.item(t)); got != from || claim.Doubt.Rewound() != test.isDeleted || err != nil {
				t.Errorf("the part is in %s, and its study has the doubt %+v, %v", got, claim.Doubt, err)
			}
		})
	}
}

func TestARewindKeepsADensePackWithTheSameVersions(t *testing.T) {
	for _, isDeleted := range []bool{false, true} {
		w, add := newWard(t, "6"), items(t, ct(1, 1, 1), ct(1, 2, 1))
		old := adoptionOf(1, add.Items)
		w.do(add, old)
		earlier := loaded(t, w.c)
		if isDeleted {
			w.do(Delete{Removal: Removal{Study: old.Begin.Study, Series: add.Items[1].SeriesInstanceUID}, Shown: true})
			add.Items = add.Items[:1]
		}
		made := adoptionOf(2, add.Items, old.Begin.Pack)
		for i := range made.Seal.Entries {
			made.Seal.Entries[i].Offset += dense.Base
		}
		w.do(made)
		want := packOf(t, w.c, made.Begin.Pack)
		if isDeleted {
			want = packOf(t, earlier, old.Begin.Pack)
		}
		w.rewind(earlier)
		l, err := w.c.Find(ctxb, add.Items[0].Version)
		succeeds(t, err)
		if got := packOf(t, w.c, l.Pack); !reflect.DeepEqual(got, want) || !isDeleted && l.Entry != made.Seal.Entries[0] {
			t.Errorf("after a deletion %t: got %+v at %+v, want %+v", isDeleted, got, l.Entry, want)
		}
	}
}
