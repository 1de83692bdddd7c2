//go:build full

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
	"osteon/node/admin"
)

// ris is DCMTK's worklist server.
type ris struct {
	t                   *testing.T
	title, address, dir string
	entries             int
}

func startRIS(t *testing.T, title string) *ris {
	t.Helper()
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	s := &ris{t: t, title: title, address: net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), dir: filepath.Join(t.TempDir(), title)}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.dir, "lockfile"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	said := speaks(t, exec.Command(dcmtkPath(t, "wlmscpfs"), "--disable-file-reject", "--data-files-path", filepath.Dir(s.dir), strconv.Itoa(port)))
	for deadline := time.Now().Add(ringPatience); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", s.address)
		if err == nil {
			conn.Close()
			return s
		}
		if time.Now().After(deadline) {
			t.Fatalf("wlmscpfs does not listen: %v\n%s", err, said.bytes())
		}
	}
}

// plan adds an entry, that of the other tests with changes.
func (s *ris) plan(change func(entry, step *dicom.Dataset)) {
	s.t.Helper()
	entry, err := dicom.ParseJSON([]byte(worklistEntry), dicom.Limits{})
	if err != nil {
		s.t.Fatal(err)
	}
	change(entry, entry.Get(dicom.ScheduledProcedureStepSequence).Items[0])
	s.entries++
	file := dicom.AppendMeta(nil, "1.2.276.0.7230010.3.1.0.1", fmt.Sprintf("1.2.%d", s.entries), dicom.ExplicitVRLittleEndian, "1.2.3", "TEST", "")
	if file, err = entry.Encode(file, dicom.ExplicitVRLittleEndian); err == nil {
		err = os.WriteFile(filepath.Join(s.dir, fmt.Sprintf("%d.wl", s.entries)), file, 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// TestWorklistOfARIS: the worklist of DCMTK's server becomes the ring's, once and regularly, and the same entries the same ones again.
func TestWorklistOfARIS(t *testing.T) {
	t.Parallel()
	s := startRIS(t, "RIS")
	r := startRing(t, 2, 1, "--ae", s.title+"="+s.address)
	a, b := r.nodes[0], r.nodes[1]
	s.plan(func(_, _ *dicom.Dataset) {})
	s.plan(func(entry, step *dicom.Dataset) { // without the identifiers that some leave out
		entry.Remove(dicom.StudyInstanceUID)
		step.Remove(dicom.ScheduledProcedureStepID)
	})
	for _, want := range []workflow.FetchedWorklist{{Listed: 2, New: 2}, {Listed: 2}} {
		var got workflow.FetchedWorklist
		if must(t, &got, "worklist", "fetch", s.title, "--date", "20260301", "--dir", a.Dir); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	r.awaitApplied(r.nodes...)
	var list []admin.WorklistLine
	if must(t, &list, "worklist", "list", "--date", "20260301", "--dir", b.Dir); len(list) != 2 || list[0].Station != "CT1" || list[0].Accession != "ACC7" {
		t.Errorf("worklist at the other node: %+v", list)
	}

	// One is cancelled there; another one was added here, and is not theirs.
	own := filepath.Join(t.TempDir(), "own.json")
	if err := os.WriteFile(own, []byte(strings.ReplaceAll(worklistEntry, "2.25.77", "2.25.79")), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, nil, "worklist", "add", own, "--dir", a.Dir)
	if err := os.Remove(filepath.Join(s.dir, "1.wl")); err != nil {
		t.Fatal(err)
	}
	var got workflow.FetchedWorklist
	if must(t, &got, "worklist", "fetch", s.title, "--date", "20260301", "--dir", a.Dir); got != (workflow.FetchedWorklist{Listed: 1, Removed: 1}) {
		t.Errorf("after one was cancelled: %+v", got)
	}
	if must(t, &list, "worklist", "list", "--date", "20260301", "--dir", a.Dir); len(list) != 2 || list[0].Study == "2.25.77" || list[1].Study == "2.25.77" {
		t.Errorf("after one was cancelled: %+v", list)
	}

	must(t, nil, "worklist", "fetch", s.title, "--every", "10s", "--dir", a.Dir)
	var today string
	r.eventually("what was planned since is at the other node", func() bool {
		if day := time.Now().Format("20060102"); day != today { // again after midnight: only the current day is fetched
			today = day
			s.plan(func(entry, step *dicom.Dataset) {
				entry.SetStrings(dicom.StudyInstanceUID, "2.25.78")
				step.SetStrings(dicom.ScheduledProcedureStepStartDate, today)
			})
		}
		must(t, &list, "worklist", "list", "--date", today, "--dir", b.Dir)
		return len(list) == 1 && list[0].Study == "2.25.78"
	})
	var sources []admin.WorklistSource
	if must(t, &sources, "worklist", "fetch", "--dir", b.Dir); len(sources) != 1 || sources[0].AE != s.title {
		t.Errorf("fetched regularly: %+v", sources)
	}
	must(t, nil, "worklist", "fetch", s.title, "--stop", "--dir", b.Dir)
	if must(t, &sources, "worklist", "fetch", "--dir", b.Dir); len(sources) != 0 {
		t.Errorf("still fetched: %+v", sources)
	}
}
