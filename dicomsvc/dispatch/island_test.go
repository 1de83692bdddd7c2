package dispatch_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/journal"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// instance returns the one instance of a study.
func (w *world) instance(at *nodetest.Node, study string) *retrieve.Instance {
	for in, err := range verdict.Aside(at.Node().Archive().Queries().Instances(w.Context(), officer, query.Selection{StudyInstanceUIDs: []string{study}})) {
		w.must(err)
		return in
	}
	w.Fatalf("study %s is empty", study)
	return nil
}

// wantAvailable checks that searches, the study list and a read agree about a study.
func (w *world) wantAvailable(at *nodetest.Node, study string, want bool) {
	w.Helper()
	a := at.Node().Archive()
	var got []string
	for _, level := range []catalog.Level{catalog.LevelStudy, catalog.LevelSeries, catalog.LevelImage} {
		keys := []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}
		for m, err := range verdict.Aside(a.Queries().Search(w.Context(), officer, &catalog.Query{Level: level, Keys: keys, Relational: true})) {
			w.must(err)
			got = append(got, m.Attributes.String(dicom.InstanceAvailability))
		}
	}
	mux, answer := http.NewServeMux(), httptest.NewRecorder()
	at.Node().Admin().Mount(mux, func(*http.Request) catalog.Principal { return officer })
	mux.ServeHTTP(answer, httptest.NewRequest("POST", "/v1/search/list", strings.NewReader(`{"limit":1,"text":"`+study+`"}`)))
	var page struct{ Studies []struct{ Unavailable bool } }
	w.must(json.Unmarshal(answer.Body.Bytes(), &page))
	word := map[bool]string{true: "ONLINE", false: "UNAVAILABLE"}[want]
	if strings.Join(got, "") != strings.Repeat(word, max(3, len(got))) || page.Studies[0].Unavailable == want {
		w.Errorf("study %s is %q and %+v, want %s", study, got, page.Studies, word)
	}
	began := time.Now() // in virtual time
	o, err := a.Retrieval().Open(w.Context(), officer, w.instance(at, study))
	if err == nil {
		_, err = o.WriteTo(io.Discard)
		o.Close()
	}
	if took := time.Since(began); want && err != nil || !want && !errors.Is(err, retrieve.ErrOutOfReach) || took > time.Second {
		w.Errorf("reading study %s took %v and gave %v, want it %s", study, took, err, word)
	}
}

func TestAnIslandSendsWhatItCanRead(t *testing.T) {
	const cold, hot, fresh = "2.25.1001", "2.25.1002", "2.25.1003"
	inWorld(t, 1, func(w *world) {
		here, beside := w.ring.Node("n0"), w.ring.Join("a2", "a")
		far := w.ring.Join("b1", "b")
		w.ring.AwaitReady()
		// The exam is under way at site b. Site c joins later, so site a has the second copy.
		w.putAt(far, fresh, dicom.SOPInstanceUID, fresh+".3.1", dicom.SeriesInstanceUID, fresh+".3")
		w.ring.Join("c1", "c")
		w.ring.AwaitReady()
		member := beside.Node().Member()
		w.must(member.Do(w.Context(), member.System(), setting.Survive.Put("site")))
		pacs, offline := w.register("PACS"), w.register("OFFLINE")
		offline.set(func() { offline.down = true })
		for _, study := range []string{cold, hot} {
			w.putAt(beside, study)
			w.must(beside.Node().Archive().Backlog().AwaitStudy(w.Context(), study))
			w.must(beside.Node().Archive().Sealer().SealNow(w.Context(), study))
		}
		time.Sleep(2 * time.Second)
		beside.Node().Archive().Store().Journal().Drop(journal.Key(w.instance(here, cold).Located().Instance.Version))
		readHeader := func() {
			_, err := here.Node().Archive().Retrieval().Header(w.Context(), officer, w.instance(here, cold))
			if err != nil {
				w.Errorf("header of the cold study: %v", err)
			}
		}
		readHeader()
		w.ring.Net.Isolate("a")
		time.Sleep(20 * time.Second)
		w.putAt(here, fresh)
		w.wantAvailable(here, cold, false)
		w.wantAvailable(here, hot, true)
		w.wantAvailable(here, fresh, true)
		w.wantAvailable(far, cold, true)
		readHeader() // from the cache

		// This queue shares only the disk with the node's own, so the sends must survive a restart.
		cfg := w.config()
		cfg.Local, cfg.Backlog = here.Node().Member().Local(), here.Node().Archive().Backlog()
		q := dispatch.New(cfg)
		for want, item := range map[string]dispatch.Item{
			"cannot reach":   {Study: cold, To: "PACS"},
			"needs a quorum": {Study: hot, To: "PACS", Profile: "basic"},
		} {
			if _, err := q.Add(w.Context(), officer, item); !strings.Contains(fmt.Sprint(err), want) {
				w.Errorf("%+v: got %v, want %q", item, err, want)
			}
		}
		add := func(study string) string {
			entries, err := q.Add(w.Context(), officer, dispatch.Item{Study: study, To: "PACS"})
			w.must(err)
			return entries[0].ID
		}
		cancelled := add(hot)
		if n, err := q.Cancel(w.Context(), officer, dispatch.Filter{To: "PACS"}); n != 1 || err != nil {
			w.Errorf("Cancel = %d, %v", n, err)
		}
		states := map[string]dispatch.State{cancelled: dispatch.Cancelled}
		for _, study := range []string{hot, fresh, fresh} {
			states[add(study)] = dispatch.Sent
		}
		waiting, err := q.Add(w.Context(), officer, dispatch.Item{Study: hot, To: "OFFLINE"})
		w.must(err)
		states[waiting[0].ID] = dispatch.Sent
		here.PowerCut(0)
		here.Start()
		w.ring.Await("the destination has both studies", func() bool { return len(pacs.got()) == 3 })
		time.Sleep(15 * time.Second)
		w.wantAvailable(here, cold, false)

		w.putAt(far, fresh, dicom.SOPInstanceUID, fresh+".2.1", dicom.SeriesInstanceUID, fresh+".2")
		w.ring.Net.Heal()
		w.ring.Await("the catalog has the entries", func() bool {
			list, err := w.queue().List(w.Context(), officer, dispatch.Filter{})
			return err == nil && len(list.Entries) == len(states)
		})
		offline.set(func() { offline.down = false })
		for id, state := range states {
			w.await(id, is(state))
		}
		time.Sleep(10 * time.Second)
		w.wantAvailable(here, cold, true)
		if left, err := here.Node().Member().Local().Names("send/"); len(left) > 0 || err != nil || len(pacs.got()) != 4 {
			w.Errorf("the node keeps %q (%v), and the destination got %q", left, err, pacs.got())
		}
	})
}

// putAt stores a study of one instance, which is too large for one shard. pairs are as in store.
func (w *world) putAt(at *nodetest.Node, study string, pairs ...any) {
	w.Helper()
	set := dicom.ItemWith(append([]any{dicom.SOPClassUID, ctImage, dicom.SOPInstanceUID, study + ".1.1",
		dicom.SeriesInstanceUID, study + ".1", dicom.StudyInstanceUID, study, dicom.PatientID, "ZQ-4815"}, pairs...)...)
	pixels := make([]byte, 2<<20)
	rand.NewChaCha8([32]byte{}).Read(pixels)
	set.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: pixels})
	body, err := set.Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	_, err = at.Node().Archive().Put(w.Context(), ingest.PutRequest{
		Principal: officer, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body),
	})
	w.must(err)
}

func TestALaggingNodeIsNoIsland(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.register("PACS")
		w.store("CT", "2.25.1", 1, 1)
		cfg := w.config()
		cfg.Local = w.ring.Node("n0").Node().Member().Local()
		cfg.Ring = cluster.New(cluster.Config{
			Self: cfg.Ring.Self(), Catalog: cfg.Catalog, Topology: cfg.Ring.Nodes, Now: time.Now,
			Barrier: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		})
		_, err := dispatch.New(cfg).Add(w.Context(), officer, dispatch.Item{Study: "2.25.1", To: "PACS"})
		if !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("got %v, want a refusal", err)
		}
	})
}

// A node has a quorum before its catalog has all that the node acknowledged on an island.
func TestAStudyThatWaitsForTheCatalogIsNotCalledUnknown(t *testing.T) {
	const study = "2.25.1001"
	inWorld(t, 1, func(w *world) {
		w.ring.Join("b1", "b")
		late := w.ring.Join("c1", "c")
		w.ring.Join("c2", "c")
		w.ring.AwaitReady()
		w.register("PACS")
		time.Sleep(2 * time.Second)
		w.ring.Net.Isolate("c")
		time.Sleep(20 * time.Second)
		w.putAt(late, study)
		cfg := w.config()
		cfg.Backlog = late.Node().Archive().Backlog()
		_, err := dispatch.New(cfg).Add(w.Context(), officer, dispatch.Item{Study: study, To: "PACS"})
		if !errors.Is(err, status.ErrUnavailable) {
			w.Errorf("got %v, want a request to try again", err)
		}
	})
}
