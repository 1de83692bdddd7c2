package dicomsvc_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/raft/setting"
)

const ctImage = "1.2.840.10008.5.1.4.1.1.2"

// formerArchive is an AE with one series 1.2.3.1 of the study 1.2.3. It sends by C-GET, or knows nobody to send to.
type formerArchive struct {
	dimse.Unsupported
	objects map[string][]byte // by SOP Instance UID
	noGet   bool
	deliver func() // answers a C-MOVE, if it is set
}

func (f *formerArchive) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{Roles: r.User.Roles}
	for _, pc := range r.Contexts {
		result := dul.ContextResult{ID: pc.ID, TransferSyntax: pc.TransferSyntaxes[0]}
		if f.noGet && pc.AbstractSyntax == dimse.StudyRootGet {
			result = dul.ContextResult{ID: pc.ID, Result: dul.ContextAbstractSyntax}
		}
		a.Contexts = append(a.Contexts, result)
	}
	return dimse.Decision{Acceptance: a}
}

func (f *formerArchive) Find(_ context.Context, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	answer := func(pairs ...string) {
		d := new(dicom.Dataset)
		for i := 0; i < len(pairs); i += 2 {
			tag, _ := dicom.LookupKeyword(pairs[i])
			d.SetStrings(tag, pairs[i+1])
		}
		yield(d, dimse.StatusPending)
	}
	if r.Identifier.String(dicom.QueryRetrieveLevel) == "SERIES" {
		answer("SeriesInstanceUID", "1.2.3.1")
		return dimse.Result{}
	}
	for uid := range f.objects {
		answer("SeriesInstanceUID", "1.2.3.1", "SOPInstanceUID", uid, "SOPClassUID", ctImage)
	}
	return dimse.Result{}
}

func (f *formerArchive) Get(_ context.Context, r *dimse.GetRequest, g *dimse.Getter) dimse.Result {
	result := dimse.Result{Counters: new(dimse.Counters)}
	for uid, b := range f.objects {
		status, err := g.Store(dimse.StoreArgs{SOPClass: ctImage, SOPInstance: uid, Syntax: dicom.ExplicitVRLittleEndian, From: bytes.NewReader(b)})
		if err == nil && status == 0 {
			result.Counters.Completed++
			continue
		}
		result.Counters.Failed++
		result.Status = dimse.StatusCoerced
	}
	return result
}

func (f *formerArchive) Move(context.Context, *dimse.MoveRequest, *dimse.Progress) dimse.Result {
	if f.deliver != nil {
		f.deliver()
		return dimse.Result{}
	}
	return dimse.Result{Status: dimse.StatusUnknownDestination}
}

func TestTheSecondTitleOfAnArchiveIsAnArchiveToo(t *testing.T) {
	t.Parallel()
	image := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	former := &formerArchive{objects: map[string][]byte{"1.2.3.1.1": image}, noGet: true}
	var m *member
	former.deliver = func() {
		request := ingest.PutRequest{Principal: administrator, CallingAE: "FORMER_SCU", TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(image)}
		if _, err := m.archive.Put(t.Context(), request); err != nil {
			t.Error(err)
		}
	}
	call := serveAE(t, former)
	m = newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) { cfg.Call, cfg.AETitle = call, "RING" }).nodes[0]
	if got, err := m.archive.Fetch(t.Context(), exchange.FetchRequest{Principal: administrator, AE: "FORMER", StudyInstanceUID: "1.2.3"}, nil); err != nil || got.Received != 1 {
		t.Fatalf("%+v, %v", got, err)
	}
	eventually(t, "the title is marked", func() bool {
		isMarked, _ := setting.Archives.Key("FORMER_SCU").Get(m.cat)
		return isMarked
	})
}

// TestFetchCountsEveryInstance: what is here or was deleted here stays as it is, what this node refuses is named with the reason, and so is what is to be
// done where the other archive does not know the ring.
func TestFetchCountsEveryInstance(t *testing.T) {
	t.Parallel()
	former := &formerArchive{objects: map[string][]byte{}}
	for _, uid := range []string{"1.2.3.1.1", "1.2.3.1.2", "1.2.3.1.3"} {
		former.objects[uid] = object(t, "1.2.3", "1.2.3.1", uid, 1000, "P1")
	}
	former.objects["1.2.3.1.4"] = object(t, "1.2.3", "1.2.3.1", "1.2.3.1.999", 1000, "P1") // not what the command says
	call := serveAE(t, former)
	var audit bytes.Buffer
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Call, cfg.AETitle, cfg.Audit = call, "RING", slog.New(slog.NewJSONHandler(&audit, nil))
	})
	m, ctx := c.nodes[0], context.Background()
	m.mustPut(former.objects["1.2.3.1.1"])
	m.mustPut(former.objects["1.2.3.1.2"])
	c.settled()
	if err := m.archive.Delete(ctx, administrator, curate.Removal{Study: "1.2.3", Instances: []string{"1.2.3.1.2"}}, "test", true); err != nil {
		t.Fatal(err)
	}
	fetch := func(received int, why string) {
		t.Helper()
		got, err := m.archive.Fetch(ctx, exchange.FetchRequest{Principal: administrator, AE: "FORMER", StudyInstanceUID: "1.2.3"}, nil)
		if err != nil || got.Listed != 4 || got.Here != 2-received || got.Deleted != 1 || got.Received != received || len(got.Failed) != 1 {
			t.Fatalf("%+v, %v", got, err)
		}
		if f := got.Failed[0]; f.SOPInstanceUID != "1.2.3.1.4" || !strings.Contains(f.Why, why) {
			t.Errorf("%+v, want the reason %q", f, why)
		}
	}
	fetch(1, status.ErrMismatch.Error())
	if got, err := m.fetch("1.2.3.1.3"); err != nil || !bytes.Equal(got, former.objects["1.2.3.1.3"]) {
		t.Errorf("what came is read as %d bytes, %v", len(got), err)
	}
	if _, err := m.fetch("1.2.3.1.2"); err == nil {
		t.Error("what was deleted came back")
	}
	c.settled()
	if asked, err := m.archive.Questions(ctx, administrator); len(asked) > 0 || err != nil { // it came with the rest of its series
		t.Errorf("quality control is asked about what was deleted: %+v, %v", asked, err)
	}
	former.noGet = true
	fetch(0, "register the title RING there")
	for _, err := range m.archive.FindAt(ctx, administrator, "FORMER", new(dicom.Dataset)) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, did := range []string{`"outcome":"fetch from FORMER"`, `"outcome":"find at FORMER"`} { // the other archive knows the ring only
		if !strings.Contains(audit.String(), did) {
			t.Errorf("who did it is not in the audit log: want %s in\n%s", did, audit.String())
		}
	}
}
