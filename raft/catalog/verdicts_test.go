package catalog

import (
	"context"
	"reflect"
	"testing"
	"time"

	"osteon/raft/ring"
)

var (
	olive = Traits{"Oak^Olive", "20090506", "F"}
	petra = Traits{"Oak^Petra", "20090506", "F"}
)

// Propose makes a ward its own log.
func (w *ward) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := w.c.Applied() + 1
	return index, w.c.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

// propose is do through Catalog.Do, which adds the verdicts.
func (w *ward) propose(commands ...Command) {
	w.Helper()
	w.c.SetProposer(w)
	results, _, err := w.c.Do(ctxb, Principal{}, commands...)
	if err != nil || len(results) != len(commands) {
		w.Fatalf("got %+v, %v", results, err)
	}
	mustOK(w, results)
}

func (w *ward) arrive(s shot, id string, who Traits) string {
	it := s.item(w)
	it.PatientKey, it.PatientAttributes = PatientKey{ID: id}, w.set(who)
	w.propose(Add{Items: []AddItem{it}})
	return s.studyUID()
}

func TestOnlyEdition7DoubtsATwinOnArrival(t *testing.T) {
	for edition, questions := range map[string]int{"6": 0, "7": 1} {
		w := newWard(t, edition)
		w.arrive(ct(1, 1, 1), "100", olive)
		w.rename(1, "100", "Ash^Olive")
		w.want(w.arrive(ct(2, 1, 1), "100", Traits{"ASH^O", "20090506", ""}), "100", "Ash^Olive", 0)
		w.want(w.arrive(ct(3, 1, 1), "100", petra), "100", []string{"Ash^Olive", petra.Name}[questions], questions)
	}
}

func TestApplyTakesTheVerdictFromTheLog(t *testing.T) {
	w := newWard(t, "7")
	w.store(ct(1, 1, 1), "100", olive)
	short := Traits{"OAK^O", "20090506", "F"}
	w.want(w.store(ct(2, 1, 1), "100", short), "100", short.Name, 1) // no verdict, so it asks

	it := ct(3, 1, 1).item(t)
	it.PatientKey, it.PatientAttributes = PatientKey{ID: "100"}, w.set(sam)
	laterRule := verdicts{questionOf(sam.Name, sam.BirthDate, sam.Sex, "", olive.Name, olive.BirthDate, olive.Sex, ""): onePerson}
	w.do(laterRule, Add{Items: []AddItem{it}})
	w.want(it.StudyInstanceUID, "100", sam.Name, 1)
	w.want(w.store(ct(4, 1, 1), "100", Traits{"Oak^Olive", "20090506", ""}), "100", olive.Name, 2)
}

func TestAnErasureSparesAStudyThatBecameTheTwins(t *testing.T) {
	for name, erased := range map[string]int{"Ash^Olive": 1, petra.Name: 0} {
		w := newWard(t, "7")
		w.arrive(ct(1, 1, 1), "100", olive)
		r := toErase(1, ct(1, 1, 1))
		w.do(PutRequest{r}, approval(w.c, 0, r), approval(w.c, 1, r))
		w.rename(1, "100", name)
		for _, now := range []time.Time{at(0), at(0).Add(week)} {
			w.propose(ReportNode{Node: nodeID(1), At: now})
			w.propose(ReportNode{Node: nodeID(2), At: now})
		}
		if done, err := w.c.Request(ctxb, r.ID); err != nil || done.State != RequestDone || len(done.Erased) != erased {
			t.Errorf("%s: the request is %+v, %v; want %d erased", name, done, err, erased)
		}
	}
}

func TestGoldenVerdicts(t *testing.T) {
	batch := Batch{Time: at(3), Commands: []Command{verdicts{questionOf("a", "b"): onePerson, questionOf("ab"): identified}}}
	entry, err := Encode(batch)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeBatch(golden(t, "batch-verdicts-1.golden", entry)); err != nil || !reflect.DeepEqual(got, batch) {
		t.Errorf("got %+v, %v", got, err)
	}
	if editionOf(batch.Commands[0]) != 7 {
		t.Error("verdicts do not need edition 7")
	}
}

func TestGoldenQuestionThatWasTakenBack(t *testing.T) {
	want := QCItem{SOPInstanceUID: "2.25.1.1.1", StudyInstanceUID: "2.25.1", SeriesInstanceUID: "2.25.1.1", At: at(1), IsTakenBack: true}
	got, err := decodeQCRow(nil, golden(t, "row-question-taken-back.golden", encodeQCRow(want)))
	if err != nil || !got.IsTakenBack || !got.At.Equal(want.At) || got.SOPInstanceUID != want.SOPInstanceUID {
		t.Errorf("got %+v, %v", got, err)
	}
}
