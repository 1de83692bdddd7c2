//go:build full

package wrap

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"osteon/dicomsvc/dicom"
)

// TestObjectsAreValid has dciodvfy check every kind of object, for every kind of target.
func TestObjectsAreValid(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("dciodvfy"); err != nil {
		t.Skip("dciodvfy is not installed")
	}
	iods := map[string]string{
		encapsulatedPDF: "EncapsulatedPDF", encapsulatedCDA: "EncapsulatedCDA", secondaryCapture: "SCImage",
		videoPhotographic: "VideoPhotographicImage", rawData: "RawData",
	}
	name := filepath.Join(t.TempDir(), "object.dcm")
	for _, target := range []Target{patient, orderTarget(), {Study: dicom.ItemWith(dicom.StudyInstanceUID, "1.2.8")}} {
		for _, s := range samples() {
			if s.syntax == dicom.HEVCMP51 || s.syntax == hevcMain10 {
				continue // Debian's dciodvfy cannot read these transfer syntaxes
			}
			first := must(New(target, s.name, bytes.NewReader(s.file), int64(len(s.file))))
			for n := range min(2, first.Pages()) {
				o := first.Page(n + 1)
				must(0, os.WriteFile(name, must(io.ReadAll(must(o.Part10()))), 0o600))
				out, err := exec.Command("dciodvfy", name).CombinedOutput()
				if err != nil || !bytes.Contains(out, []byte(iods[o.SOPClassUID])) || bytes.Contains(out, []byte("Error")) {
					t.Errorf("%s, page %d: dciodvfy: %v\n%s", s.name, n+1, err, out)
				}
			}
		}
	}
}
