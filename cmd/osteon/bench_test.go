package main

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// However a run ends, its archives do not go on; and unless it is killed, their data go too.
func TestBenchLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	if signal.Ignored(syscall.SIGHUP) { // under nohup; a child would ignore it too, unless it is caught here
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	// A run that a signal ends gets so many rounds that it cannot end first. A run whose output is
	// closed goes on to its end, which may come before the test has listed its processes.
	const endless = 1000
	for _, c := range []struct {
		name    string
		end     func(cmd *exec.Cmd, output io.Closer) error
		removes bool
		rounds  int
	}{
		{"nobody reads its output", func(_ *exec.Cmd, output io.Closer) error { return output.Close() }, true, 1},
		{"its terminal goes", func(cmd *exec.Cmd, _ io.Closer) error { return cmd.Process.Signal(syscall.SIGHUP) }, true, endless},
		{"it is killed", func(cmd *exec.Cmd, _ io.Closer) error { return cmd.Process.Kill() }, false, endless},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, err := os.MkdirTemp("", "left") // t.TempDir is too long for the name of a socket
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(dir)
			cmd := exec.CommandContext(t.Context(), osteonBinary(t), "bench", "peers", "--dir", dir, "--only", "--sites", "1", "--profile", "small", "--loads", "store,small", "--associations", "1", "-d", "100ms",
				"--rounds", strconv.Itoa(c.rounds))
			output, err := cmd.StderrPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			said, err := bufio.NewReader(output).ReadString('\n')
			running := c.rounds != endless
			for wait := newPatience(time.Minute); err == nil && !running && !wait.over(); { // each round starts its own ring
				running = len(processesIn(dir)) >= 3
			}
			if err != nil || !running {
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
	cmd := exec.CommandContext(t.Context(), osteonBinary(t), append([]string{"bench"}, args...)...)
	var out, progress bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &progress
	if err := cmd.Run(); err != nil {
		t.Fatalf("osteon bench %s: %v\n%s%s", strings.Join(args, " "), err, &out, &progress)
	}
	return out.String()
}
