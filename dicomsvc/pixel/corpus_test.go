//go:build full

package pixel

import (
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// corpusPaths returns the paths of all files of the corpus.
func corpusPaths(t testing.TB) []string {
	t.Helper()
	paths := corpus.Files(t)
	for i, name := range paths {
		paths[i] = corpus.Path(t, name)
	}
	return paths
}

// TestRLEOfSegmentation compares a segmentation in RLE with the same one deflated.
//
// Behaviour 37.
func TestRLEOfSegmentation(t *testing.T) {
	rle, _, err := load(t, corpus.Path(t, "pydicom-data/liver_rle.dcm"))
	if err != nil {
		t.Fatal(err)
	}
	deflated, _, err := load(t, corpus.Path(t, "pydicom-data/liver_deflate.dcm"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range deflated.Len() {
		want, err := deflated.Frame(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		got, err := rle.Frame(t.Context(), i)
		if err != nil {
			t.Errorf("frame %d: %v", i+1, err)
		} else if _, n := differ(got, want); n > 0 {
			t.Errorf("frame %d: %d pixels differ from the same image deflated", i+1, n)
		}
	}
}
