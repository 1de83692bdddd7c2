package upload

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/importer/media"
	"osteon/node/admin"
)

func testSolid(s site) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	w := tar.NewWriter(z)
	for _, content := range [][]byte{make([]byte, 3<<20), object(s.T, "ct-small.dcm", "10.1", "P10")} {
		check(s.T, w.WriteHeader(&tar.Header{Name: "x", Size: int64(len(content))}))
		w.Write(content)
	}
	check(s.T, errors.Join(w.Close(), z.Close()))
	files, temp := map[string][]byte{"a.tgz": b.Bytes()}, filepath.Join(s.TempDir(), "new")
	cfg := Config{NewScratch: func() *importer.Scratch { return importer.NewScratch(vfs.Default, temp, rand.Reader) }}
	s.run(cfg, "1 0 1 0 0", folder(s.T, files))
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		s.Errorf("temporary files: %v, %v", left, err)
	}
	s.run(cfg, "0 1 1 0 0", folder(s.T, map[string][]byte{"for-the-node.zip": zipped(s.T, files)}))
}

func testDirectory(s site) {
	files := disc(s.T, "11")
	dir := folder(s.T, files)
	s.run(Config{}, "3 0 3 0 0", filepath.Join(dir, "DICOMDIR"))
	all, _ := filepath.Glob(filepath.Join(dir, "*"))
	s.run(Config{}, "0 3 3 0 0", all...)
	s.run(Config{}, "0 0 0 0 1", filepath.Join(dir, "VIEWER/view.exe"))
	whole := files["DICOMDIR"]
	for _, size := range []int{0, len(whole) / 2, bytes.Index(whole, []byte("\x04\x00\x20\x12"))} {
		files["DICOMDIR"] = whole[:size]
		if text := printed(s.run(Config{}, "0 3 2 0 1", folder(s.T, files))); !strings.Contains(text, "could not be checked") {
			s.Errorf("a DICOMDIR of %d bytes:\n%s", size, text)
		}
	}
}

func testCopies(s site) {
	letter := []byte(strings.Replace(pdf, "1 0", "2 0", 1))
	s.run(toLocal, "1 3 0 0 0", folder(s.T, map[string][]byte{"a": letter, "b": letter, "c": letter, "d": letter}))
}

func testPeople(s site) {
	cfg := Config{Client: admin.Dial(s.dir), Open: os.Open, To: toLocal.To, OnePerson: true}
	files := map[string][]byte{"a": object(s.T, "ct-small.dcm", "12.1", "A", dicom.PatientName, "Mueller^Jo")}
	for _, other := range [][]any{{dicom.PatientName, "Mueller^Al"}, {dicom.PatientName, "Mueller^Jo", dicom.PatientBirthDate, "19990101"}} {
		files["b"] = zipped(s.T, map[string][]byte{"b": object(s.T, "ct-small.dcm", "12.2", "B", other...)})
		if _, err := Run(s.Context(), cfg, []string{folder(s.T, files)}); !errors.Is(err, term.ErrUsage) {
			s.Errorf("%v: got %v", other, err)
		}
		s.run(Config{To: toLocal.To}, "0 0 0 0 1", folder(s.T, map[string][]byte{"b": files["b"]})) // the node refuses it too
	}
	files["b"] = object(s.T, "ct-small.dcm", "12.2", "B", dicom.PatientName, "MULLER^JO^^")
	s.run(cfg, "2 0 0 0 0", folder(s.T, files))
}

func testPassedOver(s site) {
	sum := s.run(Config{}, "0 0 1 0 0", folder(s.T, map[string][]byte{"findings.txt": []byte("text")}))
	if !strings.Contains(printed(sum), "findings.txt") {
		s.Errorf("the file is not named in:\n%s", printed(sum))
	}
	for want, file := range map[importer.Outcome]admin.ImportFile{
		importer.Skipped:    {Name: "a.jpg", Body: strings.NewReader("\xFF\xD8\xFF\xE0"), SkipDocuments: true},
		importer.Incomplete: {Name: "a.exe", Body: strings.NewReader("MZ\x90\x00"), Size: 1 << 20},
	} {
		check(s.T, admin.Dial(s.dir).PreviewImport(s.Context(), file, func(r importer.Result) {
			if r.Outcome != want {
				s.Errorf("%s: got %s, want %s", file.Name, r.Outcome, want)
			}
		}))
	}
}

func TestWarningOfADocumentNamesTheFile(t *testing.T) {
	sum := newSummary(false)
	sum.add(importer.Result{Name: "a.heic", Kind: media.Document, Outcome: importer.Stored, Warning: "viewers cannot show it"})
	text := printed(sum)
	if !strings.Contains(text, "a.heic: viewers cannot show it") || strings.Contains(text, "same person") || sum.Err() != nil {
		t.Errorf("got %v and:\n%s", sum.Err(), text)
	}
}
