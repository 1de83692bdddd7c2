package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	slowestShown = 15
	// The summary repeats the last messagesShown messages of a failed test, up to messageWidth each. A test
	// may log many after its error.
	messagesShown = 40
	messageWidth  = 300
)

// firstLine matches the first line of each message that a test has logged.
var firstLine = regexp.MustCompile(`(?m)^    \S+\.go:\d+: .*`)

// event is one line of go test -json (go doc cmd/test2json).
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// A report prints one line for each package, and the output of the tests that fail.
type report struct {
	w              io.Writer
	output         map[string]map[string][]string // of unfinished tests, by package and test
	passed, failed int
	skipped        []string
	lastWords      []string // of the failed tests, whose causes would drown in the logs of their nodes
	finished       []event  // top-level tests
}

func newReport(w io.Writer) *report {
	return &report{w: w, output: map[string]map[string][]string{}}
}

func (r *report) read(events io.Reader) error {
	for dec := json.NewDecoder(events); ; {
		var e event
		if err := dec.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			io.Copy(r.w, events) // or go test would block on its pipe
			return err
		}
		r.add(e)
	}
}

func (r *report) add(e event) {
	if r.output[e.Package] == nil {
		r.output[e.Package] = map[string][]string{}
	}
	tests := r.output[e.Package]
	switch {
	case e.Action == "build-output":
		fmt.Fprint(r.w, e.Output)
	case e.Action == "output" && !strings.HasPrefix(e.Output, "=== "):
		tests[e.Test] = append(tests[e.Test], e.Output)
	case e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case e.Test == "":
		r.endPackage(e, tests)
	default:
		r.endTest(e, strings.Join(tests[e.Test], ""))
		delete(tests, e.Test)
	}
}

func (r *report) endTest(e event, output string) {
	switch e.Action {
	case "pass":
		r.passed++
		// go test gives a crash to the test that has just passed, whichever goroutine caused it.
		if strings.Contains(output, "\npanic: ") || strings.Contains(output, "\nfatal error: ") {
			fmt.Fprint(r.w, output)
		}
	case "fail":
		r.failed++
		r.showFailure(e.Package, e.Test, output)
	case "skip":
		r.skipped = append(r.skipped, output)
	}
	if !strings.Contains(e.Test, "/") {
		r.finished = append(r.finished, e)
	}
}

// showFailure prints the output of a test that failed or never finished, and keeps its last
// messages for the summary. test is empty for the package's own output.
func (r *report) showFailure(pkg, test, output string) {
	fmt.Fprint(r.w, output)
	if test == "" {
		return
	}
	r.lastWords = append(r.lastWords, fmt.Sprintf("did not pass: %s %s\n", pkg, test))
	messages := firstLine.FindAllString(output, -1)
	for _, m := range messages[max(0, len(messages)-messagesShown):] {
		r.lastWords = append(r.lastWords, fmt.Sprintf("%.*s\n", messageWidth, m))
	}
}

// endPackage prints the package's result. After a panic or a timeout the cause is in the output of
// a test that never finished, so a failed package prints all output that is left.
func (r *report) endPackage(e event, tests map[string][]string) {
	switch own := tests[""]; {
	case e.Action == "fail":
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(tests))) {
			r.showFailure(e.Package, test, strings.Join(tests[test], ""))
		}
	case e.Action == "pass" && len(own) > 0:
		fmt.Fprint(r.w, own[len(own)-1])
	}
}

func (r *report) summarize() {
	slices.SortFunc(r.finished, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintln(r.w, "slowest tests:")
	for _, e := range r.finished[:min(slowestShown, len(r.finished))] {
		fmt.Fprintf(r.w, "%6.0f s  %s %s\n", e.Elapsed, e.Package, e.Test)
	}
	fmt.Fprint(r.w, strings.Join(r.skipped, ""), strings.Join(r.lastWords, ""))
	fmt.Fprintf(r.w, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, len(r.skipped))
}
