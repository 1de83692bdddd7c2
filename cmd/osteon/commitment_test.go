//go:build full

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/node/admin"
)

// committed has Orthanc ask a node for a commitment and returns the status of the report that it got.
func committed(r *testRing, o *orthanc, n *testNode, request map[string]any) string {
	r.t.Helper()
	var asked struct{ Path string }
	o.must(&asked, http.MethodPost, "/modalities/"+n.ID+"/storage-commitment", request)
	var report struct{ Status string }
	r.eventually("Orthanc has a report", func() bool {
		o.must(&report, http.MethodGet, asked.Path, nil)
		return report.Status != "Pending"
	})
	return report.Status
}

// reported is a modality that gets commitment reports while it listens.
type reported struct {
	dimse.Unsupported
	mu      sync.Mutex
	results []*dimse.CommitmentResult
	called  []string // the titles that were called
}

func (m *reported) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	m.mu.Lock()
	m.called = append(m.called, r.CalledAE)
	m.mu.Unlock()
	a := &dul.Acceptance{Roles: r.User.Roles}
	for _, c := range r.Contexts {
		a.Contexts = append(a.Contexts, dul.ContextResult{ID: c.ID, TransferSyntax: c.TransferSyntaxes[0]})
	}
	return dimse.Decision{Acceptance: a}
}

func (m *reported) Notify(_ context.Context, r *dimse.NRequest) dimse.NResponse {
	result, err := dimse.ParseCommitmentResult(r.Dataset)
	if err != nil {
		return dimse.NResponse{Status: dimse.StatusInvalidArgument}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.results = append(m.results, result)
	return dimse.NResponse{}
}

func (m *reported) got() []*dimse.CommitmentResult {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]*dimse.CommitmentResult(nil), m.results...)
}

func (m *reported) titles() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.called)
}

// listen serves the modality at an address until the test ends.
func (m *reported) listen(t *testing.T, address string) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- dimse.Serve(ctx, l, dimse.ServerConfig{Handler: m, Grace: time.Second}) }() // ends with ctx
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// feedOf reads a node's change feed from its beginning.
func feedOf(t *testing.T, n *testNode) (list struct {
	Next    uint64
	Changes []map[string]any
}) {
	t.Helper()
	response, err := n.httpGet("/changes?since=0")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&list); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("changes of %s: %s, %v", n.ID, response.Status, err)
	}
	return list
}

// TestStorageCommitmentOfTheRing: Orthanc stores at a node and has what it sent committed by another; a node that took a
// request and was killed has the report sent by a third, once the modality can be reached; and every node tells the same changes.
// Behaviour 38.
func TestStorageCommitmentOfTheRing(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 1)
	a, b, c := r.node("a1"), r.node("b1"), r.node("c1")
	o := newOrthanc(t, "ORTHANC")
	o.start([]*testNode{a, b})
	ct := freeAddress(t)
	must(t, nil, "ae", "add", "ORTHANC", "--address", o.address, "--from", "any", "--dir", a.Dir)
	must(t, nil, "ae", "add", "CT1", "--address", freeAddress(t), "--commitment", ct, "--commitment-title", "CT1COMMIT", "--from", "any", "--dir", a.Dir)

	file := dicomtest.Bytes(t, "ct-small.dcm")
	var uploaded struct{ ID string }
	o.must(&uploaded, http.MethodPost, "/instances", file)
	o.must(nil, http.MethodPost, "/modalities/a1/store", []byte(uploaded.ID))
	if status := committed(r, o, b, map[string]any{"Resources": []string{uploaded.ID}}); status != "Success" {
		t.Errorf("Orthanc's own instance: %s", status)
	}
	unknown := map[string]any{"DicomInstances": []map[string]string{{"SOPClassUID": dimse.ModalityWorklistFind, "SOPInstanceUID": "1.2.3"}}}
	if status := committed(r, o, a, unknown); status != "Failure" {
		t.Errorf("an instance of a class that nobody stores: %s", status)
	}

	// The modality is away, and the node that took its request dies.
	in := noiseInstance(7, 1, 1, 20_000, 7)
	r.mustStore(b, in)
	ctx, cancel := context.WithTimeout(context.Background(), ringPatience)
	defer cancel()
	client, err := callFrom(ctx, b, "", "CT1", b.AET, []dul.ProposedContext{dimse.CommitmentContext(1)})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	request := &dimse.CommitmentRequest{TransactionUID: "2.25.77", Instances: []dimse.Reference{{SOPClass: in.class, SOPInstance: in.uid}}}
	if err := client.RequestCommitment(ctx, request); err != nil {
		t.Fatal(err)
	}
	if err := client.RequestCommitment(ctx, &dimse.CommitmentRequest{TransactionUID: "2.25.78"}); !errors.As(err, new(*dimse.StatusError)) {
		t.Errorf("a request without instances: %v", err)
	}
	r.kill(b)
	r.eventually("the others call the modality in vain", func() bool {
		var list []admin.CommitmentLine
		must(t, &list, "commitment", "list", "--dir", c.Dir)
		return len(list) == 1 && list[0].State == "failing" && list[0].AE == "CT1" && list[0].OpenCommitment.Instances == 1
	})
	r.awaitApplied(c, a)
	if shown := osteon(t, "commitment", "list", "--dir", a.Dir); !strings.Contains(shown.out, "connection refused") {
		t.Errorf("the list does not say why:\n%s%s", shown.out, shown.err)
	}
	modality := &reported{}
	modality.listen(t, ct)
	r.eventually("the modality gets its report", func() bool { return len(modality.got()) > 0 })
	if got := modality.got()[0]; got.TransactionUID != "2.25.77" || !reflect.DeepEqual(got.Committed, request.Instances) || len(got.Failed) > 0 {
		t.Errorf("got %+v", got)
	}
	if got := modality.titles(); !slices.Equal(slices.Compact(got), []string{"CT1COMMIT"}) {
		t.Errorf("the report went to %q", got)
	}
	r.eventually("no request is left", func() bool {
		return strings.Contains(osteon(t, "commitment", "list", "--dir", a.Dir).out, "has been answered")
	})

	r.start(b)
	r.awaitApplied(a, b, c)
	want := feedOf(t, a)
	if len(want.Changes) < 4 {
		t.Errorf("only %d changes: %v", len(want.Changes), want.Changes)
	}
	for _, n := range []*testNode{b, c} {
		if got := feedOf(t, n); !reflect.DeepEqual(got, want) {
			t.Errorf("changes of %s: %v\nwant %v", n.ID, got, want)
		}
	}
}
