package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/phantom/phantomtest"
)

func TestDemoOnceAccountsForEveryFile(t *testing.T) {
	// Not parallel: the demo's six nodes keep the default of ack.wait.
	files := phantomtest.Files(t)
	instances, ct := len(files), files["head-ct/1"]
	files["README"] = []byte("These files came on a CD.\n")
	files["DICOMDIR"] = dicom.AppendMeta(nil, devring.DICOMDIRClass, "2.25.1", dicom.ExplicitVRLittleEndian, "2.25.2", "", "")
	files["z/copy"] = ct
	files["z/edited"] = append(bytes.Clone(ct[:len(ct)-1]), ct[len(ct)-1]^1)
	want := map[string]string{"README": devring.SkipNotDICOM, "DICOMDIR": devring.SkipDICOMDIR, "copy": devring.SkipDuplicate, "edited": devring.SkipDuplicate}

	cmd := exec.CommandContext(t.Context(), osteonBinary(t), "demo", "--once", "--json", "--from", phantomtest.Folder(t, files))
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "OSTEON_DIR=", "TMPDIR="+filepath.Join(cmd.Dir, strings.Repeat("long", 30)))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s%s", err, out, &stderr)
	}
	var result devring.DemoResult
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
