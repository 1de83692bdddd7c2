package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// unconfirmedMove returns a ring that shows B's image in study 2.25.1 as C's, and the question's ID.
func unconfirmedMove(t *testing.T) (r *loneRing, question string) {
	r = startLoneRing(t, t.TempDir(), "only", "a", "init")
	r.put("2.25.3.1", "CT", "", "C", "GAMMA^CARL")
	r.put("2.25.1.1", "CT", "", "A", "ALPHA^ANNA")
	r.run("study", "move", "2.25.1", "--patient", "C", "--reason", "test")
	r.deleted("2.25.1", "2.25.1.1")
	r.put("2.25.1.2", "CT", "", "B", "BETA^BORIS")
	return r, regexp.MustCompile(`move-\w+`).FindString(osteon(t, "qc", "list", "--dir", r.at.Dir).out)
}

// retrieve sends a C-MOVE to an AE, or a C-GET if to is empty. The C-GET refuses every image, and runs
// meanwhile before it does.
func (r *loneRing) retrieve(study, to string, meanwhile ...func()) (answer dimse.Response) {
	conn, err := net.Dial("tcp", r.at.DIMSE)
	r.check(err)
	ctx, class := r.t.Context(), r.shown("2.25.1.2").Instance.SOPClassUID
	asked := dul.RequestorConfig{CallingAE: "OSTEON", CalledAE: "OSTEON", Roles: []dul.Role{{SOPClass: class, SCP: true}}}
	for i, abstract := range []string{class, dimse.StudyRootGet, dimse.StudyRootMove} {
		asked.Contexts = append(asked.Contexts, dul.ProposedContext{ID: byte(2*i + 1), AbstractSyntax: abstract, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}})
	}
	client, err := dimse.Dial(ctx, conn, dimse.ClientConfig{Association: asked})
	r.check(err)
	defer client.Close()
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, study)
	if to != "" {
		answer, err = client.Move(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootMove, Identifier: keys, Destination: to}, nil)
	} else {
		refuse := func(context.Context, *dimse.StoreRequest) dimse.StoreResponse {
			for _, do := range meanwhile {
				do()
			}
			return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
		}
		answer, err = client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: keys}, refuse, nil)
	}
	r.check(err, client.Release(ctx))
	return answer
}

func (r *loneRing) getStudy(path, accept string) (*http.Response, string) {
	req, err := http.NewRequestWithContext(r.t.Context(), "GET", "http://"+r.at.HTTP+"/dicom-web/studies/"+path, nil)
	r.check(err)
	req.Close, req.Header["Accept"] = true, []string{accept}
	got, err := http.DefaultClient.Do(req)
	r.check(err)
	body, err := io.ReadAll(got.Body)
	r.check(err, got.Body.Close())
	return got, string(body)
}

func TestAnUnconfirmedMoveDoesNotLeaveWithoutAWarning(t *testing.T) {
	t.Parallel()
	const study, cause = "2.25.1", "must confirm"
	r, question := unconfirmedMove(t)
	peer := startLoneRing(t, t.TempDir(), "peer", "a", "init")
	r.run("ae", "add", "OSTEON", "--address", peer.at.DIMSE, "--notify", "studies", "--allow", "query,retrieve")

	if got := r.retrieve(study+`\2.25.3`, "OSTEON"); got.Counters != (dimse.Counters{Completed: 1, Failed: 1}) || !strings.Contains(got.ErrorComment, cause) {
		t.Errorf("C-MOVE with another study: %+v", got)
	}
	if got := r.retrieve(`2.25.3\`+study, ""); got.Counters.Failed != 2 || !strings.Contains(got.ErrorComment, cause) {
		t.Errorf("C-GET after another failure: %+v", got)
	}
	if got := osteon(t, "export", "--all", "--out", t.TempDir(), "--dir", r.at.Dir); got.code == exitOK ||
		!strings.Contains(got.err, cause) || !strings.Contains(got.out, "1 studies with 1 files") {
		t.Fatalf("export: %+v", got)
	}
	for _, path := range []string{study, study + "/series/2.25.1.0/instances/2.25.1.2"} {
		if got, body := r.getStudy(path, "application/zip"); got.StatusCode != http.StatusConflict || !strings.Contains(body, "after the curator") {
			t.Errorf("ZIP of %s: got %s, %q", path, got.Status, body)
		}
		if got, _ := r.getStudy(path, `multipart/related; type="application/dicom"`); got.StatusCode != http.StatusOK || !strings.Contains(got.Header.Get("Warning"), "patient") {
			t.Errorf("%s: got %s, %v", path, got.Status, got.Header)
		}
	}
	r.run("export", study, "--original", "--out", t.TempDir())
	r.run("study", "send", study, "--to", "OSTEON", "--no-wait")
	r.seal(1)
	waiting := func() int {
		return strings.Count(osteon(t, "queue", "list", "--study", study, "--state", "waiting", "--json", "--dir", r.at.Dir).out, cause)
	}
	r.await("the send and the forwarding wait", func() bool { return waiting() == 2 })
	if got := osteon(t, "study", "show", study, "--dir", peer.at.Dir); got.code == exitOK {
		t.Fatalf("the peer has the study: %+v", got)
	}

	r.run("qc", "resolve", question, "keep", "--reason", "test")
	r.run("queue", "retry", "--study", study)
	r.await("nothing waits", func() bool { return waiting() == 0 })
	if got := peer.shown("2.25.1.2").Whose.Patient.ID; got != "C" {
		t.Errorf("the peer got the image as %s's", got)
	}
	r.run("export", study, "--out", t.TempDir())
	if got := r.retrieve(study, "OSTEON"); got.Status != dimse.StatusSuccess {
		t.Errorf("C-MOVE after the answer: %+v", got)
	}
}

func TestAPersonConfirmsTheMoveOfAnEmptiedStudy(t *testing.T) {
	t.Parallel()
	r, id := unconfirmedMove(t)
	wantQuestioned := func(want bool) {
		t.Helper()
		if got, _, err := r.Archive().Queries().Questioned(t.Context(), "2.25.1"); got != want || err != nil {
			t.Fatalf("the study is in question: %v, %v", got, err)
		}
	}

	got := osteon(t, "qc", "show", id, "--dir", r.at.Dir)
	if !regexp.MustCompile(`PatientName +GAMMA\^CARL +BETA\^BORIS`).MatchString(got.out) {
		t.Fatalf("got %+v", got)
	}
	wantQuestioned(true)
	r.run("qc", "resolve", id, "keep", "--reason", "test")
	wantQuestioned(false)
	r.run("qc", "undo", "2", "--reason", "test")
	wantQuestioned(true)
	r.run("qc", "undo", "1", "--reason", "test")
	wantQuestioned(false)
	if got := r.shown("2.25.1.2").Whose.Patient.ID; got != "B" {
		t.Errorf("B's image belongs to %s", got)
	}
}
