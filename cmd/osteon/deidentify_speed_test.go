//go:build full && long

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

// TestDeidentifiedExportSpeed exports one sealed study plain and de-identified in turn, and compares
// the median times.
func TestDeidentifiedExportSpeed(t *testing.T) {
	const images, rounds, shareMin = 400, 7, 0.7
	r := startRing(t, 1, 1)
	n, out := r.nodes[0], filepath.Join(t.TempDir(), "out")
	var study []instance
	for i := range images {
		in := noiseInstance(1, 1, i+1, speedBytes, 27)
		d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		d.SetStrings(dicom.ImageType, "ORIGINAL", "PRIMARY", "AXIAL")
		study = append(study, encoded(in, d))
	}
	if err := storeStudy(t.Context(), n, study); err != nil {
		t.Fatal(err)
	}
	r.awaitStudy(n, study[0].study)
	if got := osteon(t, "study", "seal", study[0].study, "--dir", n.Dir); got.code != exitOK {
		t.Fatal(got.err)
	}
	var seconds [2][]float64
	for range rounds {
		for i, flag := range []string{"--deidentify=false", "--deidentify"} {
			began := time.Now()
			got := osteon(t, "export", study[0].study, flag, "--out", out, "--dir", n.Dir)
			seconds[i] = append(seconds[i], time.Since(began).Seconds())
			if files, _ := os.ReadDir(out); got.code != exitOK || len(files) != images {
				t.Fatalf("export %s wrote %d files: %s", flag, len(files), got.err)
			}
			if err := os.RemoveAll(out); err != nil {
				t.Fatal(err)
			}
		}
	}
	rate := func(times []float64) float64 { slices.Sort(times); return images * speedBytes / 1e6 / times[rounds/2] }
	plain, clean := rate(seconds[0]), rate(seconds[1])
	t.Logf("plain %.0f MB/s, de-identified %.0f MB/s (%.0f %%)", plain, clean, 100*clean/plain)
	if clean < shareMin*plain {
		t.Errorf("the de-identified export reached %.0f %% of the plain one, want %.0f %%", 100*clean/plain, 100*shareMin)
	}
}
