//go:build full

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/node/config"
	"osteon/node/member"
)

func TestNodeMovesToAKeyCommand(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	cfg, secret := testConfig(t, filepath.Join(root, "a1")), filepath.Join(root, "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("5a", 32)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	cfg.RootKey.Command = []string{"cat", secret}
	a := startNode(t, cfg)
	await(t, "the node is ready", func() bool { return a.Ready() == nil })
	if err := put(a.Node, 1); err != nil {
		t.Fatal(err)
	}
	awaitKeyLock(t, cfg.Dir, "locked by the key command cat")

	token, err := a.Member().CreateToken(t.Context(), a.Member().System(), "b", testPatience)
	if err != nil {
		t.Fatal(err)
	}
	second, join := testConfig(t, filepath.Join(root, "b1")), member.JoinRequest{Token: token, NodeName: "b1"}
	second.RootKey.Command = []string{"false"}
	if _, err := member.Join(t.Context(), second, config.Env{}, join); err == nil || !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("join with a key command that fails: got %v", err)
	}
	second.RootKey = cfg.RootKey
	if _, err := member.Join(t.Context(), second, config.Env{}, join); err != nil {
		t.Fatalf("join with the same token: %v", err)
	}
	a.end(t)

	for _, dir := range []string{cfg.Dir, second.Dir} {
		if _, err := OpenRemains(dir, config.Env{}); err == nil || !strings.Contains(err.Error(), "locked by a key command") {
			t.Fatalf("the disk of %s alone: got %v, want a locked key", dir, err)
		}
	}
	remains, err := OpenLockedRemains(cfg.Dir, cfg.RootKey, config.Env{})
	if err != nil {
		t.Fatal(err)
	}
	instances := 0
	for _, err := range remains.Journalled(t.Context()) {
		if err == nil {
			instances++
		}
	}
	if err := remains.Close(); err != nil || instances != 1 {
		t.Errorf("a rescue with the key found %d instances, want 1: %v", instances, err)
	}

	mustRename(t, secret, secret+".away")
	runUntilStopped(t, cfg)
	awaitSealed(t, cfg.Dir, "the key command does not unlock root.key")
	mustRename(t, secret+".away", secret)
	awaitKeyLock(t, cfg.Dir, "locked by the key command cat")
}
