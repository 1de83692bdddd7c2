package dicomsvc_test

import (
	"context"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/workflow"
	"osteon/erasure"
)

// planner is an AE with a Modality Worklist of one entry, or none.
type planner struct {
	dimse.Unsupported
	entry *dicom.Dataset
}

func (p *planner) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{}
	for _, pc := range r.Contexts {
		a.Contexts = append(a.Contexts, dul.ContextResult{ID: pc.ID, TransferSyntax: pc.TransferSyntaxes[0]})
	}
	return dimse.Decision{Acceptance: a}
}

func (p *planner) Find(_ context.Context, _ *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	if p.entry != nil {
		yield(p.entry, dimse.StatusPending)
	}
	return dimse.Result{}
}

// An entry that the other system still lists, with something wrong in it now, stays as it came before: the patient is expected.
func TestFetchedEntryThatWentWrongStays(t *testing.T) {
	t.Parallel()
	ris := &planner{entry: scheduled("1.2", "S1", "CT", "20260301")}
	call := serveAE(t, ris)
	a := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) { cfg.Call = call }).nodes[0].archive
	for _, want := range []workflow.FetchedWorklist{{Listed: 1, New: 1}, {Listed: 1, Refused: 1}} {
		got, err := a.FetchWorklist(t.Context(), administrator, "RIS", "20260301")
		if got.Why = ""; err != nil || got != want {
			t.Errorf("%+v, %v, want %+v", got, err, want)
		}
		if list := worklist(t, a); len(list) != 1 {
			t.Errorf("the worklist has %v", list)
		}
		ris.entry.SetStrings(dicom.PatientBirthDate, "1980-01-02")
	}
}

// A system that lists nothing at all has lost its list more often than it has cancelled everything: what came from it stays until it lists others.
func TestEmptyWorklistRemovesNothing(t *testing.T) {
	t.Parallel()
	ris := &planner{entry: scheduled("1.2", "S1", "CT", "20260301")}
	call := serveAE(t, ris)
	a := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) { cfg.Call = call }).nodes[0].archive
	for i, step := range []struct {
		entry *dicom.Dataset
		want  workflow.FetchedWorklist
	}{
		{ris.entry, workflow.FetchedWorklist{Listed: 1, New: 1}}, {nil, workflow.FetchedWorklist{Kept: 1}},
		{scheduled("1.3", "S2", "CT", "20260301"), workflow.FetchedWorklist{Listed: 1, New: 1, Removed: 1}},
	} {
		ris.entry = step.entry
		if got, err := a.FetchWorklist(t.Context(), administrator, "RIS", "20260301"); err != nil || got != step.want {
			t.Errorf("%d: %+v, %v, want %+v", i, got, err, step.want)
		}
		if list := worklist(t, a); len(list) != 1 {
			t.Errorf("%d: the worklist has %v", i, list)
		}
	}
}
