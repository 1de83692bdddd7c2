//go:build full

package dicom

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// verdicts reads what other software said of each file: Orthanc's status and dcmdump's result.
func verdicts(t testing.TB) map[string][2]string {
	raw := corpus.Read(t, "peer_verdicts.tsv")
	m := map[string][2]string{}
	for _, line := range strings.Split(string(raw), "\n")[1:] {
		if f := strings.Split(line, "\t"); len(f) >= 4 {
			m[f[0]] = [2]string{f[1], f[3]}
		}
	}
	return m
}

// TestCorpus reads every file of the corpus: what both Orthanc and DCMTK take is taken.
func TestCorpus(t *testing.T) {
	peers := verdicts(t)
	taken := 0
	for _, rel := range corpus.Files(t) {
		s, err := scan(corpus.Read(t, rel))
		peer := peers[rel]
		both := strings.HasPrefix(peer[0], "200") && peer[1] == "ok"
		end := "ok"
		switch {
		case err == nil:
			taken++
			end = corpusEnd(s)
			corpusFrames(t, rel, s)
		case errors.Is(err, ErrTruncated), errors.Is(err, ErrMalformed), errors.Is(err, ErrLimit), errors.Is(err, ErrNotDICOM):
			end = err.Error()
		default:
			t.Errorf("%s: error of no kind: %v", rel, err)
		}
		if both && err != nil {
			t.Errorf("%s: both peers take it: %v", rel, err)
		}
		if !both && err == nil || err != nil {
			t.Logf("%-90s orthanc %-18q dcmdump %-5q us: %s", rel, peer[0], peer[1], end)
		}
	}
	t.Logf("%d taken", taken)
}

func corpusEnd(s *Scanner) string {
	f, err := ExtractFacts(s.header)
	end := "ok"
	if err != nil {
		end += " " + err.Error()
	}
	if s.Frames() != nil {
		end += fmt.Sprintf(" frames %d of %d %s", s.Frames().Len(), f.Frames, s.Frames().Reason())
	}
	return end
}

// corpusFrames checks that every frame can be told apart and lies within the data set.
func corpusFrames(t *testing.T, rel string, s *Scanner) {
	table := s.Frames()
	if table == nil {
		return
	}
	checkFrames(t, table, s.Offset())
	if n := numberOfFrames(s.header); table.Len() != n && !table.Video() {
		t.Errorf("%s: %d frames of %d: %s", rel, table.Len(), n, table.Reason())
	}
}

// TestGenerated runs the generator on the standard's tables, which lie beside the corpus, and wants the committed files.
func TestGenerated(t *testing.T) {
	tables := filepath.Join(corpus.Dir(t), "..", "standard")
	if _, err := os.Stat(tables); err != nil {
		t.Skipf("no corpus of the standard's tables beside the DICOM files: %v", err)
	}
	dir := t.TempDir()
	if out, err := exec.Command("go", "run", "gen.go", tables, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, name := range []string{"tags_gen.go", "dict_gen.go", "sopclass_gen.go"} {
		want, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not what gen.go makes: run it again (%v)", name, err)
		}
	}
}

// TestCharsetFilesOfCorpus reads the character set examples as other software wrote them.
func TestCharsetFilesOfCorpus(t *testing.T) {
	for _, c := range charsetFiles {
		c.check(t, corpus.Read(t, "pydicom/"+c.name+".dcm"))
	}
}
