package recorder

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/job"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

var ann = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "ann", Node: place.NodeID{'a'}}

// A world is a real catalog and a real audit store, which the jobs of all nodes share.
type world struct {
	*testing.T
	cat   *catalog.Catalog
	store *audit.Store
	now   time.Time
	jobs  []job.Job
}

func (w *world) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := w.cat.Applied() + 1
	return index, w.cat.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func (w *world) Settled() bool                  { return true }
func (w *world) Leads() bool                    { return true }
func (w *world) Owns(string, place.NodeID) bool { return true }
func (w *world) clock() time.Time               { return w.now }

func newWorld(t *testing.T) *world {
	w := &world{T: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: w.clock})
	w.must(err)
	cat.SetProposer(w)
	w.cat = cat
	w.store = audit.Open(audit.Config{FS: vfs.NewMem(), Dir: "audit", Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { cat.Close(); w.store.Close() })
	w.must(w.store.Begin("log"))
	w.restart("b", "a")
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) restart(nodes ...string) {
	w.jobs = nil
	for _, name := range nodes {
		w.jobs = append(w.jobs, Deletions(DeletionsConfig{
			Store: w.store, Catalog: w.cat, Ring: w, Self: place.NodeID{name[0]}, Node: name, Now: w.clock,
		}))
	}
}

func (w *world) do(c catalog.Command) {
	w.Helper()
	results, _, err := w.cat.Do(w.Context(), ann, c)
	w.must(err)
	w.must(results[0].Err())
}

// note records a request about the study 1.2 at the node a.
func (w *world) note(kind, action string) {
	_, err := w.store.Append(audit.Record{
		Time: w.now, Node: "a", Kind: kind, User: "ann", Action: action,
		Subjects: []audit.Subject{{Study: "1.2", Patient: "P"}},
	})
	w.must(err)
}

func (w *world) add(series string) {
	w.do(catalog.Add{Items: []catalog.AddItem{{Holders: []place.NodeID{ann.Node}, Instance: catalog.Instance{
		Version: catalog.VersionID{series[0]}, SOPClassUID: "1.9", TransferSyntaxUID: dicom.ExplicitVRLittleEndian,
		Size: 1, StudyInstanceUID: "1.2", SeriesInstanceUID: series, SOPInstanceUID: series + ".1",
	}}}})
	w.note("ae", "store")
}

func (w *world) remove(series string) {
	w.do(catalog.Delete{Removal: catalog.Removal{Study: "1.2", Series: series}, Shown: true})
}

// want runs the jobs now and after a pause, and compares the recorded deletions, newest first.
func (w *world) want(pause time.Duration, want ...string) {
	w.Helper()
	for range 2 {
		for _, j := range w.jobs {
			w.must(j.Step(w.Context()))
		}
		w.now = w.now.Add(pause)
	}
	w.must(w.store.Sync(w.Context()))
	page, err := w.store.List(w.Context(), audit.Filter{Patient: "P"}, "", 100)
	w.must(err)
	var got []string
	for _, r := range page.Records {
		if r.Operation == audit.StudyDeleted {
			got = append(got, strings.TrimSpace(r.Node+" "+r.Outcome+" "+r.OnBehalfOf))
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("got %q, want %q", got, want)
	}
}

func TestAStudyIsRecordedOnceWhenItGoes(t *testing.T) {
	w := newWorld(t)
	w.add("1")
	w.add("2")
	w.remove("1")
	w.note("person", "delete")
	w.want(time.Hour)
	w.remove("2")
	w.note("person", "delete")
	w.want(deletionsEvery, "a deleted ann")
	w.remove("2")
	w.restart("b", "a")
	w.want(time.Hour, "a deleted ann")

	w.add("3") // the study comes back, and expires just before its node dies
	w.remove("")
	w.note("system", "delete")
	w.restart("b")
	w.want(deletionsEvery, "a deleted ann")
	w.want(takeOverAfter, "b expired", "a deleted ann")
}

func TestADeletionWhoseRequestLeftNoRecord(t *testing.T) {
	w := newWorld(t)
	w.add("1")
	w.now = w.now.Add(2 * lookBack)
	w.remove("")
	w.want(takeOverAfter)
	w.want(takeOverBlindAfter, "b deleted")
}

func TestAnErasureIsRecordedWhenItIsCarriedOut(t *testing.T) {
	w := newWorld(t)
	w.do(catalog.PutNode{Node: catalog.Node{ID: ann.Node, Name: "a", Site: "a"}})
	keys := map[string]ed25519.PrivateKey{}
	for _, name := range []string{"x", "y"} {
		keys[name] = ed25519.NewKeyFromSeed(bytes.Repeat([]byte(name), 32))
		approver := catalog.Approver{Name: name, Key: [32]byte(keys[name][32:])}
		w.do(catalog.PutRequest{Request: catalog.Request{ID: [16]byte{name[0]}, Kind: catalog.AdmitApprover, Approver: approver}})
	}
	w.add("1")
	r := catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{"1.2"}}
	w.do(catalog.PutRequest{Request: r})
	w.note("person", "erase")
	for name, key := range keys {
		signature := ed25519.Sign(key, catalog.SignedBytes(r.Text(w.cat.RingTag())))
		w.do(catalog.AnswerRequest{ID: r.ID, Approver: name, Signature: [64]byte(signature)})
	}
	w.do(catalog.ReportNode{Node: ann.Node, At: w.now})
	w.want(7 * 24 * time.Hour)
	w.do(catalog.ReportNode{Node: ann.Node, At: w.now})
	w.want(deletionsEvery, "a erased ann")
}

func TestDeletionsBeforeTheFirstStartAreNotReportedAgain(t *testing.T) {
	w := newWorld(t)
	w.add("1")
	w.remove("1")
	w.note("person", "delete") // an older release sent this record as Study Deleted
	for range 2 {
		w.now = w.now.Add(time.Hour)
		w.restart("a")
		w.want(time.Hour)
	}
	w.add("2")
	w.remove("2")
	w.note("person", "delete")
	w.want(0) // the node sees the deletion, and dies before it is due
	w.now = w.now.Add(24 * time.Hour)
	w.restart("a")
	w.want(deletionsEvery, "a deleted ann")
}

func TestAnEarlierDeletionOfASeriesIsNotTheCause(t *testing.T) {
	w := newWorld(t)
	w.add("1")
	w.add("2")
	w.remove("1")
	w.note("person", "delete")
	w.want(time.Hour)
	w.remove("2") // at another node, whose record has not arrived
	w.want(deletionsEvery)
	w.want(takeOverBlindAfter, "b deleted")
}

func TestADeletionIsNotDatedInTheFuture(t *testing.T) {
	w := newWorld(t)
	now := w.now
	w.now = now.AddDate(1, 0, 0) // ring time does not come back from a wrong clock
	w.add("1")
	w.now = now
	w.remove("1")
	w.note("person", "delete")
	w.want(deletionsEvery, "a deleted ann")
	page, err := w.store.List(t.Context(), audit.Filter{Until: w.now}, "", 10)
	if err != nil || len(page.Records) != 2 {
		t.Errorf("got %+v, %v; want the request and the deletion", page.Records, err)
	}
}
