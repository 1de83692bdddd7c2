//go:build full

package dicomtest

import (
	"bytes"
	"os/exec"
	"testing"
)

func TestSamplesAreValid(t *testing.T) {
	for _, name := range samples {
		out, err := exec.Command("dciodvfy", File(t, name)).CombinedOutput()
		if err != nil || bytes.Contains(out, []byte("Error")) {
			t.Errorf("dciodvfy (Debian package dicom3tools) on %s: %v\n%s", name, err, out)
		}
	}
}
