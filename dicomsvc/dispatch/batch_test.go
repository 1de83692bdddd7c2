package dispatch_test

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/label"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// The tests of batches are here because they need this package's destinations.

// serve passes "METHOD PATH BODY" to the admin API of a running node.
func (w *world) serve(out http.ResponseWriter, p catalog.Principal, request string) {
	mux, words := http.NewServeMux(), strings.SplitN(request+" ", " ", 3)
	for _, machine := range w.ring.Nodes() {
		if n := machine.Node(); n != nil {
			n.Admin().Mount(mux, func(*http.Request) catalog.Principal { return p })
			break
		}
	}
	mux.ServeHTTP(out, httptest.NewRequest(words[0], "/v1"+words[1], strings.NewReader(words[2])))
}

func (w *world) ask(p catalog.Principal, want int, request string) *httptest.ResponseRecorder {
	w.Helper()
	out := httptest.NewRecorder()
	if w.serve(out, p, request); out.Code != want {
		w.Fatalf("%.200s: got %d %.300s, want %d", request, out.Code, out.Body, want)
	}
	return out
}

// startBatch returns the path of a new batch.
func (w *world) startBatch(p catalog.Principal, body string) string {
	w.Helper()
	var b struct{ ID string }
	w.must(json.Unmarshal(w.ask(p, 200, "POST /batches "+body).Body.Bytes(), &b))
	return "/batches/" + b.ID
}

// awaitBatch waits until the answer at a path has all these texts.
func (w *world) awaitBatch(path string, texts ...string) {
	w.Helper()
	var got string
	for range 200 {
		got = w.ask(officer, 200, "GET "+path).Body.String()
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
			return
		}
		time.Sleep(time.Second)
	}
	w.Fatalf("got %s, want %q", got, texts)
}

// storeMany stores the studies 1.1 to 1.N, and returns them as a field of a request.
func (w *world) storeMany(n int) string {
	var uids []string
	for i := 1; i <= n; i++ {
		uids = append(uids, fmt.Sprint("1.", i))
		w.store("CT", uids[i-1], 1, 1, dicom.IssuerOfPatientID, "NORTH")
	}
	return `"studies":["` + strings.Join(uids, `","`) + `"]`
}

func (w *world) hire(name string) catalog.Principal {
	w.ask(officer, 200, `POST /users {"name":"`+name+`","password":"a long passphrase","grants":[{"role":"clinician","issuers":["NORTH"]}]}`)
	return access.Delegate(catalog.Principal{Kind: catalog.PrincipalPerson, Name: name}, access.DoorSender, "", time.Now())
}

func (w *world) giveAway(study string) {
	w.ask(officer, 200, `POST /corrections {"kind":"study move","study":"`+study+`","to":"B^^^NORTH","new":true,"values":{"PatientName":"Other^Olga"},"why":"test"}`)
}

func TestABatchOutlivesItsNodeAndNamesEachFailure(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		d, studies := w.register("AE"), w.storeMany(36)
		d.set(func() { d.down = true })
		b := w.startBatch(officer, `{"action":"send","to":"AE",`+studies+`}`)
		w.awaitBatch(b, `"waiting":4,"active":32`, `"notice"`)
		w.giveAway("1.36")
		w.ask(officer, 200, `POST /studies/1.35/reject {"code":"113037"}`)
		time.Sleep(20 * time.Second) // until all three nodes vote
		for _, n := range w.ring.Nodes() {
			if n.Node().Archive().Ring().Owns("batches", place.NodeID{}) {
				n.Kill()
				d.set(func() { d.down, d.banned = false, n.Name })
				break
			}
		}
		w.awaitBatch(b, `"finished"`, `"done":34`, `"failed":2`)
		w.awaitBatch(b+"/problems", "patient has changed", "Other^Olga", "no such study")
		w.ask(officer, 200, `POST /studies/1.35/restore {}`)
		w.ask(officer, 200, "POST "+b+"/retry")
		w.awaitBatch(b, `"finished"`, `"done":35`, `"failed":1`)
		if got := d.got(); len(got) != 35 || slices.Contains(got, "1.36.1.1") {
			w.Errorf("the destination got %v", got)
		}
	})
}

func TestABatchKeepsToItsOwner(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		d, studies, ada, bob := w.register("AE"), w.storeMany(34), w.hire("ada"), w.hire("bob")
		send := `{"action":"send","to":"AE",` + studies + `}`
		w.store("CT", "2.1", 1, 1, dicom.IssuerOfPatientID, "SOUTH")
		w.ask(ada, 403, `POST /batches {"action":"hold","reason":"x","matches":{}}`)
		w.awaitBatch(w.startBatch(ada, `{"action":"label","add":["x"],"matches":{}}`), `"total":34`, `"done":34`)
		b := w.startBatch(ada, `{"action":"download","studies":["2.1","2.2"]}`)
		if got := w.ask(ada, 200, "GET "+b+"/problems").Body.String(); strings.Count(got, "no such study") != 2 || strings.Contains(got, "Zimmerli") {
			w.Errorf("a foreign study and an unknown one give %s", got)
		}
		w.ask(bob, 404, "GET "+b)
		w.ask(bob, 404, "POST "+b+"/cancel")
		w.ask(officer, 403, "GET "+b+"/zip")

		d.set(func() { d.down = true })
		for _, end := range []string{"POST @/cancel", "DELETE /users/bob"} {
			b = w.startBatch(bob, send)
			w.awaitBatch(b, `"active":32`)
			w.ask(officer, 200, strings.Replace(end, "@", b, 1))
			w.awaitBatch(b, `"state":"cancelled"`, `"waiting":0,"active":0`)
		}
		b = w.startBatch(ada, send)
		w.awaitBatch(b, `"active":32`)
		w.must(w.config().Ring.Propose(w.Context(), setting.FormerRing.Put("another")))
		w.awaitBatch(b, "restored from a backup", `"cancelled":34`)

		b = w.startBatch(ada, send)
		w.awaitBatch(b, `"active":32`)
		w.ask(officer, 200, `POST /users/ada {"grants":[{"role":"operator"}]}`)
		d.set(func() { d.down = false })
		if w.awaitBatch(b, `"failed":34`); len(d.got()) > 0 {
			w.Errorf("the destination got %v", d.got())
		}
	})
}

// A lostClient takes no bytes.
type lostClient struct{ *httptest.ResponseRecorder }

func (lostClient) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestABatchIsDownloaded(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		studies := w.storeMany(3)
		plain := w.startBatch(officer, `{"action":"download",`+studies+`}`)
		clean := w.startBatch(officer, `{"action":"download","profile":"basic",`+studies+`}`)
		w.giveAway("1.1")
		const olga = `{"patient_id":"B","issuer":"NORTH"}`
		late := w.startBatch(officer, `{"action":"download","patients":{"1.1":`+olga+`,"1.2":`+olga+`},`+studies+`}`)
		w.awaitBatch(late, `"waiting":2`)
		w.awaitBatch(late+"/problems", `"study":"1.2"`, "patient has changed")
		func() {
			defer func() { _ = recover() }() // the handler aborts its answer
			w.serve(lostClient{httptest.NewRecorder()}, officer, "GET "+plain+"/zip")
		}()
		w.awaitBatch(plain, `"ready"`, `"waiting":2`)
		w.ask(officer, 400, "GET "+plain+"/zip?part=2")
		for _, b := range []string{plain, clean} {
			out := w.ask(officer, 206, "GET "+b+"/zip")
			files, err := zip.NewReader(bytes.NewReader(out.Body.Bytes()), int64(out.Body.Len()))
			w.must(err)
			text := fmt.Sprint(out.Header(), out.Body)
			if len(files.File) != 5 || files.File[4].Name != "MISSING.TXT" || strings.Contains(text, "Olga") || strings.Contains(text, "Zimmerli") != (b == plain) {
				w.Errorf("the ZIP has %d files: %q", len(files.File), text)
			}
			w.awaitBatch(b, `"finished"`, `"done":2`, `"failed":1`)
		}
		for route, want := range map[string]string{"files": `"Zimmerli-Quirin_CT.zip"`, "deidentified": `"deidentified_`} {
			if got := w.ask(officer, 200, "GET /studies/1.2/"+route).Header().Get("Content-Disposition"); !strings.Contains(got, want) {
				w.Errorf("%s: got %s, want %s", route, got, want)
			}
		}
	})
}

func TestOneSeriesAndBadRequests(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		d := w.register("AE")
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.1", 3, 3, dicom.SeriesInstanceUID, "1.1.2")
		one := w.await(w.add(dispatch.Item{Study: "1.1", Series: "1.1.2", To: "AE"}), is(dispatch.Sent))
		if got := d.got(); !slices.Equal(got, []string{"1.1.1.3"}) || w.add(dispatch.Item{Study: "1.1", To: "AE"}) == one.ID {
			w.Errorf("the destination got %v, or the study has replaced the entry", got)
		}
		const move = `POST /corrections {"kind":"series move","study":"1.1","new":true,"why":"x","instance":`
		many := `"2.0"`
		for i := range 1000 {
			many += fmt.Sprintf(`,"3.%d"`, i)
		}
		for request, want := range map[string]int{
			`POST /sends {"studies":["1.1"],"to":"AE","series":" "}`:         404,
			`POST /batches {"action":"burn","matches":{}}`:                   400,
			`POST /batches {"action":"download"}`:                            400,
			`POST /batches {"action":"download","matches":{"nmae":"x"}}`:     400,
			`POST /batches {"action":"download","matches":{},"profile":" "}`: 400,
			`POST /batches {"action":"hold","matches":{}}`:                   400,
			`POST /batches {"action":"send","to":"NONE","matches":{}}`:       404,
			`POST /batches {"action":"share","studies":[` + many + `]}`:      400,
			`POST /search/list/csv {"lable":"x"}`:                            400,
			move + `" "}`:                                                    404,
			move + `"1.1.1.1","toStudy":"1.1"}`:                              409,
		} {
			w.ask(officer, want, request)
		}
		w.ask(officer, 400, `POST /batches {"action":"label","add":["x"],"remove":["X"],"matches":{}}`)
		w.must(w.config().Ring.Propose(w.Context(), setting.Edition.Put(5)))
		w.ask(officer, 409, `POST /sends {"studies":["1.1"],"to":"AE","series":"1.1.2"}`)
		w.ask(officer, 409, `POST /batches {"action":"download","matches":{}}`)
		w.ask(officer, 409, move+`"1.1.1.1"}`)
	})
}

func TestAStrayImageMovesToItsPatientAndIsSentThere(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		d, olga := w.register("AE"), []any{dicom.PatientID, "B", dicom.PatientName, "Other^Olga"}
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.1", 3, 3, olga...)
		w.store("CT", "1.2", 1, 1, olga...)
		w.awaitBatch("/qc", "1.1.1.3")
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"1.1","instance":"1.1.1.3","toStudy":"1.2","why":"x"}`)
		w.awaitBatch("/qc", "[]")
		w.await(w.add(dispatch.Item{Study: "1.2", To: "AE"}), is(dispatch.Sent))
		if got := d.got(); len(got) != 2 {
			w.Errorf("the destination got %v", got)
		}
	})
}

func TestAMovedImageIsNeverShownUnderTwoPatients(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.2", 1, 1, dicom.PatientID, "B", dicom.PatientName, "Other^Olga")
		step := func(request string, source, target int) (answer struct{ Series string }) {
			w.Helper()
			w.must(json.Unmarshal(w.ask(officer, 200, request).Body.Bytes(), &answer))
			for uid, want := range map[string]int{"1.1": source, "1.2": target} {
				if got, err := w.config().Catalog.Study(w.Context(), uid); err != nil || got.Instances != want {
					w.Fatalf("after %s, study %s is %+v, want %d images: %v", request, uid, got, want, err)
				}
			}
			return answer
		}
		move := func(image string) string {
			return `POST /corrections {"kind":"series move","study":"1.1","toStudy":"1.2","why":"x","instance":"` + image + `"}`
		}
		undo := func(number int) string { return fmt.Sprintf(`POST /corrections/%d/undo {"why":"x"}`, number) }
		copied := step(move("1.1.1.1"), 1, 2)
		step(undo(1), 2, 1)
		w.ask(officer, 409, `POST /studies/1.1/restore {}`)
		w.ask(officer, 409, `POST /studies/1.1/restore {"series":"`+copied.Series+`"}`)
		w.ask(officer, 200, `POST /studies/1.1/reject {"code":"113037"}`)
		step(`POST /studies/1.1/restore {}`, 2, 1)
		step(move("1.1.1.1"), 1, 2)
		step(undo(2), 2, 1)
		step(move("1.1.1.1"), 1, 2)
		w.ask(officer, 409, `POST /studies/1.1/restore {}`)
		step(undo(3), 2, 1)
		step(`POST /studies/1.1/delete {"reason":"x","series":"`+copied.Series+`"}`, 2, 1)
		w.endDeletions()
		copied = step(move("1.1.1.1"), 1, 2)
		step(move("1.1.1.2"), 0, 3) // the last image must not take the hidden first one along
		step(undo(4), 1, 2)
		step(`POST /studies/1.1/reject {"code":"113037","instances":["1.1.1.1"]}`, 0, 2)
		step(`POST /studies/1.1/delete {"reason":"x","instances":["1.1.1.1"]}`, 0, 2)
		w.endDeletions()
		for range w.config().Catalog.Versions(w.Context(), "1.1", copied.Series) {
			w.Error("the copy has outlived its original")
		}
	})
}

// endDeletions makes the waiting deletions 31 days old, and lets the ring carry them out.
func (w *world) endDeletions() {
	n := w.ring.Nodes()[0].Node()
	all, err := setting.Deletions.All(w.Context(), n.Catalog())
	w.must(err)
	for _, e := range all {
		list, err := e.Get(n.Catalog())
		w.must(err)
		for i := range list {
			list[i].At = list[i].At.AddDate(0, 0, -31)
		}
		w.must(n.Member().Do(w.Context(), n.Member().System(), e.Put(list)))
	}
	w.must(curate.Deletions{Service: n.Archive().Curation()}.Finish(w.Context()))
	time.Sleep(time.Second)
}

func TestADeletionEndsAStudyInLimbo(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for range 2 { // the second time, the study goes to limbo
			w.put("CT", "1.1", 1)
			time.Sleep(time.Second)
			w.ask(officer, 200, `POST /studies/1.1/delete {"reason":"x","force":true}`)
			w.endDeletions()
		}
		for l, err := range w.config().Catalog.Limbo(w.Context()) {
			w.Errorf("limbo still has %s: %v", l.Instance.SOPInstanceUID, err)
		}
	})
}

func TestARestoreShowsNoCopyOfAnotherPatientsDeletedImage(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.2", 1, 1, dicom.PatientID, "B", dicom.PatientName, "Other^Olga")
		const move = `POST /corrections {"kind":"series move","study":"1.1","toStudy":"1.2","why":"x",`
		for _, request := range []string{
			move + `"instance":"1.1.1.1"}`, `POST /corrections/1/undo {"why":"x"}`,
			move + `"instance":"1.1.1.1"}`, `POST /corrections/2/undo {"why":"x"}`,
			move + `"series":"1.1.1"}`,
			`POST /studies/1.2/reject {"code":"113037"}`, `POST /studies/1.2/delete {"reason":"x"}`,
		} {
			w.ask(officer, 200, request)
			time.Sleep(time.Second)
		}
		w.endDeletions()
		w.serve(httptest.NewRecorder(), officer, `POST /studies/1.1/restore {}`)
		for l, err := range w.config().Catalog.Versions(w.Context(), "1.1", "") {
			w.Errorf("the first patient's study still stores %s: %v", l.Instance.SOPInstanceUID, err)
		}
	})
}

func TestTheSenderOfAMovedAndDeletedImageIsWarned(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", "1.1", 1, 2)
		w.store("CT", "1.2", 1, 1)
		w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"1.1","toStudy":"1.2","why":"x","instance":"1.1.1.2"}`)
		w.ask(officer, 200, `POST /studies/1.1/reject {"code":"113037"}`)
		w.ask(officer, 200, `POST /studies/1.1/delete {"reason":"x","series":"1.1.1"}`)
		w.endDeletions()
		got := w.put("CT", "1.1", 2, dicom.SeriesInstanceUID, "1.1.9")
		if got.Outcome != ingest.OutcomeRejected {
			w.Errorf("got %+v", got)
		}
	})
}

// A dyingProposer proposes nothing from the first entry on that has the word "crash".
type dyingProposer struct {
	catalog.Proposer
	dead atomic.Bool
}

func (p *dyingProposer) Propose(ctx context.Context, entry []byte) (uint64, []byte, error) {
	if p.dead.Load() || bytes.Contains(entry, []byte("crash")) {
		p.dead.Store(true)
		return 0, nil, io.ErrClosedPipe
	}
	return p.Proposer.Propose(ctx, entry)
}

func TestAnInterruptedMoveShowsTheImageOnce(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store("CT", "1.1", 1, 3)
		w.store("CT", "1.2", 1, 1)
		cat, ring := w.config().Catalog, w.ring.Nodes()[0].Node().Ring()
		shows := func(study string, want int) {
			w.Helper()
			if got, err := cat.Study(w.Context(), study); err != nil || got.Instances != want {
				w.Fatalf("study %s is %+v, want %d images: %v", study, got, want, err)
			}
		}
		// The second image leaves a study that already has a moved series.
		for moved, image := range []string{"1.1.1.1", "1.1.1.2"} {
			move := `POST /corrections {"kind":"series move","study":"1.1","toStudy":"1.2","instance":"` + image
			cat.SetProposer(&dyingProposer{Proposer: ring})
			w.serve(httptest.NewRecorder(), officer, move+`","why":"crash"}`)
			cat.SetProposer(ring)
			shows("1.1", 3-moved)
			w.ask(officer, 409, `POST /studies/1.1/restore {}`)
			w.ask(officer, 200, move+`","why":"x"}`)
			shows("1.1", 2-moved)
			shows("1.2", 2+moved)
		}
	})
}

func TestLabelsEndOnlyWithADeletedStudy(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.awaitBatch(w.startBatch(officer, `{"action":"label","add":["cohort"],`+w.storeMany(4)+`}`), `"done":4`)
		w.ask(officer, 200, `POST /studies/1.1/reject {"code":"113037"}`)
		w.ask(officer, 200, `POST /studies/1.2/reject {"code":"113037"}`)
		w.ask(officer, 200, `POST /studies/1.2/delete {"reason":"x"}`)
		w.endDeletions()
		moved := w.ask(officer, 200, `POST /corrections {"kind":"series move","study":"1.3","toStudy":"1.4","why":"x"}`)
		if !strings.Contains(moved.Body.String(), "do not follow into the other study: cohort") {
			w.Errorf("the move does not warn: %s", moved.Body)
		}
		cfg := w.config()
		w.must(label.New(label.Config{Catalog: cfg.Catalog, Ring: cfg.Ring}).Sweep(w.Context()))
		for uid, want := range map[string]int{"1.1": 1, "1.2": 0, "1.3": 1, "1.4": 1} {
			if got, err := label.Of(w.Context(), cfg.Catalog.Reader, uid); err != nil || len(got) != want {
				w.Errorf("study %s has the labels %q, want %d: %v", uid, got, want, err)
			}
		}
	})
}
