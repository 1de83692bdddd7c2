package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"osteon/bench"
)

// TestBench runs the benchmark program as a person would, without judging any rate: against a node that runs, with every
// byte compared, and on archives of its own, Orthanc among them where it is installed.
func TestBench(t *testing.T) {
	t.Parallel()
	port, err := freePort()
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
	const files = "../../testdata/samples"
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

// However a run ends, its archives do not go on; and unless it is killed, their data go too.
func TestBenchLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		end     func(cmd *exec.Cmd, output io.Closer) error
		removes bool
	}{
		{"nobody reads its output", func(_ *exec.Cmd, output io.Closer) error { return output.Close() }, true},
		{"its terminal goes", func(cmd *exec.Cmd, _ io.Closer) error { return cmd.Process.Signal(syscall.SIGHUP) }, true},
		{"it is killed", func(cmd *exec.Cmd, _ io.Closer) error { return cmd.Process.Kill() }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, err := os.MkdirTemp("", "left") // t.TempDir is too long for the name of a socket
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(dir)
			cmd := exec.CommandContext(t.Context(), osteonBinary(t), "bench", "peers", "--dir", dir, "--only", "--sites", "1", "--profile", "small", "--loads", "store,small", "--associations", "1", "-d", "100ms")
			output, err := cmd.StderrPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			if said, err := bufio.NewReader(output).ReadString('\n'); err != nil || len(processesIn(dir)) < 3 {
				t.Fatalf("processes %v, want bench, dev and a node: %q, %v", processesIn(dir), said, err)
			}
			if err := c.end(cmd, output); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait() // well or not
			for until := time.Now().Add(time.Minute); len(processesIn(dir)) > 0; time.Sleep(50 * time.Millisecond) {
				if time.Now().After(until) {
					t.Errorf("processes %v go on", processesIn(dir))
					for _, pid := range processesIn(dir) {
						_ = syscall.Kill(pid, syscall.SIGKILL)
					}
				}
			}
			if left, err := os.ReadDir(dir); c.removes && (err != nil || len(left) > 0) {
				t.Errorf("%v is left, %v", left, err)
			}
		})
	}
}

// processesIn lists the processes whose command lines name a directory.
func processesIn(dir string) (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if line, _ := os.ReadFile(file); bytes.Contains(line, []byte(dir)) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// runBench runs `osteon bench` to its end, which must be good, and returns what it printed.
func runBench(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, osteonBinary(t), append([]string{"bench"}, args...)...)
	var out, progress bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &progress
	if err := cmd.Run(); err != nil {
		t.Fatalf("osteon bench %s: %v\n%s%s", strings.Join(args, " "), err, &out, &progress)
	}
	return out.String()
}

// TestBenchScenarios plays every scenario on a small ring, as short as it can be, and judges no rate.
func TestBenchScenarios(t *testing.T) {
	t.Parallel()
	for _, s := range bench.Scenarios {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "scenario.json")
			runBench(t, "scenario", s.Name, "-d", "200ms", "--profile", "small", "--nodes", "1", "--instances", "400", "--studies", "10", "--rtt", "2ms", "-o", file)
			report, err := readReport(file)
			if err != nil {
				t.Fatal(err)
			}
			if len(report.Rows) == 0 || len(report.Findings) == 0 {
				t.Errorf("%d loads and %d findings", len(report.Rows), len(report.Findings))
			}
			for _, f := range report.Findings {
				t.Logf("%s: %s: %s", f.Step, f.What, f.Figure())
			}
		})
	}
}
