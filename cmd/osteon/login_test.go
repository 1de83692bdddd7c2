package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/cmd/osteon/credential"
)

func TestCommandsReachANodeByURL(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)
	t.Setenv("OSTEON_TOKEN", "")
	c := newClinic(t)
	password, wrong := filepath.Join(home, "password"), filepath.Join(home, "wrong")
	for _, path := range []string{password, wrong} {
		if err := os.WriteFile(path, []byte("correct horse battery "+filepath.Base(path)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.says("user add alice --role admin --password-file "+password, "alice")
	url := "http://" + c.node.HTTP
	expect := func(line string, want int, says string) {
		t.Helper()
		if code, out, errs := typeLine("--url " + url + " " + line); code != want || !strings.Contains(out+errs, says) {
			t.Errorf("osteon %s: exit code %d, %s%s\nwant %d and %q", line, code, out, errs, want, says)
		}
	}
	expect("status", exitFailed, "osteon login --url "+url)
	expect("login --user alice --password-file "+wrong, exitFailed, "not signed in")
	expect("login --user alice --password-file "+password, exitOK, "as alice (admin)")
	stored, err := credential.Load(url + "/")
	if err != nil || stored.Token == "" {
		t.Fatalf("no token is stored: %v", err)
	}
	path, _ := stored.Path()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the stored sign-in: %v, %v; want mode 0600", info, err)
	}
	if other, err := credential.Load("http://127.0.0.1:1"); err != nil || other.Token != "" {
		t.Errorf("another URL gets the token, or fails: %v", err)
	}

	expect("status", exitOK, "clinic")
	expect("study list --name doe", exitOK, "2.25.1000004")
	expect("study show 2.25.9", exitNotFound, "no such study")
	expect("study hold 2.25.1000001 --reason lawsuit", exitOK, "2.25.1000001")
	expect("export --all --out "+filepath.Join(home, "out"), exitOK, "5")
	expect("status --dir "+c.dir, exitUsage, "give only one")
	expect("serve", exitUsage, "works on this machine only")

	expect("logout", exitOK, "signed out")
	if after, err := credential.Load(url); err != nil || after.Token != "" {
		t.Errorf("the token is still stored, or cannot be read: %v", err)
	}
	t.Setenv("OSTEON_TOKEN", stored.Token)
	expect("status", exitFailed, "not signed in")

	t.Setenv("OSTEON_URL", url)
	c.says("status", "clinic") // --dir wins over the variable
}
