package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestRootLeavesEveryFileToTheNodesUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can write to the directory of another user")
	}
	t.Parallel()
	const user = 54321
	home, err := os.MkdirTemp("", "osteon-") // short enough for the admin socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(home) })
	service := machine{user: &syscall.Credential{Uid: user, Gid: user}}
	if err := errors.Join(os.Mkdir(home+"/lost+found", 0o700), service.ownDir(home)); err != nil {
		t.Fatal(err)
	}
	dir, key, link := home+"/n", t.TempDir()+"/recovery.key", freeAddress(t)
	for _, args := range [][]string{
		{"init", "--link", link, "--save-recovery-key", key},
		{"recover", "--link", link, "--unsafe"},
		{"rescue", "--shards", dir, "--out", t.TempDir()},
	} {
		// The rescue opens the node, and then finds no images.
		if got := osteon(t, append(args, "--dir", dir)...); got.code != exitOK && !strings.Contains(got.err, "no shard file") {
			t.Fatalf("%s: %s", args[0], got.err)
		}
		err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && statOf(info).Uid != user {
				t.Errorf("%s left %s to root", args[0], path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if info, err := os.Stat(key); err != nil || statOf(info).Uid != 0 {
		t.Errorf("root's recovery key was given away: %v", err)
	}
}
