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
