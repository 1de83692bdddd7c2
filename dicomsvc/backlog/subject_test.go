package backlog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// readQueue is a Queue that only answers reads.
type readQueue struct {
	*Queue
	t *testing.T
}

func newReadQueue(t *testing.T, edition string, inMemory int) readQueue {
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }})
	q := readQueue{&Queue{catalog: cat, cfg: Config{Now: time.Now}}, t}
	q.check(err)
	q.pending.init()
	q.pending.overflow.init(cat.NewQueue, slog.New(slog.DiscardHandler))
	q.pending.itemsMax = inMemory
	q.drafts.init(&q.pending, cat, time.Now)
	t.Cleanup(func() {
		q.drafts.close()
		q.overlay.close()
		q.pending.close()
		cat.Close()
	})
	q.apply(catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte(edition)})
	return q
}

func (q readQueue) check(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q readQueue) apply(commands ...catalog.Command) {
	for _, c := range commands {
		entry, err := catalog.Encode(catalog.Batch{Time: time.Now(), Commands: []catalog.Command{c}})
		q.check(err)
		q.catalog.Apply([]ring.Entry{{Index: q.catalog.Applied() + 1, Term: 1, Data: entry}})
	}
}

func (q readQueue) read(about Subject) *catalog.Reader {
	r, done, err := q.ReaderOf(q.t.Context(), about)
	q.check(err)
	q.t.Cleanup(done)
	return r
}

var carriedMove = catalog.CarryCorrection{Record: catalog.CorrectionRecord{Correction: catalog.Correction{
	ID: [16]byte{1}, Kind: catalog.MoveStudy, Study: "0", To: catalog.PatientKey{ID: "C"}, Why: "test",
}}}

func TestAReadOfOneWaitingInstanceKnowsThePatientOfItsStudy(t *testing.T) {
	for name, test := range map[string]struct {
		inMemory int
		before   []catalog.Command
		want     string
		seen     int
	}{
		"all on disk":     {0, nil, "A", 2},
		"first in memory": {1, nil, "A", 2},
		"moved":           {0, []catalog.Command{carriedMove}, "C", 3},
	} {
		t.Run(name, func(t *testing.T) {
			q := newReadQueue(t, "6", test.inMemory)
			q.apply(test.before...)
			var item catalog.AddItem
			for i, patient := range []string{"A", "B", "B"} {
				item = numberedItem(3 * i)
				item.PatientKey.ID = patient
				q.pending.add(item, time.Time{})
			}
			r := q.read(Subject{Instances: []string{item.SOPInstanceUID}})
			claim, err := r.Claim(t.Context(), item.StudyInstanceUID)
			q.check(err)
			study, err := r.Study(t.Context(), item.StudyInstanceUID)
			if q.check(err); claim.Patient.ID != test.want || study.Instances != test.seen {
				t.Errorf("the study is %q's, judged by %d instances", claim.Patient.ID, study.Instances)
			}
		})
	}
}

func TestAStudyShowsTheWaitingInstancesOfASeriesThatWasMovedIntoIt(t *testing.T) {
	for _, edition := range []string{"5", "6"} {
		for inMemory := range 2 {
			for _, path := range [][]string{{"0", "7"}, {"0", "8", "7"}} {
				t.Run(fmt.Sprint(edition, inMemory, path), func(t *testing.T) {
					q := newReadQueue(t, edition, inMemory)
					q.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(0)}})
					for i, to := range path[1:] {
						move := catalog.Correction{ID: [16]byte{1, byte(i)}, Kind: catalog.MoveSeries, Study: path[i], ToUID: to, To: catalog.PatientKey{ID: "C"}, Why: "test"}
						if to == "7" { // an earlier move takes the whole study
							move.Series = "0"
						}
						q.apply(catalog.Correct{Correction: move})
					}
					q.pending.add(numberedItem(6), time.Time{})
					study, err := q.read(AboutStudy("7")).Study(t.Context(), "7")
					if q.check(err); study.Instances != 2 {
						t.Errorf("the study shows %d instances", study.Instances)
					}
					ended, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
					defer cancel()
					if q.AwaitStudy(ended, "7") == nil {
						t.Error("AwaitStudy did not wait for the instance")
					}
				})
			}
		}
	}
}

func TestAReadOfANewInstanceKnowsThePatientOfItsWaitingStudy(t *testing.T) {
	for _, edition := range []string{"5", "6"} {
		for inMemory := range 2 {
			for want, before := range map[string][]catalog.Command{"A": nil, "C": {carriedMove}} {
				q, item := newReadQueue(t, edition, inMemory), numberedItem(0)
				q.apply(before...)
				item.PatientKey.ID = "A"
				q.pending.add(item, time.Time{})
				r := q.read(Subject{Studies: []string{"0"}, Instances: []string{"9"}})
				if claim, err := r.Claim(t.Context(), "0"); err != nil || claim.Patient.ID != want {
					t.Errorf("edition %s, %d in memory: got %q, %v; want %s", edition, inMemory, claim.Patient.ID, err, want)
				}
			}
		}
	}
}

func TestAMoveWithoutACataloguedInstanceBringsAWaitingOne(t *testing.T) {
	for _, edition := range []string{"5", "6"} {
		q := newReadQueue(t, edition, 1)
		q.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(0)}})
		move := catalog.Correction{ID: [16]byte{2}, Kind: catalog.MoveSeries, Study: "0", ToUID: "7", To: catalog.PatientKey{ID: "C"}, Why: "test"}
		q.apply(catalog.Correct{Correction: move})
		record, err := q.catalog.Correction(t.Context(), move.ID)
		q.check(err)

		restored := newReadQueue(t, edition, 1)
		restored.pending.add(numberedItem(0), time.Time{})
		for i, c := range []catalog.Command{carriedMove, catalog.CarryCorrection{Record: *record}, catalog.UndoCorrection{ID: move.ID, Why: "test"}} {
			restored.apply(c)
			if _, err := restored.read(AboutStudy("7")).Study(t.Context(), "7"); (err == nil) != (i == 1) {
				t.Errorf("edition %s, step %d: got %v", edition, i, err)
			}
		}
	}
}

func TestAnotherNodeWaitsForTheInstancesOfAMovedSeries(t *testing.T) {
	q := newReadQueue(t, "6", 1)
	move := catalog.Correction{ID: [16]byte{1}, Kind: catalog.MoveSeries, Study: "0", ToUID: "7", To: catalog.PatientKey{ID: "C"}, Why: "test"}
	q.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(0)}}, catalog.Correct{Correction: move})
	q.pending.add(numberedItem(6), time.Time{})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if q.Applied(ctx, "7"); ctx.Err() == nil {
		t.Error("Applied did not wait")
	}
}

func TestAReadOfOneInstanceKnowsTheMoveQuestionThatAWaitingOneOpens(t *testing.T) {
	itemOf := func(n int, study, patient string) catalog.AddItem {
		item := numberedItem(n)
		item.SOPInstanceUID, item.SeriesInstanceUID = fmt.Sprint(n), study
		item.StudyInstanceUID, item.PatientKey.ID = study, patient
		return item
	}
	for _, inMemory := range []int{0, 10} {
		q := newReadQueue(t, "6", inMemory)
		q.apply(carriedMove, catalog.Add{Items: []catalog.AddItem{itemOf(1, "0", "C"), itemOf(2, "1", "C")}},
			catalog.Correct{Correction: catalog.Correction{ID: [16]byte{2}, Kind: catalog.MoveSeries, Study: "1", ToUID: "0", Why: "test"}})
		for _, item := range []catalog.AddItem{itemOf(3, "0", "C"), itemOf(4, "0", ""), itemOf(5, "0", "C"), itemOf(6, "1", "C")} {
			q.pending.add(item, time.Time{})
		}
		for _, uid := range []string{"1", "2", "5", "6"} {
			shown, err := q.read(Subject{Instances: []string{uid}}).ServedAs(t.Context(), uid)
			if q.check(err); !shown.Whose.Unconfirmed {
				t.Errorf("instance %s with %d in memory: got %+v", uid, inMemory, shown.Whose)
			}
		}
		if q.drafts.current != nil {
			t.Error("the reads went through the whole backlog")
		}
	}
}

// A rebuild of the overlay takes seconds after an island, and each entry of the log outdates it.
func TestAReadOfOneStudyDoesNotGoThroughABacklogThatDrains(t *testing.T) {
	q, now := newReadQueue(t, "6", pendingItemsMax), time.Now()
	q.cfg.Now = func() time.Time { return now }
	var items []catalog.AddItem
	for n := range 2000 {
		item := numberedItem(n)
		item.Version[2], item.SOPInstanceUID = byte(n>>8), fmt.Sprint(n)
		item.StudyInstanceUID, item.SeriesInstanceUID = fmt.Sprint(n/10), fmt.Sprint(n/10)
		items = append(items, item)
		q.pending.add(item, time.Time{})
	}
	readsAll := func() bool {
		r := q.read(AboutStudy("0"))
		study, err := r.Study(t.Context(), "0")
		if q.check(err); study.Instances != 10 {
			t.Errorf("the study shows %d of 10 instances", study.Instances)
		}
		_, err = r.Study(t.Context(), "199")
		return err == nil
	}
	for n := range 3 {
		q.apply(catalog.Add{Items: items[n : n+1]})
		if now = now.Add(time.Minute); readsAll() {
			t.Errorf("read %d went through the whole backlog", n)
		}
	}
	if now = now.Add(time.Minute); !readsAll() {
		t.Error("the catalog stands still, as on an island, but the reads share no overlay")
	}
}

// Whether a study is in question depends on the other studies under its Patient ID.
func TestAReadOfOneWaitingStudyKnowsTheOthersOfItsPatient(t *testing.T) {
	for _, inMemory := range []int{0, 2, pendingItemsMax} {
		q := newReadQueue(t, "6", inMemory)
		item := func(n int, patient string) catalog.AddItem {
			it := numberedItem(n)
			it.Version[2], it.PatientKey.ID = byte(n>>8), patient
			it.SOPInstanceUID, it.SeriesInstanceUID, it.StudyInstanceUID = fmt.Sprint(n), fmt.Sprint(n), fmt.Sprint(n)
			return it
		}
		merge := catalog.Correction{ID: [16]byte{1}, Kind: catalog.MergePatient, Patient: catalog.PatientKey{ID: "FORMER"}, To: catalog.PatientKey{ID: "A"}, Why: "test"}
		q.apply(catalog.CarryCorrection{Record: catalog.CorrectionRecord{Correction: merge}})
		for n := range 2 * overlayItemsMax {
			q.pending.add(item(n, cmp.Or(map[int]string{1: "A", 2: "FORMER", 3: "A"}[n], "B")), time.Time{})
		}
		r := q.read(OutlineOf("3"))
		claims, err := r.Claims(t.Context(), catalog.PatientKey{ID: "A"})
		if q.check(err); len(claims) != 3 {
			t.Errorf("%d in memory: the read knows %d of the patient's 3 studies", inMemory, len(claims))
		}
		if _, err := r.Study(t.Context(), "0"); err == nil {
			t.Errorf("%d in memory: the read went through the whole backlog", inMemory)
		}
	}
}

func TestReadsOfAStudyThatIsMuchOfTheBacklogShareTheOverlay(t *testing.T) {
	q := newReadQueue(t, "6", pendingItemsMax)
	for n := range 2 * overlayItemsMax {
		item := numberedItem(n)
		item.Version[2], item.SOPInstanceUID = byte(n>>8), fmt.Sprint(n)
		q.pending.add(item, time.Time{})
	}
	if first, second := q.read(AboutStudy("0")), q.read(AboutStudy("0")); first != second {
		t.Error("each read went through the study")
	}
}
