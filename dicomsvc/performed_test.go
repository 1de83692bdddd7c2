package dicomsvc_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// performedSet is a data set of a performed procedure step for one scheduled one.
func performedSet(status, study, step string) *dicom.Dataset {
	set := new(dicom.Dataset)
	set.SetStrings(dicom.PerformedProcedureStepStatus, status)
	set.SetStrings(dicom.PerformedStationAETitle, "CT1")
	if study != "" {
		item := new(dicom.Dataset)
		item.SetStrings(dicom.StudyInstanceUID, study)
		item.SetStrings(dicom.ScheduledProcedureStepID, step)
		set.Set(dicom.Element{Tag: dicom.ScheduledStepAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{item}})
	}
	return set
}

func (m *member) status(t *testing.T, uid string) string {
	t.Helper()
	step, err := m.archive.Performed(t.Context(), anyone, uid)
	if err != nil {
		t.Fatalf("at %s: %v", m.place.Name, err)
	}
	return step.Status
}

// TestPerformedStep: behaviour 39, a step is created IN PROGRESS and final states stay; what is sent again changes nothing.
func TestPerformedStep(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx, a := t.Context(), s.archive
	var fault *workflow.AttributeFault
	if err := a.CreatePerformed(ctx, anyone, "1.2.1", performedSet("COMPLETED", "1.2", "S")); !errors.As(err, &fault) || fault.Tag != dicom.PerformedProcedureStepStatus || fault.Missing {
		t.Errorf("created COMPLETED: %v", err)
	}
	if err := a.CreatePerformed(ctx, anyone, "1.2.1", performedSet("IN PROGRESS", "", "")); !errors.As(err, &fault) || fault.Tag != dicom.ScheduledStepAttributesSequence || !fault.Missing {
		t.Errorf("created for no study: %v", err)
	}
	if err := a.SetPerformed(ctx, anyone, "1.2.1", performedSet("COMPLETED", "", "")); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("N-SET of an unknown step: %v", err)
	}
	created := performedSet("IN PROGRESS", "1.2", "S")
	for range 2 {
		if err := a.CreatePerformed(ctx, anyone, "1.2.1", created); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.CreatePerformed(ctx, anyone, "1.2.1", performedSet("IN PROGRESS", "1.3", "S")); !errors.Is(err, status.ErrDuplicate) {
		t.Errorf("another step under the UID: %v", err)
	}
	for _, comment := range []string{"a", "b", "a", "a"} { // back to an earlier value, and that again
		set := new(dicom.Dataset)
		set.SetStrings(dicom.CommentsOnThePerformedProcedureStep, comment)
		if err := a.SetPerformed(ctx, anyone, "1.2.1", set); err != nil {
			t.Fatal(err)
		}
	}
	if step, err := a.Performed(ctx, anyone, "1.2.1"); err != nil || step.Attributes.String(dicom.CommentsOnThePerformedProcedureStep) != "a" {
		t.Errorf("the last value does not count: %+v, %v", step, err)
	}
	final := performedSet("DISCONTINUED", "", "")
	for range 2 {
		if err := a.SetPerformed(ctx, anyone, "1.2.1", final); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.SetPerformed(ctx, anyone, "1.2.1", performedSet("COMPLETED", "", "")); !errors.Is(err, status.ErrFinal) {
		t.Errorf("changed after it was final: %v", err)
	}
	s.close()
	s.open()
	step, err := s.archive.Performed(ctx, anyone, "1.2.1")
	if err != nil || step.Status != "DISCONTINUED" || step.Attributes.String(dicom.PerformedStationAETitle) != "CT1" {
		t.Errorf("after a restart: %+v, %v", step, err)
	}
}

// TestPerformedStepInAnIsland: without a quorum steps are taken, safe at two nodes, and brought to the ring by whoever is left.
func TestPerformedStepInAnIsland(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	a, ctx := c.nodes[0], t.Context()
	if _, _, err := a.archive.PutWorklistItem(ctx, anyone, scheduled("1.2", "S", "CT", "20260301")); err != nil {
		t.Fatal(err)
	}
	c.setQuorum(false)
	if err := a.archive.CreatePerformed(ctx, anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S")); err != nil {
		t.Fatal(err)
	}
	if err := a.archive.SetPerformed(ctx, anyone, "1.2.1", performedSet("COMPLETED", "", "")); err != nil {
		t.Fatal(err)
	}
	if got := a.status(t, "1.2.1"); got != "COMPLETED" {
		t.Errorf("where it was sent: %q", got)
	}
	if got := worklist(t, a.archive); len(got) != 0 {
		t.Errorf("the worklist still has the step that was completed here: %v", got)
	}
	if got := worklist(t, a.archive, catalog.Key{Tag: dicom.ScheduledProcedureStepStatus, VR: dicom.CS, Values: []string{"COMPLETED"}}); len(got) != 1 {
		t.Errorf("asked for by its status: %v", got)
	}
	a.shut() // for good: its partners have both messages
	c.setQuorum(true)
	for _, m := range c.nodes[1:] {
		eventually(t, "the step at "+m.place.Name, func() bool {
			step, err := m.archive.Performed(ctx, anyone, "1.2.1")
			return err == nil && step.Status == "COMPLETED"
		})
		if got := worklist(t, m.archive); len(got) != 0 {
			t.Errorf("the worklist at %s still has the step: %v", m.place.Name, got)
		}
	}
}

// TestPerformedStepSentAgain: a message that was refused for want of a second copy is not acknowledged for being known when it is sent
// again; once it is, its partner has it.
func TestPerformedStepSentAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "a", "a"}, func(_ *dicomsvc.Config, cfg *erasure.Config) { cfg.Ack.Wait = time.Second })
	a, ctx := c.nodes[0], t.Context()
	c.setQuorum(false)
	final := performedSet("COMPLETED", "", "")
	for _, send := range []func() error{
		func() error {
			return a.archive.CreatePerformed(ctx, anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S"))
		},
		func() error { return a.archive.SetPerformed(ctx, anyone, "1.2.1", final) },
	} {
		c.separate(a, true)
		for range 2 {
			if err := send(); !errors.Is(err, status.ErrResources) {
				t.Errorf("with one copy: %v", err)
			}
		}
		c.separate(a, false)
		if err := send(); err != nil {
			t.Fatal(err)
		}
	}
	a.shut() // for good
	c.setQuorum(true)
	eventually(t, "the step at its partner", func() bool {
		step, err := c.nodes[1].archive.Performed(ctx, anyone, "1.2.1")
		return err == nil && step.Status == "COMPLETED"
	})
}

// scheduled is a worklist item.
func scheduled(study, step, modality, date string) *dicom.Dataset {
	sps := new(dicom.Dataset)
	sps.SetStrings(dicom.Modality, modality)
	sps.SetStrings(dicom.ScheduledStationAETitle, modality+"1")
	sps.SetStrings(dicom.ScheduledProcedureStepStartDate, date)
	sps.SetStrings(dicom.ScheduledProcedureStepStartTime, "101500")
	sps.SetStrings(dicom.ScheduledProcedureStepID, step)
	set := new(dicom.Dataset)
	set.SetStrings(dicom.PatientName, "Doe^Jane")
	set.SetStrings(dicom.PatientID, "P1")
	set.SetStrings(dicom.StudyInstanceUID, study)
	set.Set(dicom.Element{Tag: dicom.ScheduledProcedureStepSequence, VR: dicom.SQ, Items: []*dicom.Dataset{sps}})
	return set
}

// worklist asks for entries whose scheduled step matches keys and returns their Scheduled Procedure Step IDs.
func worklist(t *testing.T, a *dicomsvc.Archive, keys ...catalog.Key) (ids []string) {
	t.Helper()
	for item, err := range a.Worklist(context.Background(), anyone, []catalog.Key{{Tag: dicom.ScheduledProcedureStepSequence, VR: dicom.SQ, Item: keys}}, catalog.Extended{}) {
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, item.Get(dicom.ScheduledProcedureStepSequence).Items[0].String(dicom.ScheduledProcedureStepID))
	}
	return ids
}

func TestWorklistItems(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx, a := t.Context(), s.archive
	bare := scheduled("", "", "MR", "20260302")
	item, created, err := a.PutWorklistItem(ctx, anyone, bare)
	if err != nil || !created || !dicom.ValidUID(item.StudyInstanceUID) || item.ScheduledProcedureStepID == "" {
		t.Fatalf("got %+v, created %v, %v", item, created, err)
	}
	if _, created, err := a.PutWorklistItem(ctx, anyone, scheduled("1.2", "S2", "CT", "20260301")); err != nil || !created {
		t.Fatalf("created %v, %v", created, err)
	}
	if _, created, err := a.PutWorklistItem(ctx, anyone, scheduled("1.2", "S2", "CT", "20260305")); err != nil || created {
		t.Fatalf("created %v, %v", created, err)
	}
	date := func(value string) catalog.Key {
		return catalog.Key{Tag: dicom.ScheduledProcedureStepStartDate, VR: dicom.DA, Values: []string{value}}
	}
	if got := worklist(t, a, date("20260301")); len(got) != 0 {
		t.Errorf("a step that was put off is found at its old date: %v", got)
	}
	if got := worklist(t, a, date("20260301-20260305")); len(got) != 2 || got[1] != "S2" {
		t.Errorf("got %v", got)
	}
	var fault *workflow.AttributeFault
	lacking := scheduled("1.2", "S3", "CT", "")
	if _, _, err := a.PutWorklistItem(ctx, anyone, lacking); !errors.As(err, &fault) || fault.Tag != dicom.ScheduledProcedureStepStartDate {
		t.Errorf("an item without a date: %v", err)
	}
	for _, wrong := range []struct {
		tag    dicom.Tag
		value  string
		inStep bool
	}{
		{dicom.StudyInstanceUID, "no-uid", false}, {dicom.StudyInstanceUID, "1.02.3", false}, {dicom.PatientBirthDate, "1980-01-02", false},
		{dicom.ScheduledProcedureStepStartDate, "20260230", true}, {dicom.ScheduledProcedureStepStartTime, "25", true},
	} {
		set := scheduled("1.2", "S4", "CT", "20260301")
		in := set
		if wrong.inStep {
			in = set.Get(dicom.ScheduledProcedureStepSequence).Items[0]
		}
		in.SetStrings(wrong.tag, wrong.value)
		if _, _, err := a.PutWorklistItem(ctx, anyone, set); !errors.As(err, &fault) || fault.Tag != wrong.tag || !strings.Contains(err.Error(), wrong.tag.Keyword()) {
			t.Errorf("%s %q: %v", wrong.tag.Keyword(), wrong.value, err)
		}
	}
	if err := a.RemoveWorklistItem(ctx, anyone, item); err != nil {
		t.Fatal(err)
	}
	if err := a.RemoveWorklistItem(ctx, anyone, item); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("removed twice: %v", err)
	}
	if got := worklist(t, a); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

// A ring of an older edition refuses messages while its time is far ahead. The modality is told so, and sends them again.
func TestPerformedStepThatTheRingRefuses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now = func() time.Time { return time.Now().Add(-2 * catalog.PerformedKept) }
	})
	a := c.nodes[0]
	if _, _, err := a.cat.Do(t.Context(), catalog.Principal{}, catalog.PutSetting{Key: "x", Value: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	if err := a.archive.CreatePerformed(t.Context(), anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S")); !errors.Is(err, status.ErrResources) {
		t.Errorf("got %v, want ErrResources", err)
	}
}
