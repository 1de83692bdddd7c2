package access

import (
	"context"
	"testing"
	"time"

	"osteon/raft/catalog"
)

type keptTrail struct{ records []Record }

func (k *keptTrail) Record(_ context.Context, r Record) { k.records = append(k.records, r) }
func (k *keptTrail) Refusal() error                     { return nil }

func TestAuditFlagsEmergencyAccess(t *testing.T) {
	trail := &keptTrail{}
	guard := New(Config{Trail: trail, Now: time.Now, Policy: Policy{Emergency: func(catalog.Principal) string { return "trauma" }}})
	guard.Audit(t.Context(), Record{Action: Query}, nil)
	if len(trail.records) != 1 || trail.records[0].Emergency != "trauma" {
		t.Errorf("%+v", trail.records)
	}
}

// A front end must still record who asked if the ring did the work in its own name.
func TestWorkOfTheRingDoesNotStandForTheRequest(t *testing.T) {
	guard, request := New(Config{Trail: &keptTrail{}, Now: time.Now}), &Request{}
	ctx := WithRequest(t.Context(), request)
	guard.Audit(ctx, Record{Who: catalog.Principal{Kind: catalog.PrincipalSystem}, Action: Hold}, nil)
	if request.Recorded() || request.Changed() {
		t.Error("the ring's record counts as the caller's")
	}
	guard.Audit(ctx, Record{Who: catalog.Principal{Kind: catalog.PrincipalPerson}, Action: Hold}, nil)
	if !request.Recorded() || !request.Changed() || request.Failed() {
		t.Error("the caller's record does not count")
	}
}

func TestAnUndisclosedListingDoesNotHideTheReadThatFollows(t *testing.T) {
	trail := &keptTrail{}
	guard, request := New(Config{Trail: trail, Now: time.Now}), WithRequest(t.Context(), &Request{})
	for _, ctx := range []context.Context{Undisclosed(request), request} {
		call := guard.call(catalog.Principal{}, Retrieve)
		call.Read(ctx, "1.2", 100)
	}
	if len(trail.records) != 1 || trail.records[0].Instances != 1 || trail.records[0].Bytes != 100 {
		t.Errorf("%+v", trail.records)
	}
}

func TestAMoveBetweenTwoListingsPutsBothPatientsOnRecord(t *testing.T) {
	trail := &keptTrail{}
	guard, ctx := New(Config{Trail: trail, Now: time.Now}), WithRequest(t.Context(), &Request{})
	for _, id := range []string{"A", "B", "B"} {
		call := guard.call(catalog.Principal{}, Retrieve)
		call.ReadAs(ctx, "1.2", catalog.Whose{Patient: catalog.PatientKey{ID: id}}, 100)
	}
	if got := trail.records; len(got) != 2 || got[0].Patient.ID != "A" || got[1].Patient.ID != "B" || got[0].Instances+got[1].Instances != 1 {
		t.Errorf("%+v", got)
	}
}

func TestAListingThatIsCountedSinglyIsOnRecordBeforeItEnds(t *testing.T) {
	trail := &keptTrail{}
	guard, ctx := New(Config{Trail: trail, Now: time.Now}), CountedSingly(WithRequest(t.Context(), &Request{}))
	call := guard.call(catalog.Principal{}, Retrieve)
	for i, size := range []int64{100, 7, 3000} {
		call.Read(ctx, "1.2", size)
		if got := trail.records; len(got) != i+1 || got[i].Instances != 1 || got[i].Bytes != size {
			t.Fatalf("after instance %d: %+v", i+1, got)
		}
	}
	if call.auditEnd(ctx, call.Record); len(trail.records) != 3 {
		t.Errorf("the end counted again: %+v", trail.records)
	}
}
