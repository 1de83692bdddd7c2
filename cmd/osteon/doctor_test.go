package main

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/erasure/place"
	"osteon/node/health"
)

// unzipBundle returns the names and contents of a bundle's files as one text.
func unzipBundle(t testing.TB, path string) (text []byte) {
	t.Helper()
	z, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	for _, f := range z.File {
		content, err := fs.ReadFile(z, f.Name)
		if err != nil || strings.HasSuffix(f.Name, ".json") && !json.Valid(content) {
			t.Fatalf("%s: %v: %s", f.Name, err, content)
		}
		text = fmt.Appendf(text, "%s\n%s", f.Name, content)
	}
	return text
}

func wantInOutput(t testing.TB, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%q is missing in:\n%.6000s", word, text)
		}
	}
}

// checkBundle searches the bundle of a running node for the canary patient.
func (r *testRing) checkBundle(n *testNode, sent instance) {
	path := filepath.Join(r.t.TempDir(), "support.zip")
	if got := osteon(r.t, "doctor", "--bundle", path, "--dir", n.Dir); got.code != exitOK {
		r.t.Fatalf("doctor --bundle: %+v", got)
	}
	text := unzipBundle(r.t, path)
	if found := canaryIn(text); len(found) > 0 || strings.Contains(string(text), sent.study) {
		r.t.Errorf("the bundle holds the study's UID or %v", found)
	}
	wantInOutput(r.t, string(text), "status.json", "packets of up to", "osteon_node_ready", "goroutine profile")
}

func TestBundleOfAStoppedNodeHasNoSecret(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dir, file := filepath.Join(home, "node"), filepath.Join(home, "osteon.yaml")
	if got := osteon(t, "init", "--name", "annex1", "--site", "a", "--dir", dir); got.code != exitOK {
		t.Fatalf("init: %+v", got)
	}
	plant := func(path, text string) {
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "CANARY", canaryFamily)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	plant(filepath.Join(dir, canaryGiven+".dcm"), "CANARY")
	const log = `{"time":"2020-01-02T03:04:05Z","msg":"job failed","err":"Post \"https://u:CANARY@hooks.example/CANARY?a\u0026b=CANARY\": 1.2.840.4711.9"}
{"time":"2020-01-02T03:04:05Z","msg":"not delivered","entry":7,"err":"no patient CANARY"}
osteon: configuration: line 3: CANARY
line 4: CANARY
panic: CANARY
osteon: open "CANARY": no space left on device
`
	const settings = `# CANARY
http: {tokens: [CANARY-token-0123456789]}
root_key: {command: [/bin/echo, CANARY-key]}
token_commands: [{name: a, url: "https://u:CANARY@pacs.example/CANARY", command: [/bin/echo, CANARY-bearer]}]
aes: [{title: CT7, views: [{alias: V, keys: [PatientName=CANARY]}]}]
`
	const echoed = `{"time":"2020-01-02T03:04:05Z","err":"CANARY-token-0123456789 CANARY-key CANARY-bearer"}` + "\n"
	for i, tt := range []struct{ settings, log, want string }{
		{settings, log + echoed, "CT7"},
		{settings + "CANARY: 1\nseal: {quiet: CANARY}\n", log + echoed, "line 7"},
		{settings + "\tCANARY: [\n", log, "line 6"},
	} {
		plant(file, tt.settings)
		plant(filepath.Join(home, "journalctl"), "#!/bin/sh\nprintf %s '"+tt.log+"'\n")
		path := filepath.Join(home, fmt.Sprint(i, ".zip"))
		args := []string{"doctor", "--bundle", path, "--config", file, "--dir", dir}
		if got := osteonEnv(t, []string{"PATH=" + home}, args...); got.code != exitOK || !strings.Contains(got.out, "Not included: the status") {
			t.Fatalf("%s: %+v", tt.settings, got)
		}
		if got := osteon(t, args...); got.code != exitUsage {
			t.Errorf("a second bundle of the same name: %+v", got)
		}
		text := string(unzipBundle(t, path))
		if len(canaryIn([]byte(text))) > 0 || strings.Contains(text, "840.4711") || strings.Contains(text, "AGE-SECRET") {
			t.Errorf("the bundle holds a canary:\n%s", text)
		}
		wantInOutput(t, text, tt.want, "annex1", "valid from", "AvailBytes", "https://hooks.example", "no space left")
	}
}

func TestAnotherNodesFaultIsPrintedAndFailsOnlyDoctorAll(t *testing.T) {
	full := []health.Problem{{Finding: health.Finding{Check: "space", Health: health.HealthBad}, Nodes: []string{"b1"}}}
	c := health.Checkup{Node: "a1", Problems: full}
	if err := (doctorCmd{}).verdict(c); err != nil {
		t.Errorf("doctor: %v", err)
	}
	if err := (doctorCmd{All: true}).verdict(c); err == nil || exitCode(err) != exitFailed {
		t.Errorf("doctor --all: %v", err)
	}
	var doctor, status strings.Builder
	printCheckup(&doctor, c)
	wantInOutput(t, doctor.String(), "space on b1")
	printStatus(&status, health.Status{
		Problems: full, Endpoints: health.Endpoints{HL7: "[::]:2575"}, Nodes: []health.NodeStatus{{Free: place.NoRoom}},
	})
	wantInOutput(t, status.String(), "space on b1", "HL7 [::]:2575", " full")
}
