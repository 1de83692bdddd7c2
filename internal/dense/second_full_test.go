//go:build full

package dense

import (
	"os/exec"
	"testing"
)

// The second decoder follows docs/dense-format.md, and shares no code with this package.
func TestTheSecondDecoderReadsTheGoldenFile(t *testing.T) {
	content, err := exec.CommandContext(t.Context(), "python3", "testdata/decode.py", goldenPath).Output()
	if err != nil || sumOf(content) != string(readFile(t, goldenSumPath)) {
		t.Errorf("the content differs: %v", err)
	}
}
