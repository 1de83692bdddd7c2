package dicomsvc_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// workitemSet is what a workitem is created with.
func workitemSet() *dicom.Dataset {
	set := new(dicom.Dataset)
	set.SetStrings(dicom.ScheduledProcedureStepStartDateTime, "20260301101500")
	set.SetStrings(dicom.InputReadinessState, "READY")
	set.SetStrings(dicom.ScheduledProcedureStepPriority, "HIGH")
	set.SetStrings(dicom.ProcedureStepLabel, "Segment")
	return set
}

// performedWork is what a workitem needs to be completed.
func performedWork() *dicom.Dataset {
	code, done, set := new(dicom.Dataset), new(dicom.Dataset), new(dicom.Dataset)
	code.SetStrings(dicom.CodeValue, "1")
	for _, tag := range []dicom.Tag{dicom.PerformedStationNameCodeSequence, dicom.PerformedWorkitemCodeSequence} {
		done.Set(dicom.Element{Tag: tag, VR: dicom.SQ, Items: []*dicom.Dataset{code.Clone()}})
	}
	done.SetStrings(dicom.PerformedProcedureStepStartDateTime, "20260301101500")
	done.SetStrings(dicom.PerformedProcedureStepEndDateTime, "20260301102500")
	set.Set(dicom.Element{Tag: dicom.UnifiedProcedureStepPerformedProcedureSequence, VR: dicom.SQ, Items: []*dicom.Dataset{done}})
	return set
}

// TestWorkitemValues: a workitem with a moment or a UID that is none is neither created nor made.
func TestWorkitemValues(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	uid, err := s.archive.CreateWorkitem(t.Context(), anyone, "", workitemSet())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		tag   dicom.Tag
		value string
		ok    bool
	}{
		{dicom.ScheduledProcedureStepStartDateTime, "202603011015+0100", true}, {dicom.ScheduledProcedureStepStartDateTime, "20260301101500.25", true},
		{dicom.ScheduledProcedureStepStartDateTime, "tomorrow", false}, {dicom.ScheduledProcedureStepStartDateTime, "20261301", false},
		{dicom.ScheduledProcedureStepStartDateTime, "20260301+99", false}, {dicom.PatientBirthDate, "02.01.1980", false},
		{dicom.StudyInstanceUID, "1..2", false}, {dicom.StudyInstanceUID, "1.2.3", true},
	} {
		set := workitemSet()
		set.SetStrings(tt.tag, tt.value)
		_, created := s.archive.CreateWorkitem(t.Context(), anyone, "", set)
		for what, err := range map[string]error{"created": created, "updated": s.archive.UpdateWorkitem(t.Context(), anyone, uid, "", set)} {
			var fault *workflow.AttributeFault
			if tt.ok != (err == nil) || !tt.ok && (!errors.As(err, &fault) || fault.Tag != tt.tag) {
				t.Errorf("%s with %s %q: %v", what, tt.tag.Keyword(), tt.value, err)
			}
		}
	}
}

// TestWorkitemStates walks PS3.4 Table CC.1.1-2: every request in every state, with the right Transaction UID and without.
// Behaviours 41.
func TestWorkitemStates(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx, a := t.Context(), s.archive
	const right, wrong = "1.2.99.1", "1.2.99.2"
	var steps = map[string]func(uid string) error{
		"SCHEDULED": func(string) error { return nil },
		"IN PROGRESS": func(uid string) error {
			_, err := a.ChangeWorkitemState(ctx, anyone, uid, right, workflow.StateInProgress)
			return errors.Join(err, a.UpdateWorkitem(ctx, anyone, uid, right, performedWork()))
		},
	}
	for _, final := range []string{"COMPLETED", "CANCELED"} {
		steps[final] = func(uid string) error {
			err := steps["IN PROGRESS"](uid)
			_, last := a.ChangeWorkitemState(ctx, anyone, uid, right, final)
			return errors.Join(err, last)
		}
	}
	requests := []struct {
		name string
		do   func(uid string) (workflow.WorkitemStatus, error)
	}{
		{"claim", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, right, workflow.StateInProgress)
		}},
		{"claim without", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, "", workflow.StateInProgress)
		}},
		{"reschedule", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, right, workflow.StateScheduled)
		}},
		{"complete", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, right, workflow.StateCompleted)
		}},
		{"complete, wrong", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, wrong, workflow.StateCompleted)
		}},
		{"cancel", func(uid string) (workflow.WorkitemStatus, error) {
			return a.ChangeWorkitemState(ctx, anyone, uid, right, workflow.StateCanceled)
		}},
		{"ask to cancel", func(uid string) (workflow.WorkitemStatus, error) {
			return a.CancelWorkitem(ctx, anyone, uid, "ME", nil)
		}},
		{"update", func(uid string) (workflow.WorkitemStatus, error) {
			return 0, a.UpdateWorkitem(ctx, anyone, uid, right, performedWork())
		}},
		{"update without", func(uid string) (workflow.WorkitemStatus, error) {
			return 0, a.UpdateWorkitem(ctx, anyone, uid, "", performedWork())
		}},
	}
	// Statuses for a workitem that is SCHEDULED, IN PROGRESS, COMPLETED, CANCELED; 0 is done.
	want := map[string][4]int{
		"claim": {0, 0xC302, 0xC300, 0xC300}, "claim without": {0xC301, 0xC301, 0xC301, 0xC301}, "reschedule": {0xC303, 0xC303, 0xC303, 0xC303},
		"complete": {0xC310, 0, 0xB306, 0xC300}, "complete, wrong": {0xC310, 0xC301, 0xC301, 0xC301}, "cancel": {0xC310, 0, 0xC300, 0xB304},
		"ask to cancel": {0, 0, 0xC311, 0xB304}, "update": {0xC310, 0, 0xC300, 0xC300}, "update without": {0, 0xC301, 0xC300, 0xC300},
	}
	number := 0
	for i, state := range []string{"SCHEDULED", "IN PROGRESS", "COMPLETED", "CANCELED"} {
		for _, request := range requests {
			number++
			uid, err := a.CreateWorkitem(ctx, anyone, fmt.Sprintf("1.2.3.%d", number), workitemSet())
			if err = errors.Join(err, steps[state](uid)); err != nil {
				t.Fatalf("make a workitem %s: %v", state, err)
			}
			remark, err := request.do(uid)
			got := int(remark)
			var status workflow.WorkitemStatus
			if errors.As(err, &status) {
				got = int(status)
			} else if err != nil {
				t.Fatalf("%s of a workitem %s: %v", request.name, state, err)
			}
			if got != want[request.name][i] {
				t.Errorf("%s of a workitem %s: %04X, want %04X", request.name, state, got, want[request.name][i])
			}
		}
	}
	for set := range a.Workitems(ctx, anyone, nil, catalog.Extended{}) {
		if set.Has(dicom.TransactionUID) {
			t.Fatal("a Transaction UID was returned")
		}
	}
}

func TestWorkitemIsNotCompletedUnperformed(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	uid, err := s.archive.CreateWorkitem(t.Context(), anyone, "", workitemSet())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.archive.ChangeWorkitemState(t.Context(), anyone, uid, "1.2.9", workflow.StateInProgress); err != nil {
		t.Fatal(err)
	}
	if _, err := s.archive.ChangeWorkitemState(t.Context(), anyone, uid, "1.2.9", workflow.StateCompleted); !errors.Is(err, workflow.WorkitemNotReady) {
		t.Errorf("got %v", err)
	}
	lacking := workitemSet()
	lacking.Remove(dicom.ProcedureStepLabel)
	var fault *workflow.AttributeFault
	if _, err := s.archive.CreateWorkitem(t.Context(), anyone, "", lacking); !errors.As(err, &fault) || fault.Tag != dicom.ProcedureStepLabel {
		t.Errorf("created without a label: %v", err)
	}
	if _, err := s.archive.CreateWorkitem(t.Context(), anyone, uid, workitemSet()); !errors.Is(err, status.ErrDuplicate) {
		t.Errorf("created twice: %v", err)
	}
}

// TestOneClaimIsGranted: all nodes are asked at once, each by somebody else.
func TestOneClaimIsGranted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	for round := range 5 {
		uid := fmt.Sprintf("1.2.%d", round)
		if _, err := c.nodes[round%3].archive.CreateWorkitem(t.Context(), anyone, uid, workitemSet()); err != nil {
			t.Fatal(err)
		}
		var wait sync.WaitGroup
		errs := make([]error, 12)
		for i := range errs {
			wait.Go(func() {
				_, errs[i] = c.nodes[i%3].archive.ChangeWorkitemState(context.Background(), anyone, uid, fmt.Sprintf("1.3.%d", i+1), workflow.StateInProgress)
			})
		}
		wait.Wait()
		granted := 0
		for _, err := range errs {
			if err == nil {
				granted++
			} else if !errors.Is(err, workflow.WorkitemWrongTransaction) {
				t.Errorf("refused with %v", err)
			}
		}
		if granted != 1 {
			t.Fatalf("%d claims were granted", granted)
		}
	}
}

// heard returns what an AE was told so far: up to a workitem that is made for it now.
func heard(t *testing.T, a *dicomsvc.Archive, ae string) []string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	last, err := a.CreateWorkitem(ctx, anyone, "", workitemSet())
	if err != nil {
		t.Fatal(err)
	}
	if err := a.SubscribeWorkitems(ctx, anyone, ae, last, false, nil); err != nil {
		t.Fatal(err)
	}
	var list []string
	for event, err := range a.WorkitemEvents(ctx, anyone, ae) {
		if err != nil {
			t.Fatal(err)
		}
		if event.SOPInstance == last {
			break
		}
		if strings.HasPrefix(event.SOPInstance, "2.25.") { // made for another one
			continue
		}
		list = append(list, strings.TrimSpace(fmt.Sprintf("%s:%d %s", event.SOPInstance, event.Type, event.Attributes.String(dicom.ProcedureStepState))))
	}
	return list
}

// TestWorkitemSubscriptions walks PS3.4 Table CC.2.3-2.
func TestWorkitemSubscriptions(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx, a := t.Context(), s.archive
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	create := func(uid, label string) {
		t.Helper()
		set := workitemSet()
		set.SetStrings(dicom.ProcedureStepLabel, label)
		_, err := a.CreateWorkitem(ctx, anyone, uid, set)
		must(err)
	}
	create("1.1", "x")
	must(a.SubscribeWorkitems(ctx, anyone, "ONE", "1.1", false, nil))
	must(a.SubscribeWorkitems(ctx, anyone, "ALL", workflow.AllWorkitems, false, nil))
	must(a.SubscribeWorkitems(ctx, anyone, "SOME", workflow.FilteredWorkitems, false, []catalog.Key{{Tag: dicom.ProcedureStepLabel, VR: dicom.LO, Values: []string{"y"}}}))
	must(a.SubscribeWorkitems(ctx, anyone, "UNTIL", workflow.AllWorkitems, false, nil))
	create("1.2", "y")
	must(a.SuspendWorkitems(ctx, anyone, "UNTIL"))
	must(a.UnsubscribeWorkitems(ctx, anyone, "ALL", "1.1"))
	create("1.3", "x")
	for _, uid := range []string{"1.1", "1.2", "1.3"} {
		_, err := a.ChangeWorkitemState(ctx, anyone, uid, "1.9", workflow.StateInProgress)
		must(err)
	}
	for ae, want := range map[string][]string{
		"ONE":   {"1.1:1 SCHEDULED", "1.1:1 IN PROGRESS"},
		"SOME":  {"1.2:1 SCHEDULED", "1.2:1 IN PROGRESS"},
		"ALL":   {"1.2:1 SCHEDULED", "1.3:1 SCHEDULED", "1.2:1 IN PROGRESS", "1.3:1 IN PROGRESS"},
		"UNTIL": {"1.1:1 SCHEDULED", "1.2:1 SCHEDULED", "1.1:1 IN PROGRESS", "1.2:1 IN PROGRESS"},
	} {
		got := heard(t, a, ae)
		if ae == "UNTIL" { // the creation of 1.1 came before the subscription, and is heard because it was a moment ago
			got = slices.Compact(got)
		}
		if ae == "ONE" {
			got = slices.Compact(got) // the same: once as an event, once as the answer to the subscription
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s heard %q, want %q", ae, got, want)
		}
	}
	must(a.UnsubscribeWorkitems(ctx, anyone, "ALL", workflow.AllWorkitems))
	if got := heard(t, a, "ALL"); len(got) != 0 {
		t.Errorf("after it unsubscribed: %q", got)
	}
	if err := a.SubscribeWorkitems(ctx, anyone, "ONE", "1.77", false, nil); !errors.Is(err, workflow.WorkitemUnknown) {
		t.Errorf("subscribed to nothing: %v", err)
	}
}
