package main

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"os/exec"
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

// The program and the package take their version from deploy/version.
func TestOneFileHoldsTheVersion(t *testing.T) {
	number := strings.TrimSpace(readPage(t, "VERSION"))
	if name, err := exec.Command("../../deploy/version").Output(); err != nil || !bytes.HasPrefix(name, []byte(number+"+")) {
		t.Errorf("a build that is not the release is named %q (%v); want %s+ and its commit", name, err, number)
	}
	for file, lines := range map[string]string{
		"deploy/helm/osteon/Chart.yaml": "\nversion: " + number + "\nappVersion: \"" + number + "\"\n",
		"docs/release-notes.md":         "\n## " + number + "\n",
	} {
		if !strings.Contains(readPage(t, file), lines) {
			t.Errorf("%s lacks %q, which VERSION asks for", file, lines)
		}
	}
}

// A new installation from the package, the image or the chart requires a token on loopback too.
func TestNewInstallationsRequireAToken(t *testing.T) {
	cfg, _ := checkConfigText(t, readPage(t, "deploy/osteon.yaml"))
	if !cfg.RequiresToken() || cfg.AllowsUnknownAEs() {
		t.Error("deploy/osteon.yaml lets unknown callers in on loopback")
	}
}

func TestUnitDoesNotHinderTheNode(t *testing.T) {
	for setting, harm := range map[string]string{
		"ProcSubset":             "Go falls back on a listen backlog of 128",
		"ProtectSystem":          "a disk becomes read-only at the next start",
		"MemoryDenyWriteExecute": "the JPEG 2000 decoder is interpreted",
	} {
		if strings.Contains(readPage(t, "deploy/systemd/osteon.service"), "\n"+setting+"=") {
			t.Errorf("the unit sets %s, so %s", setting, harm)
		}
	}
}

func TestServeNotifiesSystemd(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	manager, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	systemdNotifier(slog.Default())("two\nlines")
	message := make([]byte, 100)
	n, _, err := manager.ReadFrom(message)
	if got, want := string(message[:n]), "READY=1\nSTATUS=two lines"; got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// The maintainer scripts run in a directory of the test, with stand-ins for the system's programs.
func TestReinstalledPackageRunsAsBefore(t *testing.T) {
	const story = `
		mkdir -p $DPKG_ROOT/bin $DPKG_ROOT/etc/osteon $DPKG_ROOT/run/systemd/system
		for name in adduser install chgrp; do ln -s /bin/true $DPKG_ROOT/bin/$name; done
		printf '#!/bin/sh\ncase $1 in is-active) echo $STATE;; daemon-reload) ;; *) echo $1;; esac' >$DPKG_ROOT/bin/systemctl
		chmod +x $DPKG_ROOT/bin/systemctl
		PATH=$DPKG_ROOT/bin:$PATH
		cd ../../deploy/debian
		sh prerm remove; sh postrm remove; sh postinst configure 1
		sh prerm upgrade; sh postrm upgrade; sh postinst configure 1`
	for state, want := range map[string]string{
		"active":   "stop\nrestart\ntry-restart\n",
		"inactive": "stop\ntry-restart\ntry-restart\n",
	} {
		cmd := exec.Command("sh", "-ec", story)
		cmd.Env = append(os.Environ(), "DPKG_ROOT="+t.TempDir(), "STATE="+state)
		if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("an %s service: got %q, %v; want %q", state, got, err, want)
		}
	}
}

// The image has no /tmp, and osteon import needs a temporary file for a compressed archive.
func TestImageKeepsTemporaryFilesOnItsVolume(t *testing.T) {
	if !strings.Contains(readPage(t, "deploy/Dockerfile"), "\nENV TMPDIR=/data\n") {
		t.Error("the image does not set TMPDIR to its volume")
	}
}
