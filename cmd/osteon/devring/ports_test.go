//go:build linux

package devring

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"osteon/node/config"
)

// A ring that is started again has the ports that it had, and its nodes take them only seconds later. No other ring is to choose one meanwhile.
func TestRingStartedAgainClaimsItsPorts(t *testing.T) {
	port, err := holdPort()
	if err != nil {
		t.Fatal(err)
	}
	defer port.release()
	syscall.Close(port.claim) // its first process has ended
	dir := filepath.Join(t.TempDir(), "a1")
	if err := os.WriteFile(dir+".yaml", fmt.Appendf(nil, "dimse: {listen: \"127.0.0.1:%d\"}\n", port.number), 0o600); err != nil {
		t.Fatal(err)
	}
	read := func(path string, into *config.Config) error {
		text, err := os.ReadFile(path)
		return errors.Join(err, yaml.Unmarshal(text, into))
	}
	r := &devRing{g: Options{ReadConfig: read}, cmd: &Dev{Level: "info"}, held: map[string][]*heldPort{}}
	if _, err := r.config("a1", dir); err != nil {
		t.Fatal(err)
	}
	r.release(&devNode{Dir: dir}, len(r.held[dir]))
	if _, err := claimPort(port.number); err == nil {
		t.Error("another ring may choose the port")
	}
}
