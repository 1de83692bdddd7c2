package orders

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestUnmergeWithoutStudiesInBulk(t *testing.T) {
	w, ctx := indexedWard(t), t.Context()
	w.send(orm, "PID|1||P2||Roe^Anna||19500203", "ORC|NW|1", "OBR|1")
	since := curate.Selection{Since: w.clock}
	w.send("ADT^A40", "PID|1||P2", "MRG|P1")
	w.send("ADT^A08", "PID|1||P1||Poe^Anna||19500203")
	w.want("Poe^Anna", name)
	_, code, err1 := w.archive.Curation().PreviewUndo(ctx, system, since)
	_, err2 := w.archive.Curation().UndoSelected(ctx, system, since, code, "two people")
	w.must(errors.Join(err1, err2, w.svc.followChanged(ctx)))
	w.wantFor([]catalog.Key{key(name, "Roe*")}, "Roe^Anna", name)
}

func TestUnmergeWithoutSurvivorsStudiesReachesANewLeader(t *testing.T) {
	w, ctx := indexedWard(t), t.Context()
	w.sender.Issuer = "NORTH"
	w.store("1.1")
	w.send(orm, "PID|1||200||NORD^NINA||19400101", "ORC|NW|1", "OBR|1")
	merge := w.send("ADT^A40", "PID|1||200", "MRG|100")
	w.send("ADT^A08", "PID|1||100||WEST^NINA||19400101")
	w.want("WEST^NINA", name)
	_, err := w.archive.Curation().UndoCorrection(ctx, system, merge.Corrections[0], "two people")
	w.svc.changed.Clear() // the node that took the undo has stopped
	leader := &watcher{Service: w.svc}
	w.must(errors.Join(err, leader.readFeed(ctx), leader.followChanged(ctx)))
	w.want("NORD^NINA", name)
}

func TestUndoneUpdateReachesAPatientWhoseStudyHasLeft(t *testing.T) {
	w, ctx := indexedWard(t), t.Context()
	w.sender.Issuer = "NORTH"
	w.store("1.1")
	w.send(orm, nina, "ORC|NW|1", "OBR|1")
	update := w.send("ADT^A08", "PID|1||100||WEST^NINA")
	w.must(w.do(catalog.Correct{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MoveStudy, Study: "1.1", Why: "another person",
		To: catalog.PatientKey{Issuer: "NORTH", ID: "200"}, PatientAttributes: w.named("OST^OLGA"),
	}}))
	w.want("WEST^NINA", name)
	_, err := w.archive.Curation().UndoCorrection(ctx, system, update.Corrections[0], "mistyped")
	w.must(errors.Join(err, w.svc.followChanged(ctx)))
	w.want("NORD^NINA", name)
}

func (w *ward) named(person string) []byte {
	attributes, err := dicom.ItemWith(name, person).Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	return attributes
}

func TestQueryByNameReadsOnlyTheNewCorrection(t *testing.T) {
	w := indexedWard(t)
	w.send(orm, "PID|1||P0||Roe^Ann||19500203", "ORC|NW|1", "OBR|1")
	var rows []int64
	for i, person := range []string{"Wed^Ann", "Poe", "Poe", "Poe", "Poe", "Poe"} {
		w.must(w.do(catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{1, byte(i)}, Kind: catalog.CorrectPatient, Why: "married", Ahead: true,
			Patient: catalog.PatientKey{Issuer: "HOSP", ID: fmt.Sprint("P", i)}, PatientAttributes: w.named(person),
		}}))
		rows = append(rows, w.rows(func() { w.wantFor([]catalog.Key{key(name, "Wed*")}, "Wed^Ann", name) }))
	}
	if rows[5] > rows[1] {
		t.Errorf("rows after each further correction: %v", rows)
	}
}

func TestAnUndoOutlivesTheNodeThatTookIt(t *testing.T) {
	w, ctx := indexedWard(t), t.Context()
	cfg, curation := &w.svc.cfg, w.archive.Curation()
	cfg.Undos = adt.New(adt.Config{
		Ring: cfg.Ring, Catalog: cfg.Catalog, Curate: curation, Identity: cfg.Identities, Rand: rand.Reader,
		Now: func() time.Time { return time.Now().Add(time.Hour) },
	}).FollowUndos
	curation.AfterUndo(func(context.Context, catalog.PatientKey) {}) // the node stops here
	takeOver := func(_ any, err error) {
		t.Helper()
		w.must(err)
		w.want("Poe^Anna", name)
		stop := func(context.Context, catalog.PatientKey) error { return context.Canceled }
		if err := cfg.Undos(ctx, stop); !errors.Is(err, context.Canceled) {
			t.Errorf("a leader that stops too: got %v", err)
		}
		w.must(w.svc.followUndos(ctx))
		w.wantFor([]catalog.Key{key(name, "Roe*")}, "Roe^Anna", name)
		if notes, err := setting.Undone.All(ctx, cfg.Catalog); len(notes) > 0 || err != nil {
			t.Errorf("%d notes are left: %v", len(notes), err)
		}
	}
	w.send(orm, "PID|1||P2||Roe^Anna||19500203", "ORC|NW|1", "OBR|1")
	since := curate.Selection{Since: w.clock}
	merge := w.send("ADT^A40", "PID|1||P2", "MRG|P1")
	w.send("ADT^A08", "PID|1||P1||Poe^Anna||19500203")
	takeOver(curation.UndoCorrection(ctx, system, merge.Corrections[0], "two people"))

	w.send("ADT^A40", "PID|1||P2", "MRG|P3")
	w.send("ADT^A08", "PID|1||P3||Poe^Anna||19500203")
	_, code, err := curation.PreviewUndo(ctx, system, since)
	w.must(err)
	takeOver(curation.UndoSelected(ctx, system, since, code, "two people"))
}
