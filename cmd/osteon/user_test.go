package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/node/admin"
	"osteon/node/people"
)

func TestUserAndSessionCommands(t *testing.T) {
	t.Parallel()
	a := newConfigured(t, "{}\n")
	file := filepath.Join(t.TempDir(), "password.txt")
	if err := os.WriteFile(file, []byte("\ufeffcorrect horse\r\n"), 0o600); err != nil { // as Notepad saves it
		t.Fatal(err)
	}
	want := func(code int, text, line string) {
		t.Helper()
		got := osteon(t, append(strings.Fields(strings.ReplaceAll(line, "FILE", file)), "--dir", a.Dir)...)
		if all := got.out + got.err; got.code != code || !strings.Contains(all, text) || strings.Contains(all, "horse") {
			t.Errorf("osteon %s: exit code %d, printed %q; want %d and %q", line, got.code, all, code, text)
		}
	}
	want(exitUsage, "--role", "user add alice --password-file FILE")
	want(exitUsage, "--password-file", "user add alice --role clinician")
	want(exitOK, "clinician (sites a)", "user add alice --role clinician --site a --password-file FILE")
	for _, command := range []string{"user set alice", "token create --http --name viewer"} {
		want(exitUsage, "the value is empty", command+" --role clinician --issuer=")
		want(exitUsage, "repeat --issuer", command+" --role clinician --issuer NORTH,SOUTH")
	}
	want(exitUsage, "exists", "user add Alice --role admin --password-file FILE")
	want(exitOK, "local user", "user show alice")
	want(exitNotFound, "osteon user list", "user show bob")

	client, err := admin.DialURL("http://"+a.HTTP, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	ticket, err := client.Login(t.Context(), people.Credentials{User: "alice", Password: "correct horse"})
	if err != nil {
		t.Fatal(err)
	}
	want(exitOK, ticket.Session, "session list --user alice")
	want(exitUsage, "one of", "session revoke")
	want(exitOK, "revoked", "session revoke "+ticket.Session)
	want(exitOK, "[]", "session list --json")
	want(exitNotFound, "osteon user list", "session revoke --user bob")
	want(exitOK, "15m", "session idle 15m")
	want(exitUsage, "12h", "session idle 13h")

	want(exitUsage, "add --role", "user set alice --site a")
	want(exitOK, "otpauth://totp/", "user set alice --totp --role auditor")
	want(exitOK, "password and code", "user list")
	want(exitOK, "signs in with password\n", "user set alice --no-totp")
	want(exitOK, "alice roles=auditor totp=true", "audit list --since 1h")
	want(exitOK, "removed", "user remove alice")
	want(exitNotFound, "osteon user list", "user remove alice")
}
