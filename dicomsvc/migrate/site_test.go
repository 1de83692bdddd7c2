package migrate

import (
	"testing"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func TestAJobRunsAtTheSiteOfItsSource(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		w.must(w.nodes[0].cfg.Ring.Propose(w.Context(), catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("7")}))
		w.set(func() {
			w.sites = [3]place.SiteID{"a", "b", "c"}
			w.distances = [3]time.Duration{27 * time.Millisecond, 26 * time.Millisecond, 2 * time.Millisecond}
		})
		old.fill(2000, 5)
		w.start(Request{})
		runsAt := func(isThere bool) func(Status) bool {
			return func(st Status) bool { return !st.Node.IsZero() && st.Node[0] == 3 == isThere }
		}
		if st := w.await("the job runs at c", time.Minute, runsAt(true)); st.Site != "c" {
			w.Errorf("the job's site is %q", st.Site)
		}
		w.kill(2)
		w.await("another site goes on", time.Minute, runsAt(false))
		w.set(func() { w.dead[2] = false })
		w.boot(2)
		w.await("the job returns to c", time.Minute, runsAt(true))
	})
}

// Other nodes list a study either from the ledger or from the catalog, so one of them must have it.
func TestAStudyIsCopiedOnlyOnceTheCatalogHasIt(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		w.set(func() { w.lag = 10 * time.Second })
		old.fill(1, 1)
		w.start(Request{})
		w.await("the study is fetched", time.Minute, func(Status) bool { return len(old.fetched()) > 0 })
		if time.Sleep(5 * time.Second); w.record("1.1").State == ledger.Copied {
			w.Error("the study counts as copied while its instance waits for the catalog")
		}
		w.awaitState(UpToDate, time.Minute)
	})
}

func TestAJobLeavesASiteThatCannotReachTheSourceForAWhile(t *testing.T) {
	inWorld(t, func(w *world, old *source) {
		w.must(w.nodes[0].cfg.Ring.Propose(w.Context(), catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("7")}))
		w.set(func() { w.sites, w.walled = [3]place.SiteID{"a", "b", "c"}, [3]bool{true, true, false} })
		old.fill(3, 1)
		w.start(Request{})
		w.awaitState(UpToDate, 4*handOverAfter)
		w.set(func() { w.walled = [3]bool{} })
		w.await("the job returns to a", awayFor+time.Minute, func(st Status) bool { return st.Node[0] == 1 })
	})
}
