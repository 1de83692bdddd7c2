package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"
)

// The results of a stage.
const (
	stagePassed = "passed"
	stageFailed = "FAILED"
	stageNotRun = "not run"
)

// besideNiceness leaves a stage enough processor time to keep within its timeouts.
const besideNiceness = 12

// A stage is one make target and its result.
type stage struct {
	target, result string
	remark         string // why the stage failed or was not run, or what it ran beside
	took, cpu      time.Duration
}

// runStages makes each target in turn, and then prints the result and the time of each. A failed
// stage does not stop the later ones, so one run shows every failure.
//
// An argument A+B+C runs B and then C beside A, at a low priority. Their output follows that of A.
//
// The target lacks-NAME prints what this machine lacks for the stage NAME. If it prints anything,
// the stage is not run. That is an error only with noSkips.
func runStages(w io.Writer, targets []string, noSkips bool) error {
	if len(targets) == 0 {
		return errors.New("name at least one make target after -stages")
	}
	var stages []stage
	began := time.Now()
	for _, group := range targets {
		stages = append(stages, runGroup(w, strings.Split(group, "+"))...)
	}
	byResult := map[string][]string{}
	fmt.Fprintln(w, "== stages")
	for _, s := range stages {
		line := fmt.Sprintf("%-16s %5.0f s %5.0f s of CPU  %-8s %s", s.target, s.took.Seconds(), s.cpu.Seconds(), s.result, s.remark)
		fmt.Fprintln(w, strings.TrimSpace(line))
		byResult[s.result] = append(byResult[s.result], s.target)
	}
	fmt.Fprintf(w, "%-16s %5.0f s\n", "total", time.Since(began).Seconds())
	failed, notRun := strings.Join(byResult[stageFailed], ", "), strings.Join(byResult[stageNotRun], ", ")
	switch {
	case failed != "":
		return fmt.Errorf("these stages failed: %s", failed)
	case notRun != "" && noSkips:
		return fmt.Errorf("these stages must run, and this machine cannot run them: %s", notRun)
	case notRun != "":
		fmt.Fprintf(w, "The check is incomplete. Run these stages on a machine that can: %s\n", notRun)
	}
	return nil
}

// runGroup runs the first target, and beside it the other targets in turn.
func runGroup(w io.Writer, targets []string) []stage {
	stages := make([]stage, len(targets))
	var output bytes.Buffer
	var beside sync.WaitGroup
	beside.Go(func() {
		for i, target := range targets[1:] {
			s := runStage(&output, target, besideNiceness)
			s.remark = cmp.Or(s.remark, "beside "+targets[0])
			stages[1+i] = s
		}
	})
	stages[0] = runStage(w, targets[0], 0)
	beside.Wait()
	fmt.Fprint(w, &output)
	return stages
}

func runStage(w io.Writer, target string, niceness int) stage {
	fmt.Fprintf(w, "== %s\n", target)
	probe := makeCommand("lacks-"+target, 0)
	probe.Env = append(probe.Environ(), "MAKEFLAGS=") // or make --trace would add to the answer
	probe.Stderr = w
	lacks, err := probe.Output()
	if err != nil {
		return stage{target: target, result: stageFailed, remark: fmt.Sprintf("make lacks-%s: %v", target, err)}
	}
	if lacks = bytes.TrimSpace(lacks); len(lacks) > 0 {
		return stage{target: target, result: stageNotRun, remark: "needs " + strings.ReplaceAll(string(lacks), "\n", ", ")}
	}
	began, result := time.Now(), stagePassed
	run := makeCommand(target, niceness)
	run.Stdout, run.Stderr = w, w
	if run.Run() != nil { // make has printed the cause
		result = stageFailed
	}
	var cpu time.Duration
	if ended := run.ProcessState; ended != nil {
		cpu = ended.UserTime() + ended.SystemTime()
	}
	return stage{target: target, result: result, took: time.Since(began), cpu: cpu}
}

func makeCommand(target string, niceness int) *exec.Cmd {
	return exec.Command("nice", "-n", strconv.Itoa(niceness), "make", "--no-print-directory", "--silent", "-j1", target)
}
