//go:build full && long && linux

package main

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/migrate"
)

// A haltingPACS answers some retrievals, and lets the others wait until the upgrade is finalized.
type haltingPACS struct {
	oldPACS
	answers   atomic.Int32 // how many retrievals it still answers at once
	finalized <-chan struct{}
}

func (p *haltingPACS) Get(ctx context.Context, r *dimse.GetRequest, g *dimse.Getter) dimse.Result {
	if p.answers.Add(-1) < 0 {
		select {
		case <-p.finalized:
		case <-ctx.Done():
			return dimse.Result{Status: dimse.StatusCancel}
		}
	}
	return p.oldPACS.Get(ctx, r, g)
}

// oldMigration leaves a migration in mid-copy. It must finish by itself after the upgrade.
func oldMigration(old *upgradeSide) upgradeChecks {
	const studies, early = 12, 4
	pacs := &haltingPACS{finalized: old.finalized}
	pacs.answers.Store(early)
	for study := range studies {
		in := old.image(study, dicom.PatientID, "P1", dicom.PatientName, "Doe^Jane")
		pacs.studies = append(pacs.studies, []instance{in})
	}
	status := func(s *upgradeSide) migrate.Status {
		list, err := s.at.admin().Migrations(s.t.Context())
		if err != nil || len(list) != 1 {
			s.t.Fatalf("the ring has the migrations %+v, want one: %v", list, err)
		}
		return list[0]
	}
	old.command("ae", "add", "OLDPACS", "--address", serveStorage(old.whole, pacs))
	old.command("migrate", "start", "OLDPACS", "--parallel", "2", "--rate", "20MB")
	var before migrate.Status
	old.await("all studies are listed and some are copied", func() bool {
		before = status(old)
		return before.Studies == studies && before.Copied == early
	})
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.await("the migration is up to date", func() bool {
			return status(now).State == migrate.UpToDate
		})
		got := status(now)
		same := got.Started.Equal(before.Started) && got.Parallel == 2 && got.Rate == before.Rate
		if !same || got.Studies != studies || got.Copied != studies {
			now.t.Errorf("the migration is %+v, and was %+v", got, before)
		}
		// A reader could fetch a missing study from the source for as long as the migration runs.
		now.command("migrate", "stop", "OLDPACS")
		for _, study := range pacs.studies {
			now.ring.checkReadable(now.at, study[0])
		}
	}}
}

func oldDecisions(old *upgradeSide) upgradeChecks {
	in := old.storeImage(6900)
	old.command("study", "correct", in.study, "--set", "AccessionNumber=CORRECTED", "--why", "typo")
	old.command("study", "hold", in.study, "--reason", "lawsuit")
	check := func(now *upgradeSide) {
		got := osteon(now.t, "study", "delete", in.study, "--force", "--reason", "test",
			"--dir", now.at.Dir)
		if got.code == exitOK || !strings.Contains(got.err, "hold") {
			now.t.Errorf("the hold does not refuse a deletion: %+v", got)
		}
		if got := now.served(in, dicom.AccessionNumber); got != "CORRECTED" {
			now.t.Errorf("the corrected study has the accession number %q", got)
		}
	}
	return upgradeChecks{upgraded: check, restored: func(now *upgradeSide) {
		now.storeImage(6900)
		check(now)
	}}
}

// oldRejectedValues rejects the image that gave its study the accession number.
func oldRejectedValues(old *upgradeSide) upgradeChecks {
	wrong := old.storeImage(7400, dicom.AccessionNumber, "WRONG7400")
	old.storeImage(7400, dicom.AccessionNumber, "RIGHT7400", dicom.SOPInstanceUID, wrong.uid+".2")
	old.command("study", "reject", wrong.study, "--instance", wrong.uid, "--for", "safety")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.await("the shown image's number finds the study", func() bool {
			return strings.Contains(now.command("study", "list", "--accession", "RIGHT7400"), wrong.study)
		})
	}}
}

// oldBench lets the new bench verify what the old bench stored.
func oldBench(old *upgradeSide) upgradeChecks {
	bench := func(s *upgradeSide, args ...string) {
		s.t.Helper()
		target := []string{"--dimse", s.at.DIMSE, "--aet", s.at.AET, "--profile", "ct"}
		s.execute(slices.Concat([]string{"bench"}, args, target)...)
	}
	bench(old, "store", "--count", "6")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		bench(now, "retrieve", "--stored", "6", "--count", "1", "--verify")
	}}
}
