//go:build full

package upload

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestImagesOfXorriso(t *testing.T) {
	s := newSite(t)
	dir, want := folder(t, disc(t, "9")), "3 0 3 0 0"
	for _, options := range [][]string{{"--norock"}, {"-J"}, {"-R", "-iso-level", "3"}} {
		image := filepath.Join(t.TempDir(), "disc.iso")
		if out, err := exec.Command("xorriso", append(append([]string{"-as", "mkisofs"}, options...), "-o", image, dir)...).CombinedOutput(); err != nil {
			t.Fatalf("xorriso: %v\n%s", err, out)
		}
		s.run(Config{}, want, image)
		want = "0 3 3 0 0"
		content, err := os.ReadFile(image)
		check(t, err)
		s.run(Config{}, want, folder(t, map[string][]byte{"disc.zip": zipped(t, map[string][]byte{"disc.iso": content})}))
	}
}
