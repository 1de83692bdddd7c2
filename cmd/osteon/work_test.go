//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/admin"
)

// TestWorkOfTheRing: planned and performed work on a ring of three sites, each step at another node than the last.
// Behaviours 39, 40, 41.
func TestWorkOfTheRing(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1)
	r.awaitSeen(r.nodes...)
	t.Run("Worklist", func(t *testing.T) { worklistOfTheRing(t, r) })
	t.Run("Workitems", func(t *testing.T) { workitemsOfTheRing(t, r) })
	r.awaitSameState(r.nodes...)
}

// worklistOfTheRing: an entry added at one node is found by a modality at another; the node that took the N-CREATE dies, the
// N-SET goes to the third, and the worklist follows everywhere.
func worklistOfTheRing(t *testing.T, r *testRing) {
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	file := filepath.Join(t.TempDir(), "entry.json")
	if err := os.WriteFile(file, []byte(worklistEntry), 0o600); err != nil {
		t.Fatal(err)
	}
	var added []admin.WorklistLine
	if must(t, &added, "worklist", "add", file, "--dir", a.Dir); len(added) != 1 || added[0].Step != "SPS7" {
		t.Fatalf("worklist add printed %+v", added)
	}
	modality := func(n *testNode) string {
		host, port, _ := net.SplitHostPort(n.DIMSE)
		cmd := exec.Command(dcmtkPath(t, "findscu"), "-W", "-aet", "CT1", "-aec", n.AET, "-k", "PatientName", "-k", "(0040,0100)[0].Modality=CT",
			"-k", "(0040,0100)[0].ScheduledStationAETitle=CT1", "-k", "(0040,0100)[0].ScheduledProcedureStepStartDate=20260301-20260302",
			"-k", "(0040,0100)[0].ScheduledProcedureStepID", host, port)
		cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("findscu: %v\n%s", err, out)
		}
		return string(out)
	}
	r.eventually("the entry is at the other node", func() bool { return strings.Contains(modality(b), "SPS7") })
	if out := modality(b); !strings.Contains(out, "Test^Worklist") {
		t.Errorf("findscu -W:\n%s", out)
	}

	status := func(text string) *dicom.Dataset {
		set := new(dicom.Dataset)
		set.SetStrings(dicom.PerformedProcedureStepStatus, text)
		return set
	}
	create, step := status("IN PROGRESS"), new(dicom.Dataset)
	step.SetStrings(dicom.StudyInstanceUID, "2.25.77")
	step.SetStrings(dicom.ScheduledProcedureStepID, "SPS7")
	create.Set(dicom.Element{Tag: dicom.ScheduledStepAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{step}})
	notify := func(n *testNode, field uint16, set *dicom.Dataset) dimse.NResponse {
		ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
		defer cancel()
		client, err := connect(ctx, n, []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.ModalityPerformedStep, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		response, err := client.Notify(ctx, dimse.NRequest{Field: field, SOPClass: dimse.ModalityPerformedStep, SOPInstance: "2.25.78", Dataset: set})
		if err != nil {
			t.Fatal(err)
		}
		return response
	}
	if got := notify(a, dimse.NCreateRQ, create); got.Status != dimse.StatusSuccess {
		t.Fatalf("N-CREATE: %04X %s", got.Status, got.ErrorComment)
	}
	r.kill(a)
	if got := notify(b, dimse.NSetRQ, status("COMPLETED")); got.Status != dimse.StatusSuccess {
		t.Fatalf("N-SET at another node than the one that died: %04X %s", got.Status, got.ErrorComment)
	}
	var steps []admin.PerformedLine
	r.eventually("the step is completed at the third node", func() bool {
		must(t, &steps, "mpps", "list", "--dir", c.Dir)
		return len(steps) == 1 && steps[0].Status == "COMPLETED"
	})
	// That node may have the N-SET in its journal before another one brings the N-CREATE, which says whose step it is.
	r.eventually("the completed step is off the worklist there", func() bool { return !strings.Contains(modality(c), "SPS7") })
	r.start(a)
	r.awaitApplied(c, a)
	if got := notify(a, dimse.NSetRQ, status("DISCONTINUED")); got.Status != dimse.StatusProcessingFailure || got.ErrorID != 0xA710 {
		t.Errorf("N-SET of a final step at the node that came back: %04X, Error ID %04X", got.Status, got.ErrorID)
	}
	var shown map[string]any
	if must(t, &shown, "mpps", "show", "2.25.78", "--dir", a.Dir); !strings.Contains(fmt.Sprint(shown["00400252"]), "COMPLETED") {
		t.Errorf("mpps show: %v", shown)
	}
}

const workitemDone = `{"00741216":{"vr":"SQ","Value":[{
 "00404028":{"vr":"SQ","Value":[{"00080100":{"vr":"SH","Value":["S1"]},"00080102":{"vr":"SH","Value":["99T"]},"00080104":{"vr":"LO","Value":["Station"]}}]},
 "00404019":{"vr":"SQ","Value":[{"00080100":{"vr":"SH","Value":["W1"]},"00080102":{"vr":"SH","Value":["99T"]},"00080104":{"vr":"LO","Value":["Work"]}}]},
 "00404050":{"vr":"DT","Value":["20260301101500"]}, "00404051":{"vr":"DT","Value":["20260301102500"]}, "00404033":{"vr":"SQ"}}]}}`

func stateBody(state, transaction string) string {
	return fmt.Sprintf(`{"00741000":{"vr":"CS","Value":["%s"]},"00081195":{"vr":"UI","Value":["%s"]}}`, state, transaction)
}

// workitemsOfTheRing: a workitem made at one node is claimed at all others at once, and one claim is granted; a subscriber at
// another node hears of it.
func workitemsOfTheRing(t *testing.T, r *testRing) {
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	ask := func(n *testNode, method, path, body string) (int, string) {
		request, err := http.NewRequest(method, "http://"+n.HTTP+"/dicom-web"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", "application/dicom+json")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(text)
	}
	want := func(status int, n *testNode, method, path, body string) string {
		t.Helper()
		got, text := ask(n, method, path, body)
		if got != status {
			t.Fatalf("%s %s at %s: %d, want %d\n%s", method, path, n.ID, got, status, text)
		}
		return text
	}
	const item = "/workitems/2.25.900"
	want(201, b, "POST", "/workitems/1.2.840.10008.5.1.4.34.5/subscribers/WATCHER?deletionlock=true", "")
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	channel, _, err := websocket.Dial(ctx, "ws://"+c.HTTP+"/dicom-web/subscribers/WATCHER", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer channel.CloseNow()
	want(201, a, "POST", "/workitems?2.25.900", workitemBody)
	want(409, b, "POST", "/workitems?2.25.900", workitemBody)
	if text := want(200, b, "GET", item, ""); !strings.Contains(text, "SCHEDULED") {
		t.Errorf("got %s", text)
	}

	statuses := make(chan int, len(r.nodes))
	for i, n := range r.nodes {
		go func() {
			status, _ := ask(n, "PUT", item+"/state", stateBody("IN PROGRESS", fmt.Sprintf("2.25.90%d", i+1)))
			statuses <- status
		}()
	}
	granted := 0
	for range r.nodes {
		if <-statuses == 200 {
			granted++
		}
	}
	if granted != 1 {
		t.Fatalf("%d of %d claims were granted", granted, len(r.nodes))
	}
	text := want(200, c, "GET", "/workitems?ProcedureStepState=IN%20PROGRESS", "")
	if !strings.Contains(text, "2.25.900") || strings.Contains(text, "00081195") {
		t.Errorf("a search gives %s", text)
	}
	owner := ""
	for i := range r.nodes {
		transaction := fmt.Sprintf("2.25.90%d", i+1)
		if status, _ := ask(b, "POST", item+"?"+transaction, workitemDone); status == 200 {
			owner = transaction
		}
	}
	if owner == "" {
		t.Fatal("no Transaction UID opens the workitem")
	}
	want(400, a, "PUT", item+"/state", stateBody("COMPLETED", "2.25.999"))
	want(202, b, "POST", item+"/cancelrequest", `{"00741238":{"vr":"LT","Value":["not needed"]}}`)
	want(200, a, "PUT", item+"/state", stateBody("COMPLETED", owner))
	want(409, c, "POST", item+"/cancelrequest", "")

	var heard []string
	for len(heard) == 0 || heard[len(heard)-1] != "1 COMPLETED" {
		_, message, err := channel.Read(ctx)
		if err != nil {
			t.Fatalf("heard %q, then: %v", heard, err)
		}
		var event map[string]struct{ Value []any }
		if err := json.NewDecoder(bytes.NewReader(message)).Decode(&event); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint(event["00001002"].Value[0])
		if state := event["00741000"].Value; len(state) > 0 {
			text += " " + fmt.Sprint(state[0])
		}
		heard = append(heard, text)
	}
	if got := strings.Join(heard, ", "); got != "1 SCHEDULED, 1 IN PROGRESS, 2, 1 COMPLETED" {
		t.Errorf("the subscriber heard %s", got)
	}
	channel.Close(websocket.StatusNormalClosure, "")
}
