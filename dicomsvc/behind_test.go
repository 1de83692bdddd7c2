package dicomsvc_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// promptly has a node that lags catch up once it asks what the ring has decided, or proposes something itself.
func promptly(cfg *dicomsvc.Config, e *erasure.Config) {
	m := e.Mesh.(*member)
	cfg.CatchUp = func(context.Context) error {
		m.lag(false)
		m.catchUp()
		return nil
	}
	cfg.Catalog.SetProposer(prompt{proposer{m}})
}

type prompt struct{ proposer }

func (p prompt) Propose(ctx context.Context, data []byte) (uint64, []byte, error) {
	p.m.lag(false)
	return p.proposer.Propose(ctx, data)
}

// TestDecisionsAtANodeThatIsBehind: who decides something at one node may go on at the next, before that has heard of it.
func TestDecisionsAtANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, promptly)
	ctx, ahead, behind := t.Context(), c.nodes[0], c.nodes[1]
	for _, study := range []string{"1.2.3", "1.2.4"} {
		ahead.mustPut(object(t, study, study+".1", study+".1.1", 100, "P1"))
	}
	c.settled()
	move := func(a *dicomsvc.Archive, study string, values map[string]string) error {
		_, err := a.Correct(ctx, administrator, curate.Decision{
			Correction: catalog.Correction{Kind: catalog.MoveStudy, Study: study, To: catalog.PatientKey{ID: "P2"}, Why: "test"}, Values: values, New: values != nil,
		})
		return err
	}
	for _, test := range []struct {
		name        string
		first, then func(*dicomsvc.Archive) error
	}{
		{"release a hold",
			func(a *dicomsvc.Archive) error { _, err := a.Hold(ctx, administrator, "1.2.3", "test"); return err },
			func(a *dicomsvc.Archive) error { return a.Release(ctx, administrator, "1.2.3", "") }},
		{"move another study to a new patient",
			func(a *dicomsvc.Archive) error { return move(a, "1.2.3", map[string]string{"PatientName": "NEW"}) },
			func(a *dicomsvc.Archive) error { return move(a, "1.2.4", nil) }},
		{"undo a correction",
			func(a *dicomsvc.Archive) error { return move(a, "1.2.3", nil) },
			func(a *dicomsvc.Archive) error { _, err := a.UndoCorrection(ctx, administrator, 3, "test"); return err }},
		{"answer a question",
			func(*dicomsvc.Archive) error {
				_, err := ahead.put(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 200, "P1"))
				eventually(t, "the ring has both versions", func() bool { return ahead.archive.Backlog().Waiting() == 0 })
				return err
			},
			func(a *dicomsvc.Archive) error {
				questions, err := a.Questions(ctx, administrator)
				if err == nil && len(questions) != 1 {
					err = fmt.Errorf("%d questions are asked", len(questions))
				}
				return err
			}},
	} {
		behind.lag(true)
		if err := test.first(ahead.archive); err != nil {
			t.Fatalf("before %s: %v", test.name, err)
		}
		if err := test.then(behind.archive); err != nil {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

// TestPatientIsKeptAtANodeThatIsBehind: who says that a study's patient is right means the one that it has by then.
func TestPatientIsKeptAtANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, promptly)
	ctx, ahead, behind := t.Context(), c.nodes[0], c.nodes[1]
	ahead.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 100, "P1"))
	c.settled()
	ahead.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 100, "P2"))
	c.settled()
	questions, err := behind.archive.Questions(ctx, administrator)
	if err != nil || len(questions) != 1 {
		t.Fatalf("%d questions, %v; want the one about the patient", len(questions), err)
	}
	behind.lag(true)
	to := catalog.PatientKey{ID: "P3"}
	if _, err := ahead.archive.Correct(ctx, administrator, curate.Decision{
		Correction: catalog.Correction{Kind: catalog.MoveStudy, Study: "1.2.3", To: to, Why: "test"}, Values: map[string]string{"PatientName": "RIGHT"}, New: true,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := behind.archive.Settle(ctx, administrator, questions[0], curate.AnswerKeep, "test"); err != nil {
		t.Fatal(err)
	}
	if s, err := ahead.archive.Backlog().Study(ctx, backlog.AboutStudy("1.2.3")); err != nil || s.PatientKey != to {
		t.Errorf("the study was given to another patient before, and is of %v now: %v", s.PatientKey, err)
	}
}

// TestPerformedStepAtANodeThatIsBehind: a modality may tell its next message to a node that has not heard of the last ones, and ask there what became of them.
func TestPerformedStepAtANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, func(d *dicomsvc.Config, e *erasure.Config) {
		patient(d, e)
		promptly(d, e)
	})
	ctx, ahead := t.Context(), c.nodes[0].archive
	if err := ahead.CreatePerformed(ctx, anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S")); err != nil {
		t.Fatal(err)
	}
	behind := c.nodes[slices.IndexFunc(c.nodes, func(m *member) bool { return len(m.journalled()) == 0 })] // not the partner, which has all messages
	set := func(a *dicomsvc.Archive, comment string) {
		t.Helper()
		said := new(dicom.Dataset)
		said.SetStrings(dicom.CommentsOnThePerformedProcedureStep, comment)
		if err := a.SetPerformed(ctx, anyone, "1.2.1", said); err != nil {
			t.Fatal(err)
		}
	}
	check := func(a *dicomsvc.Archive, want string) {
		t.Helper()
		step, err := a.Performed(ctx, anyone, "1.2.1")
		if err != nil {
			t.Fatal(err)
		}
		if got := step.Attributes.String(dicom.CommentsOnThePerformedProcedureStep); got != want {
			t.Errorf("the step says %q, and the modality said %q last", got, want)
		}
	}
	set(ahead, "first")
	behind.lag(true)
	set(ahead, "second")
	check(behind.archive, "second")
	behind.lag(true)
	set(ahead, "third")
	set(behind.archive, "second")
	check(ahead, "second")
}

// TestWorklistItemAtANodeThatIsBehind: who changes an entry at one node and looks at it at the next finds it as it is, and removed where it was.
func TestWorklistItemAtANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, promptly)
	ctx, ahead, behind := t.Context(), c.nodes[0].archive, c.nodes[1]
	item := workflow.WorklistItem{StudyInstanceUID: "1.2", ScheduledProcedureStepID: "S"}
	for _, date := range []string{"20260301", "20260302"} {
		if _, _, err := ahead.PutWorklistItem(ctx, anyone, scheduled("1.2", "S", "CT", date)); err != nil {
			t.Fatal(err)
		}
		got, err := behind.archive.WorklistItem(ctx, anyone, item)
		if err != nil {
			t.Fatal(err)
		}
		if found := got.Get(dicom.ScheduledProcedureStepSequence).Items[0].String(dicom.ScheduledProcedureStepStartDate); found != date {
			t.Errorf("planned for %s, and found for %s", date, found)
		}
		behind.lag(true)
	}
	if err := ahead.RemoveWorklistItem(ctx, anyone, item); err != nil {
		t.Fatal(err)
	}
	if _, err := behind.archive.WorklistItem(ctx, anyone, item); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("removed, and looked for: %v", err)
	}
}

// newGathering opens a ring of three sites in which the node that slow names proposes nothing until another one asks what it acknowledged.
func newGathering(t *testing.T) (c *cluster, slow *atomic.Pointer[member]) {
	t.Helper()
	slow = new(atomic.Pointer[member])
	c = newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		m := e.Mesh.(*member)
		cfg.Catalog.SetProposer(waiting{proposer{m}, slow})
		cfg.Gather = func(ctx context.Context, study string, _ bool) bool {
			if from := slow.Swap(nil); from != nil {
				from.archive.Backlog().Applied(ctx, study)
			}
			return true
		}
	})
	t.Cleanup(func() { slow.Store(nil) })
	return c, slow
}

// TestRejectionAtAnotherNodeThanTheStore: who stores at one node and rejects the study at the next means all of it, also what the ring has not heard of.
func TestRejectionAtAnotherNodeThanTheStore(t *testing.T) {
	t.Parallel()
	c, slow := newGathering(t)
	store := c.nodes[0]
	store.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 100, "P1"))
	c.settled()
	first, err := store.located("1.2.3.1.1")
	if err != nil {
		t.Fatal(err)
	}
	other := c.nodes[slices.IndexFunc(c.nodes, func(m *member) bool { return !slices.Contains(first.Holders, m.place.ID) })]
	slow.Store(store)
	store.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 100, "P1"))
	if err := other.archive.Reject(t.Context(), administrator, curate.Removal{Study: "1.2.3"}, "113037"); err != nil {
		t.Fatal(err)
	}
	slow.Store(nil)
	c.settled()
	if n := store.shown(anyone, "1.2.3"); n != 0 {
		t.Errorf("%d instances of a study that was rejected for patient safety are shown", n)
	}
}

// TestSealAtAnotherNodeThanTheStore: who stores at one node and has the study sealed at the next means all of it, also what the ring has not heard of.
func TestSealAtAnotherNodeThanTheStore(t *testing.T) {
	t.Parallel()
	c, slow := newGathering(t)
	store, other := c.nodes[0], (*member)(nil)
	for i := range 2 { // a study that nobody else knows, and one that grows
		sop := fmt.Sprintf("1.2.3.1.%d", i)
		slow.Store(store)
		store.mustPut(object(t, "1.2.3", "1.2.3.1", sop, 100, "P1"))
		if other == nil {
			other = c.nodes[slices.IndexFunc(c.nodes, func(m *member) bool { return len(m.journalled()) == 0 })] // and stays so: a study has its partner
		}
		if err := other.archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
			t.Errorf("seal right after %s was stored: %v", sop, err)
		}
		if l, err := store.located(sop); err != nil || l.State != catalog.VersionSealed {
			t.Errorf("%s is %v, %v, and not sealed", sop, l.State, err)
		}
		slow.Store(nil)
		c.settled()
		if err := store.archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
			t.Fatal(err)
		}
	}
}

// waiting proposes nothing for a member while slow is that.
type waiting struct {
	proposer
	slow *atomic.Pointer[member]
}

func (w waiting) Propose(ctx context.Context, data []byte) (uint64, []byte, error) {
	for w.slow.Load() == w.m && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return w.proposer.Propose(ctx, data)
}
