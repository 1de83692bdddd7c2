//go:build full

package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicomtest/corpus"
)

// TestBench runs the benchmark program as a person would, without judging any rate: against a node that runs, with every
// byte compared, and on archives of its own, Orthanc among them where it is installed.
func TestBench(t *testing.T) {
	t.Parallel()
	files := corpus.Samples(t)
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	receiver := fmt.Sprintf("127.0.0.1:%d", port)
	r := startRing(t, 1, 1, "--seal-quiet", "1s", "--ae", "BENCHHERE="+receiver)
	n := r.nodes[0]
	r.awaitReady(n)
	osteon := func(args ...string) string { return runBench(t, args...) }
	web := "http://" + strings.TrimPrefix(n.HTTP, "http://") + "/dicom-web"
	osteon("store", "--dimse", n.DIMSE, "--profile", "small", "-w", "2", "--window", "4", "-n", "40")
	osteon("store", "--web", web, "--profile", "small", "--seed", "2", "--batch", "20", "-n", "2")
	osteon("store", "--dimse", n.DIMSE, "--from", files, "-n", "22")
	for _, args := range [][]string{
		{"retrieve", "--dimse", n.DIMSE, "--verify", "--from", files}, {"retrieve", "--dimse", n.DIMSE, "--verify", "--from", files, "--move", "BENCHHERE", "--receive", receiver},
		{"view", "--web", web, "--of", "frame", "--verify", "--from", files}, {"query", "--web", web, "--search", "name-prefix", "--from", files},
	} {
		osteon(append(args, "--stored", "22", "-n", "14")...)
	}
	for _, args := range [][]string{
		{"retrieve", "--dimse", n.DIMSE, "--verify"}, {"retrieve", "--dimse", n.DIMSE, "--verify", "--series", "--move", "BENCHHERE", "--receive", receiver}, {"retrieve", "--web", web, "--verify", "--seed", "2"},
		{"query", "--dimse", n.DIMSE, "--search", "name-prefix"}, {"query", "--web", web, "--search", "date-range"}, {"view", "--web", web, "--of", "frame", "--verify"},
		{"view", "--web", web, "--of", "study-metadata", "--verify"},
	} {
		if out := osteon(append(args, "--profile", "small", "--stored", "40", "-n", "5")...); !strings.Contains(out, "p99 ms") {
			t.Errorf("%v printed no table:\n%s", args, out)
		}
	}

	file := filepath.Join(t.TempDir(), "peers.json")
	osteon("peers", "--profile", "small", "--sites", "1", "-d", "200ms", "--catalog", "40", "-o", file)
	report, err := readReport(file)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]int{}
	for _, row := range report.Rows {
		rows[row.Target]++
		if row.Errors > 0 || row.Operations == 0 {
			t.Errorf("%s, %s: %d done, %d errors: %s", row.Target, row.Scenario, row.Operations, row.Errors, row.FirstError)
		}
	}
	if rows["osteon, one node"] < 19 || rows["bare"] < 6 || rows["checked"] < 6 {
		t.Errorf("rows of each archive: %v", rows)
	}
	if out := osteon("plan", "--studies-per-year", "100000", "--rates", file); !strings.Contains(out, "This assumes that") {
		t.Errorf("bench plan printed\n%s", out)
	}
}
