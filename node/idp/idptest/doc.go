// Package idptest starts real identity providers for tests: the npm package oidc-provider, and
// OpenLDAP's slapd. Both listen on 127.0.0.1 and stop when the test ends. They are foreign programs,
// so only tests with the build tag full may start them.
//
// Both providers know the same accounts, and every account has the password [Password]:
//
//	alice  in the group radiology
//	bob    in the groups radiology and pacs-admins
//	carol  in no group
//
// [StartSamba] starts an empty Active Directory domain for the release check.
package idptest

import (
	"os/exec"
	"testing"
	"time"
)

// Password is the password of every account.
const Password = "correct horse battery staple"

// patience bounds each wait for a provider.
const patience = 2 * time.Minute

// program returns the path of a program that the test cannot do without.
func program(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Fatalf("%s is not installed: run .ci/deps", name)
	return ""
}

// start runs cmd until the test ends or stop is called. ended is closed when the process is gone.
func start(t testing.TB, cmd *exec.Cmd) (stop func(), ended <-chan struct{}) {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		cmd.Wait()
		close(done)
	}()
	stop = func() {
		cmd.Process.Kill()
		<-done
	}
	t.Cleanup(stop)
	return stop, done
}
