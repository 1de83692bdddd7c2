//go:build long

package dicomsvc_test

import (
	"flag"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

var islandInstances = flag.Int("island", 100_000, "instances that wait in TestLongIsland")

// An island stores many instances, restarts and heals. All counts are exact, and the second half
// of the instances adds little more to the heap than the journal's index.
func TestLongIsland(t *testing.T) {
	const perSeries, perStudy, patients, senders, bytesEachMax = 50, 200, 50, 16, 150
	c := newCluster(t, []string{"a"}, nil)
	c.setQuorum(false)
	m, studies := c.nodes[0], max(*islandInstances/perStudy/(2*patients), 1)*2*patients
	timed := func(what string, f func()) {
		began := time.Now()
		f()
		t.Logf("%s: %v", what, time.Since(began).Round(time.Millisecond))
	}
	store := func(from, to int) {
		var all sync.WaitGroup
		for sender := range senders {
			all.Add(1)
			go func() {
				defer all.Done()
				for n := from*perStudy + sender; n < to*perStudy; n += senders {
					study := fmt.Sprint("1.", 1+n/perStudy)
					series := fmt.Sprint(study, ".", 1+n/perSeries)
					if _, err := m.put(object(t, study, series, fmt.Sprint(series, ".", 1+n), 100, fmt.Sprint("P", n/perStudy%patients))); err != nil {
						t.Error(err)
						return
					}
				}
			}()
		}
		all.Wait()
	}
	check := func(when string, studies int) (heap int) {
		each := studies / patients
		timed(when+": first list", func() { m.matches(t, catalog.LevelStudy, dicom.PatientID, "P0") })
		timed(when+": four levels of a patient, and a study", func() {
			if got, want := m.tally(t, fmt.Sprint("P", patients-1)), (tally{each, each * perStudy / perSeries, each * perStudy}); got != want {
				t.Errorf("%s: %+v, want %+v", when, got, want)
			}
			if got := m.retrieves(t, fmt.Sprint("1.", studies)); got != perStudy {
				t.Errorf("%s: %d instances of the last study, want %d", when, got, perStudy)
			}
		})
		runtime.GC()
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		t.Logf("%s: %d wait, heap %.1f MB", when, m.archive.Backlog().Waiting(), float64(stats.HeapAlloc)/1e6)
		return int(stats.HeapAlloc)
	}
	timed("store the first half", func() { store(0, studies/2) })
	half := check("half", studies/2)
	timed("store the second half", func() { store(studies/2, studies) })
	each := (check("all", studies) - half) / (studies / 2 * perStudy)
	t.Logf("each further instance: %d bytes", each)
	if studies*perStudy >= 400_000 && each > bytesEachMax { // before, caches are still filling
		t.Errorf("want at most %d bytes", bytesEachMax)
	}
	timed("restart", func() { m.shut(); m.start() })
	check("restarted", studies)
	c.setQuorum(true)
	timed("heal", func() {
		for left := m.archive.Backlog().Waiting(); left > 0; {
			eventually(t, "the backlog shrinks", func() bool { return m.archive.Backlog().Waiting() < left })
			before := left
			if left = m.archive.Backlog().Waiting(); before > studies*perStudy/2 && left <= studies*perStudy/2 {
				check("healing", studies)
			}
		}
	})
	check("healed", studies)
}
