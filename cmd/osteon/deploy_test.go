package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The packaged configuration is valid once the admin has named the machine, and not before.
func TestPackagedConfigurationNeedsOnlyAHostName(t *testing.T) {
	root := filepath.Join("..", "..", "deploy")
	raw, err := os.ReadFile(filepath.Join(root, "osteon.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	edited := filepath.Join(t.TempDir(), "osteon.yaml")
	if err := os.WriteFile(edited, bytes.Replace(raw, []byte("HOST.hospital"), []byte("a1.hospital"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if code := run([]string{"config", "check", "--config", edited}, &out, &out); code != exitOK {
		t.Errorf("deploy/osteon.yaml: exit code %d: %s", code, out.String())
	}
	out.Reset()
	if code := run([]string{"config", "check", "--config", filepath.Join(root, "osteon.yaml")}, &out, &out); code != exitUsage || !strings.Contains(out.String(), "link.advertise: HOST.") {
		t.Errorf("deploy/osteon.yaml as it comes: exit code %d: %s", code, out.String())
	}
}

// A new installation from the package, the image or the chart requires a token on loopback too.
func TestNewInstallationsRequireAToken(t *testing.T) {
	cfg, _ := checkConfigText(t, readPage(t, "deploy/osteon.yaml"))
	if cfg.HTTP.Auth == nil || !*cfg.HTTP.Auth || cfg.Promiscuous == nil || *cfg.Promiscuous {
		t.Error("deploy/osteon.yaml lets unknown callers in on loopback")
	}
	for file, line := range map[string]string{
		"deploy/Dockerfile":                      "ENV " + newNodeAuthVariable + "=true",
		"deploy/helm/osteon/templates/_node.tpl": "{name: " + newNodeAuthVariable + `, value: "true"}`,
	} {
		if !strings.Contains(readPage(t, file), line) {
			t.Errorf("%s lacks %s", file, line)
		}
	}
}

// Without /proc/sys, Go falls back on a listen backlog of 128.
func TestUnitLeavesProcSysVisible(t *testing.T) {
	if strings.Contains(readPage(t, "deploy/systemd/osteon.service"), "\nProcSubset=pid") {
		t.Error("the unit sets ProcSubset=pid")
	}
}

// The image has no /tmp, and osteon import needs a temporary file for a compressed archive.
func TestImageKeepsTemporaryFilesOnItsVolume(t *testing.T) {
	if !strings.Contains(readPage(t, "deploy/Dockerfile"), "\nENV TMPDIR=/data\n") {
		t.Error("the image does not set TMPDIR to its volume")
	}
}
