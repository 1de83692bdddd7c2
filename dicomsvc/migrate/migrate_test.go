package migrate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func ptr[T any](v T) *T { return &v }

// closed are hours that do not include the start of a test.
var closed = ptr("12:00-13:00")

func TestWorklistPatientsComeFirstAndThenTheNewest(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(4, 2)
		old.add("1.0", study{patient: "P0", instances: 2})
		w.set(func() { w.worklist = []string{"P2"} })
		w.start(Request{Parallel: 1})
		st := w.awaitState(UpToDate, time.Minute)
		if got, want := old.fetched(), []string{"1.2", "1.4", "1.3", "1.1", "1.0"}; !slices.Equal(got, want) {
			w.Errorf("fetched %v, want %v", got, want)
		}
		time.Sleep(3 * tick)
		if st = w.status(); st.Studies != 5 || st.Copied != 5 || st.CopiedInstances != 10 || st.Bytes != 10*instanceBytes {
			w.Errorf("status %+v", st)
		}
		for row := range w.cat.WorkBetween(w.Context(), catalog.WorkRemoteIndex, "", "") {
			w.Errorf("the index row %q outlives the copy", row.Key)
		}
		if s := w.record("1.2"); s.Patient.ID != "" || s.Attributes != nil {
			w.Errorf("a copied study keeps patient data: %+v", s)
		}
	})
}

func TestANewWorklistPatientOvertakesTheQueue(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(40, 10)
		w.start(Request{Parallel: 1})
		w.awaitState(Copying, time.Minute)
		w.set(func() { w.worklist = []string{"P1"} })
		time.Sleep(2 * worklistEvery)
		if w.record("1.1").State != ledger.Copied || w.record("1.2").State != ledger.Waiting {
			w.Errorf("fetched %v", old.fetched())
		}
	})
}

func TestRateLimitHoldsAndGivesTheEstimate(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(30, 2) // a minute at one instance a second
		began := time.Now()
		w.start(Request{Rate: ptr[int64](instanceBytes)})
		time.Sleep(30 * time.Second)
		if st := w.status(); st.Copied < 10 || st.Copied > 15 || st.RemainingSeconds < 25 || st.RemainingSeconds > 45 {
			w.Errorf("halfway: %+v", st)
		}
		w.awaitState(UpToDate, 35*time.Second)
		if took := time.Since(began); took < 59*time.Second {
			w.Errorf("the job took %v of virtual time", took)
		}
	})
}

func TestHoursAndPause(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(8, 50)
		w.start(Request{Hours: ptr("0:01-0:30")})
		time.Sleep(50 * time.Second)
		if st := w.status(); st.State != OutsideHours || st.Waiting != 8 || len(old.fetched()) > 0 {
			w.Fatalf("before the hours: %+v", st)
		}
		time.Sleep(12 * time.Second)
		w.must(w.nodes[1].Pause(w.Context(), admin, "OLD"))
		time.Sleep(2 * tick)
		calls := read(w, func() int { return old.calls })
		time.Sleep(2 * recentEvery)
		if st := w.status(); st.State != Paused || st.Waiting != 8 || len(old.fetched()) != ParallelDefault || read(w, func() int { return old.calls }) != calls {
			w.Fatalf("in the pause: %+v, fetched %v", st, old.fetched())
		}
		w.must(w.nodes[2].Resume(w.Context(), admin, "OLD"))
		w.awaitState(UpToDate, 20*time.Second)
		old.wantWhole()
	})
}

func TestNewAndGrownStudiesArePickedUp(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(3, 1)
		w.start(Request{})
		w.awaitState(UpToDate, time.Minute)
		old.add("1.7", study{date: "19700101", instances: 1})
		w.set(func() { old.studies["1.1"].instances = 3 })
		w.await("all is copied", 2*relistMin, func(st Status) bool { return st.CopiedInstances == 6 && st.State == UpToDate })
		time.Sleep(2 * relistMin)
		if old.wantWhole(); len(old.fetched()) != 5 {
			w.Errorf("fetched %v", old.fetched())
		}

		w.start(Request{Hours: closed})
		time.Sleep(2 * tick)
		old.add("1.8", study{date: "20000101", instances: 1})
		w.await("today's study is listed outside the hours", 3*recentEvery, func(st Status) bool { return st.Waiting == 1 })
	})
}

func TestAnOutageStallsTheJobAndFailsNoStudy(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(20, 10)
		w.start(Request{})
		w.awaitState(Copying, time.Minute)
		calls := read(w, func() int { old.down = true; return old.calls })
		time.Sleep(2 * time.Minute)
		if st := w.status(); st.State != Stalled || st.Failed != 0 || !strings.Contains(st.Why, errDown.Error()) {
			w.Errorf("in the outage: %+v", st)
		}
		if n := read(w, func() int { old.down = false; return old.calls }) - calls; n > 50 {
			w.Errorf("the source was called %d times while it was down", n)
		}
		w.awaitState(UpToDate, 2*sourceRetryMax)
		old.wantWhole()
	})
}

func TestAStalledJobFindsANodeThatReachesTheSource(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(3, 1)
		w.set(func() { w.walled = [3]bool{true, true, true} })
		w.start(Request{})
		stalled, owner := w.awaitState(Stalled, time.Minute), w.owner()
		w.set(func() { w.walled[(owner+2)%3] = false })
		time.Sleep(3 * handOverAfter / 2)
		if st := w.status(); st.Node == stalled.Node || !st.StalledSince.Equal(stalled.StalledSince) {
			w.Errorf("at the second node: %+v", st)
		}
		w.awaitState(UpToDate, handOverAfter)
		old.wantWhole()
	})
}

func TestAMappingReachesStudiesThatAreAlreadyListed(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		w.must(w.nodes[0].cfg.Ring.Propose(w.Context(), catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("5")})) // which indexes merges
		old.fill(2, 1)
		w.start(Request{Issuer: "NORTH", Hours: closed})
		w.awaitState(OutsideHours, time.Minute)
		w.start(Request{Mapping: []byte("old id;new id\r\nP1;4711\r\n")})
		st := w.awaitState(OutsideHours, time.Minute)
		mapped, named := catalog.PatientKey{Issuer: "RING", ID: "4711"}, catalog.PatientKey{Issuer: "NORTH", ID: "P1"}
		want := func(patient catalog.PatientKey, uids ...string) {
			w.Helper()
			if got, err := w.nodes[1].Uncopied(w.Context(), patient); err != nil || !slices.Equal(got, uids) {
				w.Errorf("%v has %v, %v; want %v", patient, got, err, uids)
			}
		}
		if got := w.record("1.1").Patient; st.Mappings != 1 || got != named {
			w.Errorf("%d mappings, and the record names %v", st.Mappings, got)
		}
		want(mapped, "1.1")
		want(catalog.PatientKey{Issuer: "RING", ID: "P1"})
		merges, err := w.cat.PatientCorrections(w.Context(), named)
		w.must(err)
		w.must(w.nodes[0].cfg.Ring.Propose(w.Context(), catalog.UndoCorrection{ID: merges[0].ID}))
		want(mapped)
		want(named, "1.1")
	})
}

func TestADeletedStudyIsNotListedAgain(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(2, 1)
		ring := w.nodes[0].cfg.Ring
		w.must(ring.Propose(w.Context(), catalog.Add{Items: []catalog.AddItem{{Holders: []place.NodeID{{1}}, Instance: catalog.Instance{
			Version: catalog.VersionID{1}, SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: "1.2.840.10008.1.2.1", Size: 1,
			StudyInstanceUID: "1.1", SeriesInstanceUID: "1.1.1", SOPInstanceUID: "1.1.1.1",
		}}}}))
		w.must(ring.ProposeAs(w.Context(), admin, catalog.Delete{Removal: catalog.Removal{Study: "1.1"}, Why: "test", Shown: true}))
		w.start(Request{})
		if st := w.awaitState(UpToDate, time.Minute); st.Studies != 1 || !slices.Equal(old.fetched(), []string{"1.2"}) {
			w.Errorf("fetched %v: %+v", old.fetched(), st)
		}
	})
}

func TestBadStudiesAreNamedAndHoldNothingUp(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(6, 2)
		w.start(Request{Hours: closed})
		w.awaitState(OutsideHours, time.Minute)
		w.set(func() {
			old.studies["1.6"].poison, old.studies["1.5"].withheld = true, 1
			delete(old.studies, "1.4")
		})
		w.start(Request{Hours: ptr("always")})
		w.awaitState(Incomplete, 10*time.Second)
		w.await("the deleted study is forgotten", 3*relistMin, func(st Status) bool { return st.Studies == 5 && st.Failed == 2 })
		failures, err := w.nodes[1].Failures(w.Context(), admin, "OLD")
		if err != nil || len(failures) != 2 || failures[0].Why != "association aborted" || !strings.Contains(failures[1].Why, "1.5.9") {
			w.Fatalf("failures %+v, %v", failures, err)
		}
		if err := w.nodes[1].Demand(w.Context(), "1.5"); !errors.Is(err, status.ErrUnavailable) {
			w.Errorf("a reader of a partial study got %v", err)
		}
		time.Sleep(time.Minute)
		w.set(func() { old.studies["1.6"].poison, old.studies["1.5"].withheld = false, 0 })
		w.must(w.nodes[0].Resume(w.Context(), admin, "OLD"))
		w.awaitState(UpToDate, 5*time.Second)
		old.wantWhole()
	})
}

func TestAListWithGapsIsNeverUpToDate(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(1, 1)
		w.set(func() { old.gaps = []remote.Gap{{Query: "PatientID=4711", Why: "limited"}} })
		w.start(Request{})
		if st := w.awaitState(Incomplete, time.Minute); len(st.Gaps) != 1 || strings.Contains(fmt.Sprint(st), "4711") {
			w.Errorf("status %+v", st)
		}
	})
}

func TestReadersAtAllNodesShareOneFetch(t *testing.T) {
	for name, r := range map[string]Request{"outside the hours": {Hours: closed}, "during a slow copy": {Rate: ptr[int64](RateMin)}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, old *source) {
				old.fill(1, 300) // takes longer than a claim's lease
				w.start(r)
				time.Sleep(3 * tick)
				began, owner := time.Now(), w.owner()
				var readers sync.WaitGroup
				for i := range 6 {
					readers.Go(func() {
						if err := w.nodes[(owner+1+i%2)%3].Demand(w.Context(), "1.1"); err != nil {
							w.Error(err)
						}
						old.wantWhole()
					})
				}
				readers.Wait()
				if took := time.Since(began); len(old.fetched()) != 1 || took > 32*time.Second {
					w.Errorf("fetched %v in %v of virtual time", old.fetched(), took)
				}
				w.await("the study is counted", 5*tick, func(st Status) bool { return st.Copied == 1 })
			})
		})
	}
}

func TestAReaderIsServedWithoutAQuorumAndAfterADeath(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(2, 20)
		w.start(Request{Hours: closed})
		w.awaitState(OutsideHours, time.Minute)
		go w.nodes[1].Demand(w.Context(), "1.1")
		time.Sleep(time.Second)
		w.kill(1)
		w.must(w.nodes[2].Demand(w.Context(), "1.1"))
		w.set(func() { w.noQuorum = true })
		w.must(w.nodes[2].Demand(w.Context(), "1.2"))
		old.wantWhole()
	})
}

// Whatever dies and returns, every study of both sources arrives, and the counts end exact.
func TestJobsOutliveNodesAndSources(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, func(w *world, old *source) {
				rng, other := rand.New(rand.NewPCG(seed, 26)), w.addSource("OTHER")
				old.fill(80, 12)
				other.fill(10, 12)
				w.start(Request{})
				w.start(Request{Source: "OTHER", Parallel: 1})
				for range 4 {
					time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
					owner := w.owner()
					w.kill(owner)
					w.set(func() { old.down = rng.IntN(2) == 0 })
					time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
					w.set(func() { w.dead[owner], old.down = false, false })
					w.boot(owner)
				}
				w.kill(w.owner())
				w.awaitState(UpToDate, 2*time.Minute)
				time.Sleep(claimLease)
				old.wantWhole()
				other.wantWhole()
				if st := w.status(); st.Studies != 80 || st.Copied != 80 || st.CopiedInstances != 960 {
					w.Errorf("status %+v", st)
				}
			})
		})
	}
}

func TestStopRemovesEveryRecord(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(ledger.BatchMax+10, 30)
		w.start(Request{})
		w.awaitState(Copying, time.Minute)
		w.must(w.nodes[0].Stop(w.Context(), admin, "OLD"))
		if pending, err := w.nodes[0].ledger.Pending(w.Context(), "1.1"); len(pending) > 0 || err != nil {
			w.Errorf("pending after the stop: %v, %v", pending, err)
		}
		time.Sleep(5 * tick)
		for _, kind := range []catalog.WorkKind{catalog.WorkMigration, catalog.WorkRemoteStudy, catalog.WorkRemoteIndex} {
			for row := range w.cat.WorkBetween(w.Context(), kind, "", "") {
				w.Fatalf("the record %q is left", row.Key)
			}
		}
		w.start(Request{Hours: closed})
		if st := w.awaitState(OutsideHours, time.Minute); st.Waiting != ledger.BatchMax+10 {
			w.Errorf("after a new start: %+v", st)
		}
	})
}

func TestStartChecksItsRequest(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(1, 1)
		w.start(Request{Issuer: "NORTH", Hours: closed})
		for _, c := range []struct {
			by   catalog.Principal
			r    Request
			want error
		}{
			{observer, Request{Source: "OLD"}, status.ErrDenied},
			{admin, Request{Source: "NONE"}, status.ErrNotFound},
			{admin, Request{Source: "OLD", Issuer: "SOUTH"}, status.ErrConflict},
			{admin, Request{Source: "OLD", Rate: ptr[int64](-1)}, status.ErrMalformed},
			{admin, Request{Source: "OLD", Hours: ptr("25-3")}, status.ErrMalformed},
			{admin, Request{Source: "OLD", Parallel: ParallelMax + 1}, status.ErrMalformed},
			{admin, Request{Source: "OLD", Mapping: []byte("1,2\n")}, status.ErrMalformed},
		} {
			if _, err := w.nodes[0].Start(w.Context(), c.by, c.r); !errors.Is(err, c.want) || strings.Contains(err.Error(), "the object") {
				w.Errorf("%+v: got %v, want %v", c.r, err, c.want)
			}
		}
		if st := w.awaitState(OutsideHours, time.Minute); st.Hours != *closed || st.StartedBy != "admin" {
			w.Errorf("status %+v", st)
		}
		w.set(func() {
			if len(w.audited) != 8 || w.issuers["OLD"] != "NORTH" {
				w.Errorf("%d audit records, issuers %v", len(w.audited), w.issuers)
			}
		})
		if s := w.record("1.1"); s.Patient != (catalog.PatientKey{Issuer: "NORTH", ID: "P1"}) || s.Name != "Müller^Anna" {
			w.Errorf("listed as %+v", s)
		}
	})
}

func TestHoursStretchAnEstimate(t *testing.T) {
	for _, c := range []struct {
		hours            string
		now, work, takes time.Duration // in hours
	}{
		{"", 7, 50, 50}, {"0-24", 7, 50, 50}, {"19:00 – 6:00", 20, 2, 2}, {"19-6", 12, 11, 18}, {"19-6", 5, 2, 15}, {"9-17", 9, 17, 49},
	} {
		h, err := parseHours(c.hours)
		if got := h.stretch(time.Time{}.Add(c.now*time.Hour), c.work*time.Hour); err != nil || got != c.takes*time.Hour {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func FuzzHours(f *testing.F) {
	f.Add("19:30-6")
	f.Fuzz(func(t *testing.T, text string) {
		h, _ := parseHours(text)
		if again, err := parseHours(h.String()); err != nil || again != h {
			t.Errorf("%q is stored as %q, which reads as %v, %v", text, h, again, err)
		}
	})
}

func TestAnErasedStudyLeavesTheLedgerUncopied(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		old.fill(3, 1)
		w.start(Request{Hours: closed})
		w.awaitState(OutsideHours, time.Minute)
		for _, uid := range []string{"1.1", "1.2"} {
			w.must(w.nodes[0].cfg.Ring.Propose(w.Context(), catalog.Tombstone{Level: catalog.LevelStudy, UIDHash: w.cat.UIDHash(uid)}))
		}
		w.must(w.nodes[1].Demand(w.Context(), "1.1"))
		err := w.nodes[0].Resume(w.Context(), admin, "OLD") // which lists again
		w.must(err)
		w.await("one study is left", time.Minute, func(st Status) bool { return st.Studies == 1 })
		if len(old.fetched()) > 0 || w.record("1.1").UID != "" || w.record("1.2").UID != "" {
			w.Errorf("fetched %v, records %+v and %+v", old.fetched(), w.record("1.1"), w.record("1.2"))
		}
	})
}
