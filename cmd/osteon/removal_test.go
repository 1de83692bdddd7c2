package main

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/node/health"
)

// request sends a request without a body to a node and returns the status.
func (n *testNode) request(t *testing.T, method, path string) int {
	t.Helper()
	r, err := http.NewRequest(method, "http://"+n.HTTP+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// TestRejectRestoreDelete: what is rejected at one node is hidden at the next, shown again by a third, and once deleted
// no node serves it, also not a holder that was down; what the modality sends again stays hidden.
// F58 and F59 on real processes.
// Behaviours 30, 71.
func TestRejectRestoreDelete(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1)
	a, b, c := r.nodes[0], r.nodes[1], r.nodes[2]
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	sealed, fresh := noiseInstance(1, 1, 1, 20_000, 1), noiseInstance(1, 2, 2, 20_000, 1)
	r.mustStore(a, sealed)
	must(t, nil, "study", "seal", sealed.study, "--dir", a.Dir)
	r.mustStore(a, fresh)
	r.awaitApplied(a, b, c)
	counted := func(n *testNode) string {
		found, err := find(ctx, n, "STUDY", map[dicom.Tag]string{dicom.StudyInstanceUID: sealed.study, dicom.NumberOfStudyRelatedInstances: ""})
		if err != nil {
			t.Fatal(err)
		}
		if len(found) == 0 {
			return "none"
		}
		return found[0].String(dicom.NumberOfStudyRelatedInstances)
	}
	expect := func(when, want string, nodes ...*testNode) {
		t.Helper()
		r.awaitApplied(nodes...)
		for _, n := range nodes {
			if got := counted(n); got != want {
				t.Errorf("%s: %s counts %s instances, want %s", when, n.ID, got, want)
			}
		}
	}
	path := "/dicom-web/studies/" + sealed.study
	if status := a.request(t, http.MethodPost, path+"/series/"+sealed.series+"/reject/113001%5EDCM"); status != http.StatusNoContent {
		t.Fatalf("reject a series: HTTP %d", status)
	}
	expect("a series is rejected", "1", a, b, c)
	must(t, nil, "study", "reject", sealed.study, "--for", "expired", "--dir", a.Dir)
	expect("all is rejected", "none", a, b, c)
	var report health.StudyReport
	if must(t, &report, "study", "show", sealed.study, "--dir", b.Dir); report.State != "rejected" || len(report.Versions) != 2 || report.Versions[0].Rejected == "" {
		t.Errorf("study show: %+v", report)
	}
	must(t, nil, "study", "restore", sealed.study, "--dir", c.Dir)
	expect("all is restored", "2", c, a, b)

	if status := b.request(t, http.MethodDelete, path); status != http.StatusConflict {
		t.Errorf("delete what is not rejected: HTTP %d, want 409", status)
	}
	must(t, nil, "study", "hold", sealed.study, "--reason", "lawsuit", "--dir", a.Dir)
	must(t, nil, "study", "reject", sealed.study, "--for", "expired", "--dir", a.Dir)
	r.awaitApplied(a, b, c)
	if status := b.request(t, http.MethodDelete, path); status != http.StatusConflict {
		t.Errorf("delete what is held: HTTP %d, want 409", status)
	}
	if got := osteon(t, "study", "delete", sealed.study, "--reason", "test", "--force", "--dir", c.Dir); got.code != exitFailed || !strings.Contains(got.err, "hold") {
		t.Errorf("delete what is held: exit code %d: %s", got.code, got.err)
	}
	r.kill(c)
	must(t, nil, "study", "release", sealed.study, "--dir", b.Dir)
	if status := b.request(t, http.MethodDelete, path); status != http.StatusNoContent {
		t.Fatalf("delete: HTTP %d", status)
	}
	r.start(c)
	expect("deleted", "none", b, a, c)
	response, err := store(ctx, c, sealed)
	if err != nil || response.Status != dimse.StatusCoerced {
		t.Errorf("sent again: %04XH %q, %v; want B000H", response.Status, response.ErrorComment, err)
	}
	expect("sent again", "none", c, a, b)
	for _, n := range r.nodes {
		if _, err := get(ctx, n, fresh); err == nil {
			t.Errorf("%s gives an instance that was deleted", n.ID)
		}
		if got := osteon(t, "study", "show", sealed.study, "--dir", n.Dir); !strings.Contains(got.out, "a deletion takes effect on") {
			t.Errorf("study show at %s: exit code %d: %s", n.ID, got.code, got.out)
		}
	}
}
