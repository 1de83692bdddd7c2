package devring

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/phantom/phantomtest"
	"osteon/node"
	"osteon/node/config"
)

func TestDemoReportsRefusalsAndWrongDigests(t *testing.T) {
	files := phantomtest.Files(t)
	mr := files["brain-mr/1"]
	set, err := scanSamples(t.Context(), phantomtest.Folder(t, map[string][]byte{"cut": mr[:len(mr)-1000], "whole": files["brain-mr/2"]}))
	if err != nil || len(failedFiles(set.Skipped)) > 0 {
		t.Fatal(err, set.Skipped)
	}
	samples, n := set.Samples, serveNode(t)
	r := &devRing{g: Options{JSON: true}, Nodes: []*devNode{n}}
	stored, refused, err := r.storeAll(t.Context(), ByStudy(samples))
	if err != nil || len(stored) != 1 || len(failedFiles(refused)) != 1 || filepath.Base(refused[0].Path) != "cut" {
		t.Fatalf("stored %v, refused %v: %v", stored, refused, err)
	}
	if _, err := r.readAll(t.Context(), n, ByStudy(stored)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.readAll(t.Context(), n, ByStudy(samples)); err == nil {
		t.Error("a missing instance was not noticed")
	}
	stored[0].Digest[0]++
	if _, err := r.readAll(t.Context(), n, ByStudy(stored)); err == nil {
		t.Error("a different digest was not noticed")
	}
}

func TestDemoScansByContent(t *testing.T) {
	ct := phantomtest.Files(t)["head-ct/1"]
	dir := phantomtest.Folder(t, map[string][]byte{"image.txt": ct, "cut.dcm": ct[:501], "empty.dcm": nil, "bell\a": []byte("not an image")})
	link := filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Symlink(dir, link), os.Symlink(dir, filepath.Join(dir, "loop")), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600)); err != nil {
		t.Fatal(err)
	}
	set, err := scanSamples(t.Context(), link)
	if err != nil || len(set.Samples) != 1 {
		t.Fatalf("found %v: %v", set.Samples, err)
	}
	if s := set.Samples[0]; s.Digest != sha256.Sum256(ct[s.Offset:]) || !bytes.HasPrefix(ct[s.Offset:], []byte{8, 0}) {
		t.Errorf("offset %d or the digest is not that of the data set", s.Offset)
	}
	if got, want := countSkipped(set.Skipped), "3 not DICOM, 1 linked directory, 1 unreadable"; got != want {
		t.Errorf("skipped %s, want %s", got, want)
	}
	if line := set.Skipped[0].String(); !strings.Contains(line, `bell\a`) {
		t.Errorf("a control character is not escaped: %q", line)
	}
	if _, err := scanSamples(t.Context(), phantomtest.Folder(t, map[string][]byte{"a.dcm": []byte("only some text")})); !errors.Is(err, term.ErrUsage) {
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
	r := &devRing{g: Options{Out: &out}, preferred: map[string]int{"HTTP": taken.number}}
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

// What a ring has chosen for a node that is down now, no other ring takes.
func TestPortsAreChosenOnce(t *testing.T) {
	chosen := map[int]bool{}
	for range 700 { // of 22,000: some eleven would come again
		port, err := holdPort()
		if err != nil {
			t.Fatal(err)
		}
		port.release()
		defer syscall.Close(port.claim)
		if chosen[port.number] {
			t.Errorf("port %d was chosen twice", port.number)
		}
		chosen[port.number] = true
	}
}

// serveNode runs a ring of one node in this process.
func serveNode(t *testing.T) *devNode {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "osteon-") // the path of a Unix socket is short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	none := func(string, *config.Config) error { return os.ErrNotExist }
	r := &devRing{g: Options{ReadConfig: none}, cmd: &Dev{Sites: 1, Nodes: 1, Level: "error"}, dir: dir, held: map[string][]*heldPort{}}
	if err := r.configure(); err != nil {
		t.Fatal(err)
	}
	first := r.Nodes[0]
	cfg, err := r.config(first.ID, first.Dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg.HTTP.Trial = true          // as in the file that dev writes
	first.DIMSE = cfg.DIMSE.Listen // the file was not read, so config chose new ports
	r.release(first, len(r.held[first.Dir]))
	if _, err := node.Init(t.Context(), cfg, config.Env{}, node.InitRequest{RingName: "dev", NodeName: first.ID, Site: "a"}); err != nil {
		t.Fatal(err)
	}
	n, err := node.Open(cfg, config.Env{})
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- n.Serve(t.Context()) }()
	t.Cleanup(func() { <-served })
	for deadline := time.Now().Add(devReadyTimeout); n.Ready() != nil; time.Sleep(devPoll) {
		if time.Now().After(deadline) {
			t.Fatal(n.Ready())
		}
	}
	return first
}
