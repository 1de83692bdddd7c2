package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/phantom"
)

// readSamples returns the DICOM files under dir. It fails if one of them is unreadable.
func readSamples(dir string) ([]sample, error) {
	set, err := scanSamples(context.Background(), dir)
	if failed := failedFiles(set.skipped); err == nil && len(failed) > 0 {
		err = errors.New(failed[0].String())
	}
	return set.samples, err
}

// phantomFiles returns the first instance of each phantom series, under names without an extension.
func phantomFiles(t *testing.T) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, o := range phantom.Objects() {
		if name, ok := strings.CutSuffix(o.Name, "-001.dcm"); ok {
			var file bytes.Buffer
			if err := o.Write(&file); err != nil {
				t.Fatal(err)
			}
			files[name] = file.Bytes()
		}
	}
	return files
}

func demoFolder(t *testing.T, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestDemoOnceAccountsForEveryFile(t *testing.T) {
	files := phantomFiles(t)
	instances, ct := len(files), files["head-ct/1"]
	files["README"] = []byte("These files came on a CD.\n")
	files["DICOMDIR"] = dicom.AppendMeta(nil, dicomdirClass, "2.25.1", dicom.ExplicitVRLittleEndian, "2.25.2", "", "")
	files["z/copy"] = ct
	files["z/edited"] = append(bytes.Clone(ct[:len(ct)-1]), ct[len(ct)-1]^1)
	want := map[string]string{"README": skipNotDICOM, "DICOMDIR": skipDICOMDIR, "copy": skipDuplicate, "edited": skipDuplicate}

	cmd := exec.CommandContext(t.Context(), osteonBinary(t), "demo", "--once", "--json", "--from", demoFolder(t, files))
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "OSTEON_DIR=", "TMPDIR="+filepath.Join(cmd.Dir, strings.Repeat("long", 30)))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	var result demoResult
	if err := json.Unmarshal(out, &result); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if result.Studies != 5 || result.Instances != instances || result.LostSite != "a" || len(result.Nodes) != 6 || strings.Join(result.ReadAt, " ") != "b1 b2 c1 c2" {
		t.Errorf("want %d instances of 5 studies, read at sites b and c: %s", instances, out)
	}
	got := map[string]string{}
	for _, f := range result.Skipped {
		got[filepath.Base(f.Path)] = f.Kind
	}
	if !maps.Equal(got, want) {
		t.Errorf("skipped %v, want %v", got, want)
	}
	for _, n := range result.Nodes {
		if _, err := os.Stat(filepath.Dir(n.Dir)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory of node %s was not deleted: %v", n.ID, err)
		}
		if syscall.Kill(n.PID, 0) == nil {
			t.Errorf("node %s still runs", n.ID)
		}
	}
}

func TestDemoReportsRefusalsAndWrongDigests(t *testing.T) {
	files := phantomFiles(t)
	mr := files["brain-mr/1"]
	samples, err := readSamples(demoFolder(t, map[string][]byte{"cut": mr[:len(mr)-1000], "whole": files["brain-mr/2"]}))
	if err != nil {
		t.Fatal(err)
	}
	first := startRing(t, 1, 1).nodes[0]
	n := &devNode{ID: first.ID, AET: first.AET, DIMSE: first.DIMSE}
	r := &devRing{g: &Globals{JSON: true}, Nodes: []*devNode{n}}
	stored, refused, err := r.storeAll(t.Context(), byStudy(samples))
	if err != nil || len(stored) != 1 || len(failedFiles(refused)) != 1 || filepath.Base(refused[0].Path) != "cut" {
		t.Fatalf("stored %v, refused %v: %v", stored, refused, err)
	}
	if _, err := r.readAll(t.Context(), n, byStudy(stored)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.readAll(t.Context(), n, byStudy(samples)); err == nil {
		t.Error("a missing instance was not noticed")
	}
	stored[0].digest[0]++
	if _, err := r.readAll(t.Context(), n, byStudy(stored)); err == nil {
		t.Error("a different digest was not noticed")
	}
}

func TestDemoScansByContent(t *testing.T) {
	ct := phantomFiles(t)["head-ct/1"]
	dir := demoFolder(t, map[string][]byte{"image.txt": ct, "cut.dcm": ct[:501], "empty.dcm": nil, "bell\a": []byte("not an image")})
	link := filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Symlink(dir, link), os.Symlink(dir, filepath.Join(dir, "loop")), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600)); err != nil {
		t.Fatal(err)
	}
	set, err := scanSamples(t.Context(), link)
	if err != nil || len(set.samples) != 1 {
		t.Fatalf("found %v: %v", set.samples, err)
	}
	if s := set.samples[0]; s.digest != sha256.Sum256(ct[s.offset:]) || !bytes.HasPrefix(ct[s.offset:], []byte{8, 0}) {
		t.Errorf("offset %d or the digest is not that of the data set", s.offset)
	}
	if got, want := countSkipped(set.skipped), "3 not DICOM, 1 linked directory, 1 unreadable"; got != want {
		t.Errorf("skipped %s, want %s", got, want)
	}
	if line := set.skipped[0].String(); !strings.Contains(line, `bell\a`) {
		t.Errorf("a control character is not escaped: %q", line)
	}
	if _, err := scanSamples(t.Context(), demoFolder(t, map[string][]byte{"a.dcm": []byte("only some text")})); !errors.Is(err, errUsage) {
		t.Errorf("a directory without DICOM files: %v", err)
	}
}

func TestDemoPrefersAPortAndSaysWhenItIsTaken(t *testing.T) {
	if got := defaultPorts(); !maps.Equal(got, map[string]int{"DIMSE": 11112, "HTTP": 8104, "link": 7400}) {
		t.Errorf("the default ports are %v", got)
	}
	taken, err := holdPort()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	r := &devRing{g: &Globals{stdout: &out}, preferred: map[string]int{"HTTP": taken.number}}
	other, err := r.choosePort("HTTP")
	if err != nil {
		t.Fatal(err)
	}
	defer other.release()
	if other.number == taken.number || !strings.Contains(out.String(), "is in use") {
		t.Errorf("port %d is taken; chose %d and said %q", taken.number, other.number, &out)
	}
	taken.release()
	syscall.Close(taken.claim)
	free, err := r.choosePort("HTTP")
	if err != nil {
		t.Fatal(err)
	}
	defer free.release()
	if free.number != taken.number {
		t.Errorf("port %d is free, but %d was chosen", taken.number, free.number)
	}
}
