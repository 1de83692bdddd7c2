package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// otherArchive is an AE that takes rejection notes and notes what they reject.
type otherArchive struct{ manager }

func (o *otherArchive) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	b, err := io.ReadAll(r.Data)
	if err != nil {
		return dimse.StoreResponse{Status: dimse.StatusCannotUnderstand}
	}
	d, err := dicom.Decode(b, r.Syntax, dicom.Limits{})
	if err != nil || d.String(dicom.SOPInstanceUID) != r.SOPInstance {
		return dimse.StoreResponse{Status: dimse.StatusCannotUnderstand}
	}
	said := d.Get(dicom.ConceptNameCodeSequence).Items[0].String(dicom.CodeValue)
	for _, study := range d.Get(dicom.CurrentRequestedProcedureEvidenceSequence).Items {
		for _, series := range study.Get(dicom.ReferencedSeriesSequence).Items {
			for _, ref := range series.Get(dicom.ReferencedSOPSequence).Items {
				said += " " + ref.String(dicom.ReferencedSOPInstanceUID)
			}
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if told := fmt.Sprint(r.SOPInstance, " ", said); !slices.Contains(o.heard, told) { // a note may come again
		o.heard = append(o.heard, told)
	}
	return dimse.StoreResponse{}
}

// TestOtherArchivesLearnOfRejections: an AE whose record asks for it is sent a rejection note of what somebody rejects by command, and another one that
// revokes it once that is restored. Notes that came from elsewhere are passed on, but not to whom they came from.
func TestOtherArchivesLearnOfRejections(t *testing.T) {
	t.Parallel()
	other := new(otherArchive)
	call := serveAE(t, other)
	c := newCluster(t, []string{"a", "b"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Directory.All = func() []catalog.AE { return []catalog.AE{{Title: "OTHER", Notices: catalog.NoticeRejection}} }
		cfg.Call = call
	})
	m, ctx := c.nodes[0], context.Background()
	eventually(t, "the errand has begun", func() bool {
		errand, err := m.cat.Errand(ctx, "rejections OTHER")
		return err == nil && errand.Turn > 0
	})
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
	m.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 1000, "P1"))
	m.mustPut(object(t, "1.2.3", "1.2.3.2", "1.2.3.2.1", 1000, "P1"))
	series := curate.Removal{Study: "1.2.3", Series: "1.2.3.1"}
	if err := m.archive.Reject(ctx, administrator, series, "113037"); err != nil {
		t.Fatal(err)
	}
	if n := m.shown(anyone, "1.2.3"); n != 1 {
		t.Errorf("%d instances are shown, want 1", n)
	}
	heard := func(n int) []string {
		t.Helper()
		eventually(t, fmt.Sprint("the other archive has ", n, " notes"), func() bool { return len(other.told()) >= n })
		return other.told()
	}
	first := heard(1)[0]
	uid, said, _ := strings.Cut(first, " ")
	if said != "113037 1.2.3.1.1 1.2.3.1.2" {
		t.Errorf("the other archive heard %q", said)
	}
	if err := m.archive.Restore(ctx, administrator, series); err != nil {
		t.Fatal(err)
	}
	if n := m.shown(anyone, "1.2.3"); n != 3 {
		t.Errorf("%d instances are shown again, want 3", n)
	}
	if got := heard(2)[1]; !strings.HasSuffix(got, " 113001 "+uid) {
		t.Errorf("the other archive heard %q, want that %s is revoked", got, uid)
	}
	if err := m.archive.Reject(ctx, administrator, curate.Removal{Study: "1.2.99"}, "113037"); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("nothing was rejected: %v", err)
	}
	own := rejectionNote(t, "113038", "1.2.3", "1.2.3.2", "1.2.3.99.6", "1.2.3.2.1")
	if _, err := m.archive.Put(ctx, ingest.PutRequest{Principal: anyone, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(own), CallingAE: "OTHER"}); err != nil {
		t.Fatal(err)
	}
	m.mustPut(rejectionNote(t, "113038", "1.2.3", "1.2.3.2", "1.2.3.99.7", "1.2.3.2.1"))
	if got := heard(3)[2]; got != "1.2.3.99.7 113038 1.2.3.2.1" {
		t.Errorf("the other archive heard %q", got)
	}
}
