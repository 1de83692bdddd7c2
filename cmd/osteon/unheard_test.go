package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// Nobody can tell whether a node that does not answer has taken more images of a study.
func TestEveryDoorWarnsOfANodeThatDidNotAnswer(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1, "--seal-quiet", "1s")
	a, in := r.nodes[0], noiseInstance(1, 1, 1, 1000, 1)
	r.mustStore(a, in)
	r.eventually("the study is sealed", func() bool { return r.awaitStudy(a, in.study).State == "sealed" })

	doors := map[string]func() bool{
		"C-GET": func() bool { return strings.Contains(commentOfGet(t, a, in), "may be incomplete") },
		"C-GET of a known and an unknown image": func() bool {
			return strings.Contains(commentOfGet(t, a, in, in.uid, "1.2.3"), "may be incomplete")
		},
	}
	for _, study := range []string{in.study, "1.2.3"} {
		doors["export of "+study] = func() bool {
			got := osteon(t, "export", study, "--out", t.TempDir(), "--dir", a.Dir)
			if (got.code == 0) != (study == in.study) {
				t.Fatalf("export of %s: %+v", study, got)
			}
			return strings.Contains(got.err, cluster.UnheardWarning)
		}
	}
	for _, path := range []string{in.study, in.study + "/metadata", in.study + "/series", "1.2.3"} {
		doors[path] = func() bool {
			response, err := a.httpGet("/dicom-web/studies/" + path)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			return response.Header.Get("Osteon-Warning") == "node-unheard"
		}
	}
	for door, warns := range doors {
		r.eventually(door+" has no warning in a whole ring", func() bool { return !warns() })
	}
	r.kill(r.nodes[2])
	for door, warns := range doors {
		r.eventually(door+" warns without a node", warns)
	}
}

// commentOfGet retrieves some or all images of an instance's study, and returns the comment of the
// final response. The instance must be the only one that arrives.
func commentOfGet(t *testing.T, n *testNode, in instance, images ...string) string {
	t.Helper()
	client, err := connect(t.Context(), n, append(contextFor(in), dul.ProposedContext{
		ID: 3, AbstractSyntax: dimse.StudyRootGet, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian},
	}), dul.Role{SOPClass: in.class, SCP: true})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, in.study)
	if len(images) > 0 {
		keys.SetStrings(dicom.QueryRetrieveLevel, "IMAGE")
		keys.SetStrings(dicom.SeriesInstanceUID, in.series)
		keys.SetStrings(dicom.SOPInstanceUID, images...)
	}
	response, err := client.Get(t.Context(), dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: keys},
		func(_ context.Context, sub *dimse.StoreRequest) dimse.StoreResponse {
			if _, err := io.Copy(io.Discard, sub.Data); err != nil {
				t.Error(err)
			}
			return dimse.StoreResponse{Status: dimse.StatusSuccess}
		}, nil)
	if err != nil || response.Status != dimse.StatusSuccess || response.Counters.Completed != 1 {
		t.Fatalf("C-GET: %+v, %v", response, err)
	}
	return response.ErrorComment
}
