package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Every table goes through table.go, which escapes its cells.
func TestNoOtherTableWriter(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d source files: %v", len(files), err)
	}
	for _, file := range files {
		if file == "table.go" || strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(source, []byte(`"text/tabwriter"`)) {
			t.Errorf("%s imports text/tabwriter: use newTable", file)
		}
	}
}
