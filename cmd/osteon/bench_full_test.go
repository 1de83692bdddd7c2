//go:build full

package main

import (
	"path/filepath"
	"testing"

	"osteon/bench"
)

// TestBenchScenarios plays every scenario on a small ring, as short as it can be, and judges no rate.
func TestBenchScenarios(t *testing.T) {
	t.Parallel()
	for _, s := range bench.Scenarios {
		if s.Name == "group" {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			playScenario(t, s.Name)
		})
	}
}

// This scenario stops its rings to fill them. It runs alone, because another test could take their ports then.
func TestBenchScenarioGroup(t *testing.T) { playScenario(t, "group") }

func playScenario(t *testing.T, name string) {
	file := filepath.Join(t.TempDir(), "scenario.json")
	profile, instances := "small", "400"
	if name == "priors" { // dense packs need images, and its lines are slow
		profile, instances = "ct", "4"
	}
	runBench(t, "scenario", name, "-d", "200ms", "--profile", profile, "--nodes", "1", "--instances", instances, "--studies", "10", "--rtt", "2ms", "-o", file)
	report, err := readReport(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Rows)+len(report.Growth) == 0 && name != "priors" || len(report.Findings) == 0 {
		t.Errorf("%d loads and %d findings", len(report.Rows), len(report.Findings))
	}
	for _, f := range report.Findings {
		t.Logf("%s: %s: %s", f.Step, f.What, f.Figure())
	}
}
