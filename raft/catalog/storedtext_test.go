package catalog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The catalog copies these refusals into the rows of erasures and aborted seals. Replicas compare
// their rows, so nodes of different releases must write the same words.
func TestStoredRefusalsKeepTheirWords(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var source strings.Builder
	files, _ := filepath.Glob("*.go") // the pattern is valid
	for _, path := range files {
		if !strings.HasSuffix(path, "_test.go") {
			source.WriteString(read(path))
		}
	}
	for line := range strings.Lines(read("testdata/stored-refusals.txt")) {
		if !strings.Contains(source.String(), strings.TrimSpace(line)) {
			t.Errorf("this stored text may change only with a new catalog edition: %s", line)
		}
	}
}
