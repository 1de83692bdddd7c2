package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"osteon/raft/catalog"
)

// Two studies of A have an image of B, and were moved to C. The first loses its first image, and the
// second all images of A. A new ring must not take B for the patient whom the move has replaced.
func TestARefillDoesNotMoveAnotherPatientsImage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, older, newer := filepath.Join(dir, "key"), filepath.Join(dir, "older"), filepath.Join(dir, "newer")
	old := startLoneRing(t, dir, "old", "a", "init", "--save-recovery-key", key)
	old.put("2.25.3.1", "CT", "", "C", "GAMMA^CARL")
	for _, study := range []string{"2.25.1", "2.25.2"} {
		old.put(study+".1", "CT", "", "A", "ALPHA^ANNA")
		old.put(study+".2", "CT", "", "B", "BETA^BORIS")
		old.put(study+".3", "CT", "", "A", "ALPHA^ANNA")
		old.run("study", "move", study, "--patient", "C", "--reason", "test")
	}
	old.seal(1, 2, 3)
	escrow, err := old.Keys().Escrow()
	old.check(err)
	old.run("backup", older, "--to", escrow.Recipients[0])
	for _, uid := range []string{"2.25.1.1", "2.25.2.1", "2.25.2.3"} {
		old.deleted(uid[:len(uid)-2], uid)
	}
	old.run("backup", newer, "--to", escrow.Recipients[0])
	old.ransack("shards")

	next := startLoneRing(t, dir, "next", "a", "restore", newer, "--identity", key)
	next.put("2.25.1.4", "CT", "", "D", "DELTA^DORA") // a scanner is quicker than the rescue
	refill := []string{
		"rescue", "--shards", old.at.Dir, "--identity", key, "--original", "--store", "OSTEON@" + next.at.DIMSE,
		"--out", t.TempDir(), "--keys",
	}
	for _, backup := range []string{older, newer} {
		must(t, nil, append(refill, backup)...)
	}
	for uid, want := range map[string]string{"2.25.1.2": "B", "2.25.1.3": "C", "2.25.1.4": "D", "2.25.2.2": "B"} {
		if got := next.shown(uid).Whose.Patient.ID; got != want {
			t.Errorf("%s belongs to %s, want %s", uid, got, want)
		}
	}
	alone := next.shown("2.25.2.2").Instance.Version
	got := osteon(t, "qc", "show", fmt.Sprintf("patient-%x", alone[:8]), "--dir", next.at.Dir)
	if !regexp.MustCompile(`PatientName +GAMMA\^CARL +BETA\^BORIS`).MatchString(got.out) {
		t.Errorf("the question does not name both patients: %+v", got)
	}
}

// A's study has two series of B. One was moved to B, the study was moved to C, and A's image was
// deleted. So B's moved series begins the study in the new ring.
func TestAMovedSeriesDoesNotLetAStrayIntoAMovedStudy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, backup := filepath.Join(dir, "key"), filepath.Join(dir, "backup")
	old := startLoneRing(t, dir, "old", "a", "init", "--save-recovery-key", key)
	old.put("2.25.1.1", "CT", "", "A", "ALPHA^ANNA")
	old.put("2.25.1.2", "CT", "", "B", "BETA^BORIS")
	old.putIn("2.25.1.9", "2.25.1.3", "CT", "", "B", "BETA^BORIS^K")
	old.put("2.25.2.1", "CT", "", "B", "BETA^BORIS")
	old.put("2.25.3.1", "CT", "", "C", "GAMMA^CARL")
	old.seal(1, 2, 3)
	old.decide(catalog.Correct{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MoveSeries, Study: "2.25.1", Series: "2.25.1.9", ToUID: "2.25.2", Why: "test",
	}})
	old.run("study", "move", "2.25.1", "--patient", "C", "--reason", "test")
	old.deleted("2.25.1", "2.25.1.1")
	escrow, err := old.Keys().Escrow()
	old.check(err)
	old.run("backup", backup, "--to", escrow.Recipients[0])
	old.ransack("shards")

	next := startLoneRing(t, dir, "next", "a", "restore", backup, "--identity", key)
	refill := []string{
		"rescue", "--shards", old.at.Dir, "--identity", key, "--original", "--store", "OSTEON@" + next.at.DIMSE,
		"--out", t.TempDir(), "--keys", backup,
	}
	must(t, nil, refill...)
	if got := next.shown("2.25.1.2").Whose.Patient.ID; got != "B" {
		t.Errorf("B's image belongs to %s", got)
	}
}
