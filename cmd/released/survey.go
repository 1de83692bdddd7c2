package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// surveyFiles hold the tests that describe the program. They contain none of the program's code.
var surveyFiles = []string{
	"cmd/osteon/released_test.go",
	"cmd/released/node_test.go",
	"cmd/released/openapi_test.go",
	"cmd/internal/releasetest/surface.go",
}

// checkOut clones the repository in the working directory into dir, as it was at commit.
func checkOut(commit, dir string) error {
	if err := runIn(".", "git", "clone", "--quiet", "--shared", "--no-checkout", ".", dir); err != nil {
		return err
	}
	return runIn(dir, "git", "checkout", "--quiet", "--detach", commit)
}

// survey runs the present surveyFiles on the code in checkout. The tests write their records to dir.
func survey(checkout, dir string) error {
	for _, name := range surveyFiles {
		source, err := os.ReadFile(name)
		if err == nil {
			err = writeBelow(checkout, name, source)
		}
		if err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return runIn(checkout, "go", "test", "-trimpath", "-vet=off", "-run=^TestKeepsReleased",
		"./cmd/osteon", "./cmd/released", "-args", "-released.record="+dir)
}

func writeBelow(dir, name string, data []byte) error {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

func runIn(dir, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return nil
}
