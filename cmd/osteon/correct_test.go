//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/node/admin"
)

// TestCorrectionsOfTheRing: a study stored under the wrong patient is moved at node a and, with DCMTK, found and retrieved corrected at b; c has
// the original bit for bit. The same once it is sealed and a is dead, until it is undone. A further version is decided at another node than it
// came to.
func TestCorrectionsOfTheRing(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1, "--seal-quiet", "1h")
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	in := noiseInstance(1, 1, 1, 40_000, 7)
	right := noiseInstance(2, 1, 1, 10_000, 7) // of the patient whom it belongs to
	r.mustStore(a, in)
	r.mustStore(a, right)
	r.awaitApplied(r.nodes...)

	var move admin.Correction
	must(t, &move, "study", "move", in.study, "--patient", "P2", "--why", "wrong worklist entry", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	checkCorrected(t, b, in, "P2", "Test^Study2")
	checkOriginal(t, c, in)

	must(t, nil, "study", "seal", in.study, "--dir", b.Dir)
	r.awaitApplied(b, c, a)
	r.kill(a)
	checkCorrected(t, c, in, "P2", "Test^Study2")
	checkOriginal(t, b, in)
	must(t, nil, "study", "undo", strconv.FormatUint(move.Number, 10), "--why", "it was right", "--dir", b.Dir)
	r.awaitApplied(b, c)
	checkCorrected(t, c, in, "P1", "Test^Study1")
	r.start(a)
	r.awaitReady(a)
	r.awaitApplied(r.nodes...)
	checkCorrected(t, a, in, "P1", "Test^Study1")

	checkPatients(t, r, in)
	checkFurtherVersion(t, r, in)
	r.eventually("the catalogs are the same", func() bool {
		states := map[admin.StateReport]bool{}
		for _, n := range r.nodes {
			state, err := n.admin().State(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			states[state] = true
		}
		return len(states) == 1
	})
}

// checkPatients merges the patient of a study into another one and takes it back, then corrects his name for a while.
func checkPatients(t *testing.T, r *testRing, in instance) {
	t.Helper()
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	must(t, nil, "patient", "merge", "P1", "P2", "--why", "the same person", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	checkCorrected(t, b, in, "P2", "Test^Study2")
	must(t, nil, "patient", "unmerge", "P1", "--why", "twins", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	checkCorrected(t, c, in, "P1", "Test^Study1")
	var renamed admin.Correction
	must(t, &renamed, "patient", "correct", "P1", "--set", "PatientName=Test^Married", "--why", "married", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	checkCorrected(t, b, in, "P1", "Test^Married")
	must(t, nil, "study", "undo", strconv.FormatUint(renamed.Number, 10), "--why", "not yet", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
}

// checkCorrected finds and gets a study with DCMTK under the patient that it belongs to.
func checkCorrected(t *testing.T, n *testNode, in instance, patient, name string) {
	t.Helper()
	for _, id := range []string{"P1", "P2"} {
		args := append([]string{"-v", "-S", "-k", "QueryRetrieveLevel=STUDY", "-k", "PatientID=" + id, "-k", "PatientName", "-k", "StudyInstanceUID=" + in.study}, n.target()...)
		answer := dcmtkRun(t, nil, "findscu", args...)
		if found := strings.Contains(answer, name); found != (id == patient) {
			t.Errorf("at %s PatientID=%s finds the study: %t\n%s", n.ID, id, found, answer)
		}
	}
	dir := t.TempDir()
	dcmtkRun(t, nil, "getscu", append([]string{"-S", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=" + in.study, "+B", "+xe", "-od", dir}, n.target()...)...)
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) != 1 {
		t.Fatalf("%d files arrived, want 1", len(files))
	}
	raw, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.HasSuffix(raw, in.data[len(in.data)-40_000:]) {
		t.Error("the pixel data are others")
	}
	dump := dcmtkRun(t, nil, "dcmdump", "-q", "+P", "PatientID", "+P", "PatientName", "+P", "PatientBirthDate", files[0])
	if !strings.Contains(dump, "["+patient+"]") || !strings.Contains(dump, "["+name+"]") {
		t.Errorf("at %s the object says\n%s", n.ID, dump)
	}
}

// checkOriginal retrieves what was sent.
func checkOriginal(t *testing.T, n *testNode, in instance) {
	t.Helper()
	path := "/dicom-web/studies/" + in.study + "/series/" + in.series + "/instances/" + in.uid
	request, err := http.NewRequest("GET", "http://"+n.HTTP+path+"?original", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "application/dicom; transfer-syntax=*")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || !bytes.HasSuffix(body, in.data) {
		t.Errorf("the original at %s: %s, %d bytes, %v", n.ID, response.Status, len(body), err)
	}
}

// checkFurtherVersion sends other content under a UID that is served, and lets both be served.
func checkFurtherVersion(t *testing.T, r *testRing, in instance) {
	t.Helper()
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	other := noiseInstance(1, 1, 1, 20_000, 8)
	if response, err := store(context.Background(), a, other); err != nil || response.Status != dimse.StatusCoerced {
		t.Fatalf("a further version: %04X, %v", response.Status, err)
	}
	r.awaitApplied(r.nodes...)
	var questions []admin.Question
	if must(t, &questions, "qc", "list", "--dir", b.Dir); len(questions) != 1 {
		t.Fatalf("quality control asks %+v", questions)
	}
	if shown := osteon(t, "qc", "show", questions[0].ID, "--dir", c.Dir); !strings.Contains(shown.out, "PixelData") {
		t.Errorf("qc show: %s%s", shown.out, shown.err)
	}
	must(t, nil, "qc", "discard", questions[0].ID, "--dir", c.Dir)
	r.awaitApplied(c, a, b)
	if must(t, &questions, "qc", "list", "--dir", b.Dir); len(questions) != 0 {
		t.Errorf("discarded, and quality control asks %+v", questions)
	}
	if response, err := store(context.Background(), a, other); err != nil || response.Status != dimse.StatusCoerced {
		t.Fatalf("the further version again: %04X, %v", response.Status, err)
	}
	r.awaitApplied(r.nodes...)
	if must(t, &questions, "qc", "list", "--dir", b.Dir); len(questions) != 1 {
		t.Fatalf("it came again, and quality control asks %+v", questions)
	}
	var kept admin.Correction
	must(t, &kept, "qc", "resolve", questions[0].ID, "keep", "--why", "sent by mistake", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	if must(t, &questions, "qc", "list", "--dir", b.Dir); len(questions) != 0 {
		t.Errorf("resolved, and quality control asks %+v", questions)
	}
	must(t, nil, "qc", "undo", strconv.FormatUint(kept.Number, 10), "--why", "it was none", "--dir", a.Dir)
	r.awaitApplied(r.nodes...)
	if must(t, &questions, "qc", "list", "--dir", b.Dir); len(questions) != 1 {
		t.Fatalf("the decision is undone, and quality control asks %+v", questions)
	}
	// Over HTTP, as an admin's page does.
	body, _ := json.Marshal(admin.Answer{Answer: "both", Why: "two slices"})
	response, err := http.Post("http://"+b.HTTP+"/admin/v1/qc/"+questions[0].ID, "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		t.Fatalf("resolve over HTTP: %s %s", response.Status, text)
	}
	r.awaitApplied(b, c)
	matches, err := find(context.Background(), c, "IMAGE", map[dicom.Tag]string{dicom.StudyInstanceUID: in.study, dicom.SeriesInstanceUID: in.series, dicom.SOPInstanceUID: ""})
	if err != nil || len(matches) != 2 {
		t.Errorf("%d instances are served, want both: %v", len(matches), err)
	}
}
