//go:build full

package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSetupLeavesNoKeyBesideTheData(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	socket := filepath.Join(state, "sock")
	flags := slices.DeleteFunc(loopbackSetup(t, state+"/n"), func(f string) bool { return f == "--plain-key" })
	if r := osteon(t, append(flags, "--host=127.0.0.1", "--tpm", socket)...); r.code != exitUsage || !strings.Contains(r.err, "add --plain-key") {
		t.Fatalf("a script without a TPM: %d %s", r.code, r.err)
	}
	tpm := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state, "--server", "type=unixio,path="+socket, "--flags", "not-need-init,startup-clear")
	if err := tpm.Start(); err != nil {
		t.Fatalf("swtpm is missing: run make deps: %v", err)
	}
	t.Cleanup(func() { _, _ = tpm.Process.Kill(), tpm.Wait() })
	ring := &testRing{t: t}
	ring.eventually("swtpm listens", func() bool { return !isAbsent(socket) })
	made, _ := setUp(t, "--host=127.0.0.1", "--plain-key=false", "--tpm", socket)
	must(t, nil, "key", "verify", made.Dir+"/keys.age", "--identity", savedAs(t, made.RecoveryKeyText), "--dir", made.Dir)
	stolen := filepath.Join(state, "stolen")
	ring.eventually("the directory is copied", func() bool { return exec.Command("cp", "-aT", made.Dir, stolen).Run() == nil })
	if r := osteon(t, "rescue", "--shards", stolen, "--out", state+"/out"); r.code == exitOK || !strings.Contains(r.err, "no keys found") {
		t.Errorf("a copy of the node's directory opens without a secret: %d %s", r.code, r.err)
	}
}
