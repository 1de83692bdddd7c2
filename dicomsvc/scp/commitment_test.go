package scp

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math/big"
	"net"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// commitmentClient opens an association for Storage Commitment whose reports go to results.
func commitmentClient(t *testing.T, s *service, results chan<- *dimse.CommitmentResult, contexts ...dul.ProposedContext) *dimse.Client {
	t.Helper()
	conn, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	c, err := dimse.Dial(context.Background(), conn, dimse.ClientConfig{
		Association: dul.RequestorConfig{
			CallingAE: "CT1", CalledAE: "OSTEON", Contexts: append([]dul.ProposedContext{dimse.CommitmentContext(1)}, contexts...),
			Timers: dul.Timers{Linger: 200 * time.Millisecond},
		},
		Notify: func(_ context.Context, r *dimse.NRequest) dimse.NResponse {
			result, err := dimse.ParseCommitmentResult(r.Dataset)
			if err != nil || r.Field != dimse.NEventRQ || r.EventType != result.Event() {
				return dimse.NResponse{Status: dimse.StatusInvalidArgument}
			}
			results <- result
			return dimse.NResponse{}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestCommitmentOnOneAssociation: request and report on the same association, without a registered address.
//
// Behaviour 38.
func TestCommitmentOnOneAssociation(t *testing.T) {
	wantReportOnTheAssociation(t)
	wantReportOnTheAssociation(t, dul.ProposedContext{ID: 3, AbstractSyntax: ctStorage, TransferSyntaxes: []string{explicit}})
}

func wantReportOnTheAssociation(t *testing.T, others ...dul.ProposedContext) {
	s := start(t)
	s.put(image("1.2.3", "1.2.3.1", "1.2.3.1.1", 1000), explicit)
	results := make(chan *dimse.CommitmentResult, 4)
	c := commitmentClient(t, s, results, others...)
	refs := []dimse.Reference{{SOPClass: ctStorage, SOPInstance: "1.2.3.1.1"}}
	if err := c.RequestCommitment(context.Background(), &dimse.CommitmentRequest{TransactionUID: "1.9.1", Instances: refs}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	waited := make(chan error, 1)
	go func() { waited <- c.Wait(ctx) }() // ends with ctx
	select {
	case r := <-results:
		if r.TransactionUID != "1.9.1" || len(r.Committed) != 1 || r.Committed[0] != refs[0] || len(r.Failed) != 0 || r.RetrieveAE != "OSTEON" {
			t.Errorf("got %+v", r)
		}
	case <-ctx.Done():
		t.Error("no report on the association")
	}
	cancel()
	if err := <-waited; err != nil {
		t.Error(err)
	}
}

// TestCommitmentRequestsRefused holds the statuses of N-ACTION (PS3.4 §J.3.2).
func TestCommitmentRequestsRefused(t *testing.T) {
	s := start(t)
	c := commitmentClient(t, s, nil)
	good := (&dimse.CommitmentRequest{TransactionUID: "1.9.1", Instances: []dimse.Reference{{SOPClass: ctStorage, SOPInstance: "1.2.3"}}}).Dataset()
	for _, tt := range []struct {
		what     string
		field    uint16
		instance string
		action   uint16
		ds       *dicom.Dataset
		status   uint16
	}{
		{"another instance", dimse.NActionRQ, "1.2.3", 1, good, dimse.StatusNoSuchInstance},
		{"another action", dimse.NActionRQ, dimse.StorageCommitmentModel, 2, good, dimse.StatusNoSuchAction},
		{"another service", dimse.NGetRQ, dimse.StorageCommitmentModel, 0, nil, dimse.StatusUnrecognized},
		{"no data set", dimse.NActionRQ, dimse.StorageCommitmentModel, 1, nil, dimse.StatusInvalidArgument},
		{"no instances", dimse.NActionRQ, dimse.StorageCommitmentModel, 1, (&dimse.CommitmentRequest{TransactionUID: "1.9"}).Dataset(), dimse.StatusInvalidArgument},
	} {
		rsp, err := c.Notify(context.Background(), dimse.NRequest{
			Field: tt.field, SOPClass: dimse.StorageCommitmentClass, SOPInstance: tt.instance, ActionType: tt.action, Dataset: tt.ds,
		})
		if err != nil || rsp.Status != tt.status {
			t.Errorf("%s: status %04XH, %v; want %04XH", tt.what, rsp.Status, err, tt.status)
		}
	}
	many := &dimse.CommitmentRequest{TransactionUID: "1.9.2"}
	for range 12_000 {
		many.Instances = append(many.Instances, dimse.Reference{SOPClass: ctStorage, SOPInstance: randomUID(t)})
	}
	var refused *dimse.StatusError
	if err := c.RequestCommitment(context.Background(), many); !errors.As(err, &refused) || refused.Status != dimse.StatusResourceLimitation {
		t.Errorf("12,000 random UIDs: %v", err)
	}
}

// randomUID returns a UID of full length that nothing compresses well.
func randomUID(t *testing.T) string {
	t.Helper()
	n, err := rand.Int(rand.Reader, new(big.Int).Exp(big.NewInt(10), big.NewInt(57), nil))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("1.2.3.1%057d", n)
}
