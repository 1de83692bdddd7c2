package record_test

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/erasure/place"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

var admin = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}

// A world is a simulated ring of one node. Its node links every package that declares a kind.
type world struct {
	*testing.T
	ring  *nodetest.Ring
	node  *nodetest.Node
	cat   *catalog.Catalog
	store *record.Store
}

func newWorld(t *testing.T, backup io.Reader) *world {
	w := &world{T: t, ring: nodetest.New(t, nodetest.Config{Seed: 37})}
	t.Cleanup(w.ring.Close)
	w.node = w.ring.FoundFrom(backup, "a1", "a")
	w.cat, w.store = w.node.Node().Catalog(), w.node.Node().Archive().Ring().Records()
	return w
}

// inWorld runs a test in a ring of edition 5 that has the studies and the samples of both people.
func inWorld(t *testing.T, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		w.do(setting.Edition.Put(5), setting.Wrapped.Remove())
		for i := range 2 {
			approver := catalog.Approver{Name: fmt.Sprint(i), Key: [32]byte(approverKey(i).Public().(ed25519.PublicKey))}
			w.do(catalog.PutRequest{Request: catalog.Request{ID: [16]byte{1, byte(i)}, Kind: catalog.AdmitApprover, Approver: approver, Why: "test"}})
		}
		limits := catalog.Request{ID: [16]byte{2}, Kind: catalog.SetLimits, Limits: catalog.Limits{Delay: time.Second, PerDay: 10}, Why: "test"}
		w.do(catalog.PutRequest{Request: limits})
		w.approve(limits)
		for _, p := range []person{erika, karin} {
			w.do(catalog.Add{Items: []catalog.AddItem{{Holders: []place.NodeID{w.node.Node().ID()}, Instance: catalog.Instance{
				Version: catalog.VersionID{p.id[0]}, SOPClassUID: "1.2", TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Size: 1,
				StudyInstanceUID: p.study, SeriesInstanceUID: p.study + ".1", SOPInstanceUID: p.study + ".1.1", PatientKey: catalog.PatientKey{ID: p.id},
			}}}})
		}
		w.addSamples(inEdition5)
		test(w)
	})
}

func inEdition5(kind catalog.WorkKind) bool {
	return kind < catalog.WorkLabel || kind >= catalog.WorkPerformed
}

func (w *world) addSamples(selected func(catalog.WorkKind) bool) {
	for _, p := range []person{erika, karin} {
		for _, kind := range record.Kinds() {
			row, ok := samplesOf(p)[kind.Name]
			if !ok || !kind.Holds(row.Key) {
				w.Fatalf("the kind %q needs a row in samplesOf", kind.Name)
			}
			_, erased := w.cat.Study(w.Context(), p.study)
			if selected(kind.Number) && (erased == nil || kind.Rules.Erasure == record.NothingToErase) {
				w.do(commandOf(kind.Number, row))
			}
		}
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) do(commands ...catalog.Command) {
	w.Helper()
	w.must(w.node.Node().Member().Do(w.Context(), admin, commands...))
}

func approverKey(i int) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i)}, 32))
}

func (w *world) approve(r catalog.Request) {
	for i := range 2 {
		signature := ed25519.Sign(approverKey(i), catalog.SignedBytes(r.Text(w.cat.RingTag())))
		w.do(catalog.AnswerRequest{ID: r.ID, Approver: fmt.Sprint(i), Signature: [64]byte(signature)})
	}
}

// finalize waits until the old records have their envelopes. It adds the samples of later editions.
func (w *world) finalize() {
	w.Helper()
	if !w.cat.Reached(catalog.EditionRecords) {
		w.do(setting.Edition.Put(catalog.EditionArrivals))
		w.addSamples(func(kind catalog.WorkKind) bool { return !inEdition5(kind) })
	}
	w.ring.Await("every kind is indexed", func() bool {
		return !slices.ContainsFunc(record.Kinds(), func(kind *record.Declared) bool { return !w.store.Indexed(kind.Number) })
	})
	time.Sleep(3 * time.Second) // forwarded studies move to the queue
}

var erasure = [16]byte{3}

// erase erases Erika's study, and Erika herself if whole is set.
func (w *world) erase(whole bool) {
	w.Helper()
	w.requestErasure(whole)
	w.ring.Await("the records are gone", func() bool {
		notes, err := w.cat.ErasedStudies(w.Context())
		return err == nil && len(notes) == 0
	})
}

func (w *world) requestErasure(whole bool) {
	w.Helper()
	r := catalog.Request{ID: erasure, Kind: catalog.EraseStudies, Studies: []string{erika.study}, Why: "test"}
	w.do(catalog.PutRequest{Request: r})
	if hash := setting.PersonHash(w.cat, catalog.PatientKey{ID: erika.id}); whole {
		w.do(setting.ErasedPerson(r.ID).Put(hash[:]))
	}
	w.approve(r)
	w.ring.Await("the erasure has ended", func() bool {
		now, err := w.cat.Request(w.Context(), r.ID)
		return err == nil && now.State == catalog.RequestDone
	})
}

// sample returns a person's record of a kind as it is now.
func (w *world) sample(p person, kind *record.Declared) catalog.WorkRecord {
	w.Helper()
	found, err := w.cat.Record(w.Context(), kind.Number, samplesOf(p)[kind.Name].Key)
	w.must(err)
	return found
}

// wantKept checks which of a person's samples exist.
func (w *world) wantKept(p person, kept func(record.Rules) bool) {
	w.Helper()
	for _, kind := range record.Kinds() {
		moved := kind.Number == catalog.WorkOwed && w.cat.Reached(catalog.EditionRecords)
		if got, want := w.sample(p, kind).Number != 0, kept(kind.Rules) && !moved; got != want {
			w.Errorf("%s of %s: kept is %t, want %t", kind.Name, p.id, got, want)
		}
	}
}

func always(record.Rules) bool { return true }

// dump returns every record and every tag as text.
func (w *world) dump() (text string) {
	for _, kind := range catalog.KindsOfWork() {
		for r, err := range w.cat.Records(w.Context(), kind.Kind, "", "") {
			w.must(err)
			text += fmt.Sprintf("%d %d %s %s %q\n", r.Kind, r.Number, r.Key, r.Index, r.Body)
		}
		for r, err := range w.cat.Tagged(w.Context(), kind.Kind, "", "\xff") {
			w.must(err)
			text += fmt.Sprintln(r.Kind, r.Key, r.Tag)
		}
	}
	return text
}

// wantErased checks that nothing names Erika, whatever the kinds declare, and that Karin lost nothing.
func (w *world) wantErased() {
	w.Helper()
	w.wantKept(erika, func(r record.Rules) bool { return r.Erasure == record.NothingToErase })
	w.wantKept(karin, always)
	for line := range strings.Lines(w.dump()) {
		if strings.Contains(line, erika.id) || strings.Contains(line, erika.study) || strings.Contains(line, erika.planned) {
			w.Errorf("the erasure left %s", line)
		}
	}
}

func (w *world) restored() *world {
	var backup bytes.Buffer
	w.must(w.node.Node().Keys().WriteTable(w.Context(), &backup))
	return newWorld(w.T, &backup)
}
