//go:build full

package rootkey

import (
	"net"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"osteon/node/config"
)

// startTPM runs swtpm on a Unix socket, with its state in dir.
func startTPM(t *testing.T, dir string) (socket string, stop func()) {
	t.Helper()
	socket = filepath.Join(dir, "sock")
	cmd := exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+dir, "--server", "type=unixio,path="+socket, "--flags", "not-need-init,startup-clear")
	if err := cmd.Start(); err != nil {
		t.Fatalf("swtpm is missing: run make deps: %v", err)
	}
	stop = sync.OnceFunc(func() {
		cmd.Process.Kill() // as in a power cut
		cmd.Wait()
	})
	t.Cleanup(stop)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("unix", socket)
		if err == nil {
			conn.Close()
			return socket, stop
		}
		if time.Now().After(deadline) {
			t.Fatalf("swtpm does not answer: %v", err)
		}
	}
}

func TestTPM(t *testing.T) {
	state := t.TempDir()
	socket, stop := startTPM(t, state)
	own, name := config.RootKeyConfig{TPM: socket}, "TPM "+socket
	newDisk(t, own).wantLockedBy(t, own, name)

	d := newDisk(t, config.RootKeyConfig{})
	_, v := d.start(t, own)
	stop()
	d.wantSealed(t, own, "the TPM does not unlock root.key")
	d.wantSealed(t, config.RootKeyConfig{}, "set root_key.tpm")

	number, err := v.Draw(0) // a key epoch needs no TPM
	if err != nil {
		t.Fatal(err)
	}
	v.Use(number)
	if err := v.Forget(number); err != nil {
		t.Fatal(err)
	}
	d.wantSealed(t, own, "the TPM does not unlock root.key")

	for range 5 { // more power cuts than swtpm allows guesses
		stop()
		_, stop = startTPM(t, state)
		d.wantLockedBy(t, own, name)
	}
	foreign, _ := startTPM(t, t.TempDir())
	for range 5 { // more failures than a TPM has slots
		d.wantSealed(t, config.RootKeyConfig{TPM: foreign}, "another TPM locked root.key")
	}
	d.wantLockedBy(t, config.RootKeyConfig{TPM: foreign, Previous: own.Source()}, "TPM "+foreign)
	d.wantSealed(t, own, "another TPM locked root.key")
}
