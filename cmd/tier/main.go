// Command tier runs one tier of the tests and prints a short report.
//
//	tier [-tag TAG] [-no-skips] -- GO-TEST-FLAGS... PACKAGES...
//	tier -stages [-no-skips] MAKE-TARGETS...
//
// Without -tag it runs the tests that have no build tag. With -tag full or -tag long it runs only
// the tests that the tag adds, so that no test runs twice. The report names every skipped test and
// the slowest ones. With -no-skips a skipped test fails the run. docs/testing.md describes the tiers.
//
// With -stages it runs make targets, and prints the result and the time of each.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	tag := flag.String("tag", "", "run only the tests that this build tag adds: full or long")
	noSkips := flag.Bool("no-skips", false, "fail when a test is skipped or a stage cannot run")
	stages := flag.Bool("stages", false, "run the named make targets, and print the time of each")
	flag.Parse()
	var err error
	if *stages {
		err = runStages(os.Stdout, flag.Args(), *noSkips)
	} else {
		err = run(*tag, *noSkips, flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "tier:", err)
		os.Exit(1)
	}
}

func run(tag string, noSkips bool, args []string) error {
	if tag != "" {
		var err error
		if args, err = selectTagged(tag, args); err != nil {
			return err
		}
	}
	test := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	test.Stderr = os.Stderr
	events, err := test.StdoutPipe()
	if err != nil {
		return err
	}
	if err := test.Start(); err != nil {
		return err
	}
	r := newReport(os.Stdout)
	readErr := r.read(events)
	testErr := test.Wait()
	r.summarize()
	switch {
	case readErr != nil || testErr != nil:
		return fmt.Errorf("go test: %w", errors.Join(readErr, testErr))
	case noSkips && len(r.skipped) > 0:
		return errors.New("no test of this tier may skip; move the skipped tests to a file with the build tag full")
	case r.passed == 0:
		return errors.New("no test ran")
	}
	return nil
}

// selectTagged rewrites the arguments of go test so that it runs only the tests that tag adds.
func selectTagged(tag string, args []string) ([]string, error) {
	without, ok := map[string]string{"full": "", "long": "full"}[tag]
	if !ok {
		return nil, fmt.Errorf("unknown tag %q: use full or long", tag)
	}
	with := strings.TrimPrefix(without+","+tag, ",")
	isPattern := func(arg string) bool { return strings.HasPrefix(arg, "./") }
	flags := slices.DeleteFunc(slices.Clone(args), isPattern)
	patterns := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return !isPattern(arg) })
	packages, tests, err := addedTests(without, with, patterns)
	if err != nil {
		return nil, err
	}
	if len(tests) == 0 {
		return nil, fmt.Errorf("the tag %s adds no test to %s", tag, strings.Join(patterns, " "))
	}
	return slices.Concat([]string{"-tags", with, "-run", "^(" + strings.Join(tests, "|") + ")$"}, flags, packages), nil
}
