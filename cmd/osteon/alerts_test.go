//go:build full

package main

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// Prometheus tells of each site when it is about to be 80, 90 and 95 % full, whichever of its disks fills.
func TestAlertsTellOfFullSites(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Fatal("promtool is missing: run make deps")
	}
	if out, err := exec.Command(promtool, "test", "rules", filepath.Join("testdata", "alerts.yaml")).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// Every check behind osteon_node_concern raises an alert, and a forwarded request does so at once.
func TestAlertsTellOfConcerns(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Fatal("promtool is missing: run make deps")
	}
	if out, err := exec.Command(promtool, "test", "rules", filepath.Join("testdata", "alerts-concerns.yaml")).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
