//go:build full

package phantom

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestDciodvfyFindsNoError(t *testing.T) {
	if _, err := exec.LookPath("dciodvfy"); err != nil {
		t.Fatalf("dciodvfy is needed (Debian package dicom3tools): %v", err)
	}
	path := filepath.Join(t.TempDir(), "object.dcm")
	for _, o := range Objects() {
		// The slices of a series differ only in numbers and pixels, so every tenth one is checked.
		if !strings.HasSuffix(o.Name, "1.dcm") {
			continue
		}
		if err := os.WriteFile(path, written(t, o), 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("dciodvfy", path).CombinedOutput()
		if err != nil || strings.Contains(string(out), "Error") {
			t.Errorf("%s: %v\n%s", o.Name, err, out)
		}
	}
}
