package main

import (
	"errors"
	"strings"
	"testing"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/rescue"
)

func TestARescueWithMissingImagesOrConflictingPatientsIsPartial(t *testing.T) {
	studies := []string{"1.2"}
	for want, r := range map[string]rescue.Report{
		"3 instances were not rescued": {LostPacks: 1, LostInstances: 3},
		"2 instances in journals":      {Unread: 2},
		"2 unsealed instances":         {Unsealed: 3, UnsealedRescued: 1},
		"2 instances were not written": {NotWritten: 3, NotWrittenInDoubt: 2},
		"under shared_ids":             {SharedIDs: studies},
		"under uncorrected":            {Uncorrected: studies},
		"under patient_conflicts":      {CheckPatient: studies, PatientConflicts: studies},
	} {
		if err := rescueOutcome(&r); !errors.Is(err, term.ErrPartly) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := rescueOutcome(&rescue.Report{Unsealed: 1, UnsealedRescued: 1, UnknownShards: 3, CheckPatient: studies}); err != nil {
		t.Error(err)
	}
}

func TestACertainLossIsNotCalledUnconfirmed(t *testing.T) {
	r := &rescue.Report{LostPacks: 2, LostInstances: 7, UnconfirmedPacks: 1, UnconfirmedInstances: 4}
	if got := lossOf(r); !strings.Contains(got, "3 instances were not rescued") || !strings.Contains(got, "4 instances are not confirmed") {
		t.Errorf("got %q", got)
	}
}

func TestARescueThatMayHaveMissedImagesSaysToKeepTheDisks(t *testing.T) {
	for i, r := range []rescue.Report{{Unsealed: 1, UnsealedRescued: 1}, {Unsealed: 1}, {UnknownShards: 1}, {UnderDeletedUIDs: 1}} {
		var out strings.Builder
		if printRescue(&out, &r, "out"); strings.Contains(out.String(), "the old disks") != (i > 0) {
			t.Errorf("%+v: got %q", r, out.String())
		}
	}
}
