//go:build full

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
)

// Two people with keys of ssh-keygen erase a study, one of them by a signature made elsewhere; no admin deletes alone any more, and a
// freeze stops all of it.
func TestErasingByTwoPeople(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := newServed(t, dir, "a1", "a")
	if made := osteon(t, append([]string{"init", "--name", "a1", "--site", "a"}, a.flags()...)...); made.code != exitOK {
		t.Fatal(made.err)
	}
	a.serve(t)
	r := &testRing{t: t, dir: dir}
	r.awaitReady(&a.testNode)
	keys := map[string]string{}
	for _, name := range []string{"anna", "bernd"} {
		keys[name] = filepath.Join(dir, name)
		if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", keys[name]).CombinedOutput(); err != nil {
			t.Fatalf("ssh-keygen: %v: %s", err, out)
		}
		must(t, nil, "approver", "add", name, keys[name]+".pub", "--reason", "test", "--dir", a.Dir)
	}
	ask := func(words ...string) (r admin.RequestRecord) {
		t.Helper()
		must(t, &r, append(words, "--reason", "test", "--as", "anna", "--key", keys["anna"], "--dir", a.Dir)...)
		if r.State != "open" || len(r.Approvals) != 1 {
			t.Errorf("osteon %v: %+v", words, r)
		}
		return r
	}
	approve := func(id string, how ...string) (r admin.RequestRecord) {
		t.Helper()
		must(t, &r, append([]string{"erase", "approve", id[:8], "--as", "bernd", "--dir", a.Dir}, how...)...)
		return r
	}
	approve(ask("erase", "limits", "--delay", "0s").ID, "--key", keys["bernd"])

	one := noiseInstance(1, 1, 1, 20_000, 7)
	r.mustStore(&a.testNode, one)
	r.awaitStudy(&a.testNode, one.study)
	if got := osteon(t, "study", "delete", one.study, "--reason", "test", "--force", "--dir", a.Dir); got.code != exitFailed || !strings.Contains(got.err, "osteon study erase") {
		t.Errorf("an admin deletes alone: exit code %d: %s", got.code, got.err)
	}
	var frozen map[string]any
	must(t, &frozen, "erase", "freeze", "--reason", "test", "--dir", a.Dir)
	if got := osteon(t, "study", "erase", one.study, "--reason", "test", "--dir", a.Dir); got.code != exitFailed || !strings.Contains(got.err, "frozen") {
		t.Errorf("while frozen: exit code %d: %s", got.code, got.err)
	}
	approve(ask("erase", "unfreeze").ID, "--key", keys["bernd"])

	must(t, nil, "study", "hold", one.study, "--reason", "lawsuit", "--dir", a.Dir)
	for words, hint := range map[string]string{"study release " + one.study: "study release --reason", "retention set all --years 3": "--reason"} {
		if got := osteon(t, append(strings.Fields(words), "--dir", a.Dir)...); got.code != exitFailed || !strings.Contains(got.err, hint) {
			t.Errorf("%s by one admin: exit code %d: %s", words, got.code, got.err)
		}
	}
	approve(ask("study", "release", one.study).ID, "--key", keys["bernd"])
	approve(ask("retention", "set", "all", "--years", "3").ID, "--key", keys["bernd"])
	if list := osteon(t, "retention", "list", "--dir", a.Dir); !strings.Contains(list.out, "all") {
		t.Errorf("retention list: %s%s", list.out, list.err)
	}
	must(t, nil, "retention", "remove", "all", "--dir", a.Dir)

	id := ask("study", "erase", one.study).ID
	text := filepath.Join(dir, "text")
	printed := osteon(t, "erase", "text", id, "--dir", a.Dir)
	if err := os.WriteFile(text, []byte(printed.out), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("ssh-keygen", "-q", "-Y", "sign", "-n", "osteon", "-f", keys["bernd"], text).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen: %v: %s", err, out)
	}
	if done := approve(id, "--signature", text+".sig"); done.State != "done" || done.Erased != 1 {
		t.Errorf("approved by two: %+v", done)
	}
	if got := osteon(t, "study", "show", one.study, "--dir", a.Dir); got.code != exitNotFound {
		t.Errorf("study show after it was erased: exit code %d: %s", got.code, got.out)
	}
	if list := osteon(t, "erase", "list", "--dir", a.Dir); !strings.Contains(list.out, "1 studies erased") || strings.Contains(list.out, "FROZEN") {
		t.Errorf("erase list: %s%s", list.out, list.err)
	}

	// The erasure of a patient also removes an appointment for another study.
	two := noiseInstance(2, 1, 1, 20_000, 7)
	r.mustStore(&a.testNode, two)
	r.awaitStudy(&a.testNode, two.study)
	patient := setOf(t, received{syntax: dicom.ExplicitVRLittleEndian, data: two.data}).String(dicom.PatientID)
	must(t, nil, "worklist", "add", savedAs(t, strings.Replace(worklistEntry, "PID7", patient, 1)), "--dir", a.Dir)
	listed := func() bool {
		var entries any
		must(t, &entries, "worklist", "list", "--date", "20260301", "--dir", a.Dir)
		return strings.Contains(fmt.Sprint(entries), "ACC7")
	}
	if !listed() {
		t.Fatal("the worklist lacks the entry")
	}
	approve(ask("patient", "erase", patient).ID, "--key", keys["bernd"])
	r.eventually("erase finish starts", func() bool { return osteon(t, "erase", "finish", "--dir", a.Dir).code == exitOK })
	if listed() {
		t.Error("the worklist still has the erased patient")
	}
}
