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
	dir, key, link := home+"/n", home+"/recovery.key", freeAddress(t)
	if err := service.ownDir(dir); err != nil {
		t.Fatal(err)
	}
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

	if got := osteon(t, "init", "--link", link, "--dir", home+"/own"); got.code != exitOK || ownerOf(home+"/own") != nil {
		t.Errorf("root's own node in a user's directory was given away: %s", got.err)
	}
	if err := os.Chown(home+"/own", user, user); err != nil || ownerOf(home+"/own") != nil {
		t.Errorf("root's own node on a user's volume was given away: %v", err)
	}

	// Links lead to a directory that only root and its group may change.
	roots := home + "/roots"
	kept := roots + "/lock"
	if err := errors.Join(os.Mkdir(roots, 0o755), os.Symlink(roots, home+"/linked")); err != nil {
		t.Fatal(err)
	}
	if err := service.ownDir(home + "/linked/"); err == nil {
		t.Error("a link to root's directory was accepted as the user's")
	}
	err = errors.Join(os.WriteFile(kept, []byte("kept"), 0o600), os.Chmod(kept, 0o660), os.Chmod(roots, 0o775),
		os.Remove(dir+"/lock"), os.Symlink(kept, dir+"/lock"))
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"disk", "retire", "/b", "--lost", "--dir", dir},
		{"recover", "--link", link, "--unsafe", "--dir", dir},
		{"rescue", "--shards", dir, "--out", t.TempDir()},
		{"init", "--link", link, "--dir", home + "/linked"},
	} {
		got := osteon(t, args...)
		if text, _ := os.ReadFile(kept); string(text) != "kept" || !strings.Contains(got.err, "root acts as the node's owner") {
			t.Errorf("%s: root's file holds %q; the command said: %s", args[0], text, got.err)
		}
	}
}
