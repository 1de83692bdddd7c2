package catalog

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
)

var testErrand = Errand{
	Name: "commitment CT1", Turn: 1, Node: nodeID(2), Busy: true, Done: 7, Failures: 3, Why: "connection refused", Failing: at(1),
}

// TestGoldenChanges holds the log entry and the rows of the change feed and of errands.
func TestGoldenChanges(t *testing.T) {
	entry, err := Encode(Batch{Time: at(3), Commands: everyCommand(t)[changeCommands : changeCommands+2]})
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "batch-changes-1.golden", entry)
	c := openTest(t)
	add := items(t, ct(1, 1, 1), ct(2, 1, 1))
	begin, seal := sealOf(1, add.Items[:1])
	mustOK(t, apply(t, c, at(2), add, begin, seal, PutErrand{Errand: testErrand}, StudyStable{Study: ct(2, 1, 1).studyUID(), Since: 2},
		CommitmentRequest{ID: [16]byte{3}, Body: []byte("b")}, CommitmentRequest{ID: [16]byte{3}}))
	iter, err := c.db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer iter.Close()
	var rows []byte
	for valid := iter.First(); valid; valid = iter.Next() {
		if isLater(iter.Key()) {
			rows = append(append(rows, iter.Key()...), iter.Value()...)
		}
	}
	golden(t, "rows-changes-1.golden", rows)
}

// feed returns what the feed has behind since, in words.
func feed(t *testing.T, c *Catalog, since uint64) (list []string, last uint64) {
	t.Helper()
	changes, last, err := c.Changes(context.Background(), since, 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range changes {
		list = append(list, fmt.Sprintf("%d %v %s %s %d", e.Number, e.Kind, e.StudyInstanceUID, e.SeriesInstanceUID, e.Instances))
	}
	return list, last
}

func TestChangesAreFed(t *testing.T) {
	c := openTest(t)
	one, two := ct(1, 1, 1).studyUID(), ct(2, 1, 1).studyUID()
	add := items(t, ct(1, 1, 1), ct(1, 1, 2), ct(2, 1, 1))
	mustOK(t, apply(t, c, at(0), add))
	if got, last := feed(t, c, 0); last != 2 || !reflect.DeepEqual(got, []string{"1 stored " + one + " " + one + ".1 2", "2 stored " + two + " " + two + ".1 1"}) {
		t.Errorf("got %q, last %d", got, last)
	}
	further := ct(1, 1, 1)
	further.content = 1
	mustOK(t, apply(t, c, at(1), add, items(t, further))) // nothing new is served
	if _, last := feed(t, c, 0); last != 2 {
		t.Errorf("repetitions and further versions moved the feed to %d", last)
	}
	// A later entry takes the place of an earlier one about the same series.
	mustOK(t, apply(t, c, at(2), items(t, ct(1, 1, 3))))
	if got, _ := feed(t, c, 0); !reflect.DeepEqual(got, []string{"2 stored " + two + " " + two + ".1 1", "3 stored " + one + " " + one + ".1 3"}) {
		t.Errorf("got %q", got)
	}
	begin, seal := sealOf(1, add.Items[:2])
	mustOK(t, apply(t, c, at(3), begin, seal, seal))
	if got, last := feed(t, c, 3); last != 4 || !reflect.DeepEqual(got, []string{"4 sealed " + one + "  3"}) {
		t.Errorf("got %q, last %d", got, last)
	}
	if got, last := feed(t, c, 9); len(got) != 0 || last != 4 {
		t.Errorf("a reader that is ahead of this node got %q, last %d", got, last)
	}
}

func TestCorrectionsAreFed(t *testing.T) {
	c := openTest(t)
	study := ct(1, 1, 1).studyUID()
	mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 1))))
	correction := Correction{ID: [16]byte{1}, Kind: CorrectStudy, Study: study, Attributes: set(t, dicom.StudyDate, "20251231")}
	mustOK(t, apply(t, c, at(1), Correct{correction}, Correct{correction}))
	if got, last := feed(t, c, 1); last != 2 || !reflect.DeepEqual(got, []string{"2 corrected " + study + "  1"}) {
		t.Errorf("got %q, last %d", got, last)
	}
	mustOK(t, apply(t, c, at(2), UndoCorrection{ID: correction.ID}))
	if got, last := feed(t, c, 2); last != 3 || !reflect.DeepEqual(got, []string{"3 corrected " + study + "  1"}) {
		t.Errorf("undone: got %q, last %d", got, last)
	}
}

func TestStudyIsStableOnce(t *testing.T) {
	ctx := context.Background()
	c := openTest(t)
	study := ct(1, 1, 1).studyUID()
	mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 1))))
	list, err := c.Restless(ctx)
	if want := []Restless{{Study: study, Since: 1, At: at(0)}}; err != nil || !reflect.DeepEqual(list, want) {
		t.Fatalf("got %+v, %v", list, err)
	}
	mustOK(t, apply(t, c, at(1), items(t, ct(1, 1, 2))))
	if r := apply(t, c, at(2), StudyStable{Study: study, Since: 1}); !errors.Is(r[0].Err(), ErrRaced) {
		t.Errorf("stable although more came: %v", r[0].Err())
	}
	mustOK(t, apply(t, c, at(3), StudyStable{Study: study, Since: 2}, StudyStable{Study: study, Since: 2}))
	if got, last := feed(t, c, 2); last != 3 || !reflect.DeepEqual(got, []string{"3 stable " + study + "  2"}) {
		t.Errorf("got %q, last %d", got, last)
	}
	if list, err = c.Restless(ctx); err != nil || len(list) != 0 {
		t.Errorf("still restless: %+v, %v", list, err)
	}
}

// TestFeedForgets: the feed goes back changesKept numbers, and says so to whoever asks for more.
func TestFeedForgets(t *testing.T) {
	c := openTest(t)
	mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 1), ct(2, 1, 1)))) // 1 and 2
	if err := c.db.Set(keyMeta(metaChanges), appendUint(nil, changesKept), nil); err != nil {
		t.Fatal(err)
	}
	mustOK(t, apply(t, c, at(1), items(t, ct(3, 1, 1)))) // pushes 1 out
	ctx := context.Background()
	if _, _, err := c.Changes(ctx, 0, 10); !errors.Is(err, ErrTooOld) {
		t.Errorf("behind 0: got %v, want ErrTooOld", err)
	}
	for since, want := range []bool{true, false} {
		if got, err := ChangedSince(ctx, c.Reader, ct(1, 1, 1).studyUID(), uint64(since)); got != want || err != nil {
			t.Errorf("the study of the forgotten entry has changed since %d: %t, %v", since, got, err)
		}
	}
	if got, last := feed(t, c, 1); len(got) != 2 || last != changesKept+1 {
		t.Errorf("behind 1: got %q, last %d", got, last)
	}
	if n, err := readKey(c.db, keyChanged(&ChangeEntry{Kind: ChangeStored, StudyInstanceUID: ct(1, 1, 1).studyUID(), SeriesInstanceUID: ct(1, 1, 1).seriesUID()})); n != nil || err != nil {
		t.Errorf("the series still leads to a forgotten entry: %x, %v", n, err)
	}
}

func TestAwaitChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTest(t)
		done := make(chan error, 1)
		go func() { done <- c.AwaitChange(context.Background(), 0) }() // ends with the change below
		mustOK(t, apply(t, c, at(0), PutSetting{Key: "k", Value: []byte("v")}))
		select {
		case err := <-done:
			t.Fatalf("returned without a change: %v", err)
		case <-time.After(20 * time.Millisecond):
		}
		mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 1))))
		if err := <-done; err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if err := c.AwaitChange(ctx, 1); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}

func TestErrandIsRunByOne(t *testing.T) {
	ctx := context.Background()
	c := openTest(t)
	if e, err := c.Errand(ctx, "x"); err != nil || e != (Errand{Name: "x"}) {
		t.Fatalf("got %+v, %v", e, err)
	}
	first, second := testErrand, testErrand
	second.Node = nodeID(3)
	r := apply(t, c, at(5), PutErrand{Errand: first}, PutErrand{Errand: second}, PutErrand{Errand: first})
	if r[0].Err() != nil || !errors.Is(r[1].Err(), ErrRaced) || r[2].Err() != nil {
		t.Errorf("got %v", r)
	}
	want := first
	want.At = at(5)
	if e, err := c.Errand(ctx, first.Name); err != nil || e != want {
		t.Errorf("got %+v, %v\nwant %+v", e, err, want)
	}
	second.Turn, second.Busy = 2, false
	mustOK(t, apply(t, c, at(6), PutErrand{Errand: second}))
	if e, _ := c.Errand(ctx, first.Name); e.Node != nodeID(3) || e.Busy || e.Turn != 2 {
		t.Errorf("got %+v", e)
	}
}

// TestAnsweredRequestsStayAnswered: a holder that offers a request late does not bring it back.
func TestAnsweredRequestsStayAnswered(t *testing.T) {
	ctx := context.Background()
	c := openTest(t)
	open := CommitmentRequest{ID: [16]byte{1}, Body: []byte("b")}
	known := func(want bool) {
		t.Helper()
		if got, err := c.CommitmentKnown(ctx, open.ID); err != nil || got != want {
			t.Errorf("known %v, %v; want %v", got, err, want)
		}
	}
	known(false)
	mustOK(t, apply(t, c, at(0), open))
	known(true)
	mustOK(t, apply(t, c, at(1), CommitmentRequest{ID: open.ID}, CommitmentRequest{ID: open.ID}, open))
	known(true)
	if got := all(t, c.CommitmentRequests(ctx)); len(got) != 0 {
		t.Errorf("the answered request is back: %+v", got)
	}
	// The oldest answered one is forgotten when there are too many.
	if err := c.db.Set(keyMeta(metaAnswered), appendUint(nil, answeredKept), nil); err != nil {
		t.Fatal(err)
	}
	mustOK(t, apply(t, c, at(2), CommitmentRequest{ID: [16]byte{2}}))
	known(false)
}
