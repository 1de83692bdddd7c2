//go:build long

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The same search finds the patient in every kind of file of a ring whose build does not encrypt.
func TestPlaintextIsFound(t *testing.T) {
	t.Parallel()
	dir, temp := t.TempDir(), t.TempDir()
	program := exec.Command(filepath.Join(t.TempDir(), "osteon-plaintext"))
	build := exec.Command("go", "build", "-tags", "plant_plaintext", "-o", program.Path, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with plant_plaintext: %v\n%s", err, out)
	}
	program.Env = append(os.Environ(), "TMPDIR="+temp)
	r := startRingOf(t, program, dir, 3, 1, "--log-level", "debug")
	found := map[string]int{}
	for _, f := range exerciseCanary(t, r, temp) {
		found[f.kind]++
	}
	for _, kind := range []string{"journal", "shards", "catalog", "raft log", "snapshot"} {
		if found[kind] == 0 {
			t.Errorf("no word of the patient found in %s of a ring that writes plaintext; found %v", kind, found)
		}
	}
	t.Logf("found by kind of file: %v", found)
}
