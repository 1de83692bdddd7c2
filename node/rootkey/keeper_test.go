package rootkey

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/vault"
)

const secret = "0123456789abcdef0123456789abcdef"

// TestMain lets the test binary act as a key command.
func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != "key-command" {
		os.Exit(m.Run())
	}
	switch os.Args[2] {
	case "print":
		fmt.Print(os.Args[3])
	case "random":
		fmt.Print(rand.Text(), rand.Text())
	case "fail":
		fmt.Print(secret)
		fmt.Fprintln(os.Stderr, os.Args[3])
		os.Exit(3)
	}
	os.Exit(0)
}

func keyCommand(mode, text string) []string { return []string{os.Args[0], "key-command", mode, text} }

// A disk holds the root key and the vault of one node.
type disk struct{ fs vfs.FS }

func (d disk) keeper(cfg config.RootKeyConfig) *Keeper {
	return New(cfg, config.Env{FS: d.fs}.Filled())
}

func (d disk) vaultConfig(root vault.RootKey) vault.Config {
	return vault.Config{FS: d.fs, Dir: "/vault", Ring: place.RingID{1}, Root: root, Rand: rand.Reader}
}

func newDisk(t *testing.T, cfg config.RootKeyConfig) disk {
	t.Helper()
	d := disk{vfs.NewMem()}
	root, err := d.keeper(cfg).Create(t.Context(), "/root.key")
	if err == nil {
		_, err = vault.Create(d.vaultConfig(root))
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// start opens the vault and moves its root key, as a node does.
func (d disk) start(t *testing.T, cfg config.RootKeyConfig) (*Keeper, *vault.Vault) {
	t.Helper()
	k := d.keeper(cfg)
	root, err := k.Open(t.Context(), "/root.key")
	if err != nil {
		t.Fatal(err)
	}
	v, err := vault.Open(d.vaultConfig(root))
	if err != nil {
		t.Fatal(err)
	}
	_ = k.Move(t.Context(), v) // State has the error
	return k, v
}

func (d disk) wantLockedBy(t *testing.T, cfg config.RootKeyConfig, want string) {
	t.Helper()
	k, v := d.start(t, cfg)
	if got := k.State(v); got.Moving || got.LockedBy != want {
		t.Fatalf("got %+v, want a key that is locked by %q", got, want)
	}
}

func (d disk) wantSealed(t *testing.T, cfg config.RootKeyConfig, want string) {
	t.Helper()
	k := d.keeper(cfg)
	_, err := k.Open(t.Context(), "/root.key")
	var why *SealedError
	if err == nil || !errors.As(k.Sealed(), &why) || !strings.Contains(why.Error(), want) || strings.Contains(why.Error(), secret) {
		t.Errorf("got %v, want a sealed node that says %q and shows no key", err, want)
	}
}

func TestKeyMovesBetweenFileAndCommands(t *testing.T) {
	first, second := keyCommand("print", secret), keyCommand("print", secret+"2")
	name := "key command " + os.Args[0]
	d := newDisk(t, config.RootKeyConfig{})
	d.wantLockedBy(t, config.RootKeyConfig{Command: first}, name)
	d.wantSealed(t, config.RootKeyConfig{}, "set root_key.command")
	d.wantSealed(t, config.RootKeyConfig{Command: second}, "another key")
	d.wantSealed(t, config.RootKeyConfig{Command: keyCommand("fail", "access\x1b denied")}, `exit status 3, with the message "access\x1b denied"`)

	d.wantLockedBy(t, config.RootKeyConfig{Command: second, Previous: config.KeySource{Command: first}}, name)
	d.wantSealed(t, config.RootKeyConfig{Command: first}, "another key")
	d.wantLockedBy(t, config.RootKeyConfig{Previous: config.KeySource{Command: second}}, "")
	d.wantLockedBy(t, config.RootKeyConfig{}, "")
}

func TestUnfitSourceLocksNothing(t *testing.T) {
	d := newDisk(t, config.RootKeyConfig{})
	for want, cfg := range map[string]config.RootKeyConfig{
		"two different keys":         {Command: keyCommand("random", "")},
		"printed 4 bytes":            {Command: keyCommand("print", "null"+strings.Repeat("\n", 40))},
		"more than 4096 bytes":       {Command: keyCommand("print", strings.Repeat("k", 5000))},
		"no shell reads it":          {Command: []string{t.TempDir() + "/absent --flag"}},
		"the TPM is turned on":       {TPM: t.TempDir() + "/absent"},
		"neither a character device": {TPM: t.TempDir()},
	} {
		k, v := d.start(t, cfg)
		if got := k.State(v); !got.Moving || got.LockedBy != "" || got.Fault == nil || !strings.Contains(got.Fault.Error(), want) {
			t.Errorf("got %+v, want a failed move that says %q", got, want)
		}
	}
	d.wantLockedBy(t, config.RootKeyConfig{}, "")
}

func TestMoveWaitsForTheUpgrade(t *testing.T) {
	d := newDisk(t, config.RootKeyConfig{})
	_, v := d.start(t, config.RootKeyConfig{})
	k := d.keeper(config.RootKeyConfig{Command: keyCommand("print", secret)})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	k.Run(ctx, v, func() bool {
		cancel()
		return false
	})
	if got := k.State(v); v.RootLabel() != nil || got.Fault != nil {
		t.Errorf("a move was tried before the upgrade was finalized: %+v", got)
	}
	if k.Run(t.Context(), v, func() bool { return true }); v.RootLabel() == nil {
		t.Error("the key was not moved afterwards")
	}
}

// The expected values come from another implementation of HKDF. A line end does not change the key.
func TestCommandLabelGolden(t *testing.T) {
	label, _ := hex.DecodeString("43000102030405060708090a0b0c0d0e0fc0f773a0ccd57ad2")
	const want = "67f0b9242b66185cb32a0f75755d90d5f47934043fdd5c4add32d13f13c97cc7"
	key, err := (&command{argv: keyCommand("print", secret+"\r\n")}).unlock(t.Context(), label)
	if got := hex.EncodeToString(key[:]); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func FuzzTPMLabel(f *testing.F) {
	f.Add([]byte("T\x02\x00abcd"))
	f.Add([]byte("T\xff\xffabcd"))
	f.Fuzz(func(t *testing.T, label []byte) {
		if public, private, err := parseTPMLabel(label); err == nil && 3+len(public)+len(private) != len(label) {
			t.Errorf("label %x gave %x and %x", label, public, private)
		}
	})
}
