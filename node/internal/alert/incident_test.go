package alert

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/raft/catalog"
)

const (
	promised = 3 * time.Minute
	long     = 15 * time.Minute
)

var (
	lowSpace = Fault{Key: "space", Found: "low space"}
	fullDisk = Fault{Key: "space", Found: "full disk", Critical: true}
	noQuorum = Fault{Key: "quorum", Found: "no quorum", Critical: true, FollowsOutage: true}
	stuck    = Fault{Key: "repair", Found: "repair is stuck", FollowsOutage: true}
)

func isolateC(a, b string) bool { return a == "c1" && b != "c1" }

func TestLostSiteIsOneIncident(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("a1") // the watcher
		w.expect(20 * time.Second)
		w.kill("a2")
		w.fail("", noQuorum)
		text := w.expect(promised-20*time.Second, "Critical: site a (a1, a2) cannot be reached")
		wantText(t, text, "Still running: b1, b2, c1", "What to do", "no quorum")
		w.fail("", noQuorum, stuck)
		w.expect(long)
		w.start("a1")
		w.expect(30 * time.Second)
		w.start("a2")
		w.fail("", stuck)
		w.expect(promised, "Resolved: site a")
		w.expect(long, "Warning: repair is stuck")
	})
}

func TestOutageHidesNoNewFault(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("b2")
		w.expect(promised, "Critical: node b2 at site b cannot")
		w.fail("a2", fullDisk)
		w.expect(promised, "Critical: full disk")
		w.fail("a1", noQuorum)
		w.expect(promised, "Critical: no quorum")
		w.kill("a2")
		text := w.expect(promised, "Critical: node a2 at site a, node b2 at site b cannot")
		wantText(t, text, "still open: full disk")
		w.expect(long)
	})
}

func TestUnlistedCriticalFaultIsReported(t *testing.T) {
	for name, before := range map[string]func(*world){
		"a paused site is down": func(w *world) {
			w.each("c", func(m *machine) { m.Paused = true })
			w.kill("c")
			w.expect(long)
		},
		"a node restarted": func(w *world) {
			w.kill("b1")
			w.expect(roundEvery)
			w.start("b1")
		},
		"an outage was just reported": func(w *world) {
			w.kill("c")
			w.expect(confirmRounds*roundEvery, "Critical: site c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				before(w)
				w.fail("b1", noQuorum)
				w.expect(promised, "Critical: no quorum")
			})
		})
	}
}

func TestOutageHidesNoDecision(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("c")
		w.expect(long, "Critical: site c")
		w.fail("", Fault{Key: "commitment", Found: "it waits", FollowsOutage: true, NeedsDecision: true})
		w.expect(promised, "Warning: it waits")
	})
}

func TestLongOutageHidesNoWarning(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("c")
		w.expect(promised, "Critical: site c")
		w.fail("a1", stuck)
		w.expect(long)
		w.expect(5*time.Minute, "Warning: repair is stuck")
		w.fail("b1", Fault{Key: "jobs", Found: "a job fails", FollowsOutage: true})
		w.expect(promised, "Warning: a job fails")
		w.start("c")
		w.fail("")
		w.expect(long, "Resolved: site c (c1) cannot be reached (and 2 more)")
	})
}

func TestRestartsRepeatNothing(t *testing.T) {
	simulate(t, func(w *world) {
		w.each("a1", func(m *machine) { m.diskFull = true })
		w.fail("", lowSpace)
		w.expect(promised, "Warning: low space")
		for _, prefix := range []string{"a1", "b", ""} {
			w.kill(prefix)
			w.expect(30 * time.Second)
			w.start(prefix)
			w.expect(long)
		}
		w.fail("b1", fullDisk)
		w.expect(promised, "Critical: full disk")
		w.kill("")
		w.fail("")
		w.start("")
		w.expect(promised, "Resolved: full disk")
	})
}

func TestOnlyOneNodeReachesTheServer(t *testing.T) {
	simulate(t, func(w *world) {
		w.each("", func(m *machine) { m.firewalled = m.Name != "b2" })
		w.kill("a1")
		w.expect(promised, "Critical: node a1")
		got, err := w.last().Test(w.Context(), "it")
		if err != nil || got.Via != "b2" || len(got.Warnings) != 3 {
			t.Errorf("got %+v, %v; want a message from b2, and three warnings", got, err)
		}
		w.expect(long, "Test message")
	})
}

func TestPartition(t *testing.T) {
	both := []string{"Critical: site a (a1, a2), site b (b1, b2) cannot", "Critical: site c"}
	for _, want := range [][]string{both, both[1:]} {
		simulate(t, func(w *world) {
			w.each("c", func(m *machine) { m.firewalled = len(want) == 1 })
			w.split(isolateC)
			w.expect(promised, want...)
			w.expect(long)
			w.split(nil)
			w.expect(promised, "Resolved: site c")
			w.expect(long)
		})
	}
}

func TestAlertFromAnOldLedgerIsResolved(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("c")
		w.fail("a1", fullDisk)
		w.expect(promised, "Critical: site c (c1) cannot be reached (and 1 more)")
		w.fail("a1")
		w.expect(promised, "Resolved: full disk")
		w.split(isolateC)
		w.start("c")
		w.fail("c", fullDisk)
		wantText(t, w.expect(promised, "Critical: site a"), "Critical: full disk")
		w.fail("c")
		w.split(nil)
		wantText(t, fmt.Sprint(w.collect(promised)), "Resolved: full disk", "Resolved: site c")
	})
}

func TestOneBrokenPathMakesNoSecondWatcher(t *testing.T) {
	simulate(t, func(w *world) {
		w.split(func(a, b string) bool { return a == "a1" && b == "a2" })
		w.expect(long, "Critical: node a2")
	})
}

func TestFlapping(t *testing.T) {
	simulate(t, func(w *world) {
		for range 10 {
			w.kill("c")
			time.Sleep(2 * time.Minute)
			w.start("c")
			time.Sleep(2 * time.Minute)
		}
		text := w.expect(0, "Critical", "Critical", "Critical", "Resolved", "Resolved")
		wantText(t, text, "comes and goes")
		w.expect(30*time.Minute, "Resolved")
	})
}

// A held message must give the times of its outage, and not those of the hold or an earlier outage.
func TestHeldMessagesGiveTheTimesOfTheOutage(t *testing.T) {
	simulate(t, func(w *world) {
		outage := func(site string) (began, ended time.Time) {
			began = time.Now()
			w.kill(site)
			time.Sleep(3 * time.Minute)
			w.start(site)
			ended = time.Now()
			time.Sleep(5 * time.Minute)
			return began, ended
		}
		for range 3 {
			outage("c")
		}
		outage("b")
		w.collect(0)
		began, ended := outage("c")
		got := w.collect(time.Hour)
		if len(got) != 2 || !strings.Contains(got[1].Subject, "Resolved: site c") {
			t.Fatalf("got %+v, want the fault and its end", got)
		}
		isNear := func(a, b time.Time) bool { return a.Sub(b).Abs() <= roundEvery }
		fault, end := got[0].Data.Incidents[0], got[1].Data.Incidents[0]
		if !isNear(fault.Began, began) || !isNear(end.Began, began) || !isNear(end.Ended, ended) {
			t.Errorf("began at %s and %s, ended at %s; want %s and %s", fault.Began, end.Began, end.Ended, began, ended)
		}
	})
}

// The fault pauses briefly, and returns as a consequence of an outage.
func TestAnExcusedFaultDoesNotEndAtAnEarlierPause(t *testing.T) {
	simulate(t, func(w *world) {
		w.fail("a1", stuck)
		w.expect(promised, "Warning: repair is stuck")
		w.fail("a1")
		time.Sleep(2 * roundEvery)
		w.kill("c")
		w.fail("a1", stuck)
		w.expect(long, "Critical: site c")
		ended := time.Now()
		w.start("c")
		w.fail("a1")
		var resolved []report
		for _, m := range w.collect(long) {
			resolved = append(resolved, m.Data.Incidents...)
		}
		if len(resolved) != 2 || slices.ContainsFunc(resolved, func(r report) bool { return r.Ended.Before(ended) }) {
			t.Errorf("got %+v, want both faults to end after %s", resolved, ended)
		}
	})
}

func TestCrashLoopOfTheWatcher(t *testing.T) {
	simulate(t, func(w *world) {
		for range 10 {
			w.kill("a1")
			time.Sleep(20 * time.Second)
			w.start("a1")
			time.Sleep(40 * time.Second)
		}
		w.expect(0, "Critical: node a1")
	})
}

func TestPause(t *testing.T) {
	simulate(t, func(w *world) {
		w.each("c", func(m *machine) { m.Paused = true })
		w.fail("", stuck)
		w.fail("c", noQuorum)
		w.split(isolateC)
		w.expect(long)
		w.kill("c")
		w.each("c", func(m *machine) { m.Paused = false })
		w.expect(promised, "Critical: site c")
		w.each("c", func(m *machine) { m.Paused = true })
		w.expect(long)
	})
}

func TestLongPauseHidesNoWarning(t *testing.T) {
	simulate(t, func(w *world) {
		w.kill("")
		time.Sleep(6*time.Hour + 30*time.Minute)
		w.start("")
		w.each("c", func(m *machine) { m.Paused = true })
		w.fail("c", noQuorum)
		w.split(isolateC)
		w.fail("b1", Fault{Key: "jobs", Found: "a job fails", FollowsOutage: true})
		w.expect(long)
		w.expect(10*time.Minute, "Warning: a job fails")
		w.kill("c")
		wantText(t, w.expect(10*time.Minute, "Daily summary: 1 open problem"), "a job fails")
	})
}

func TestServerDown(t *testing.T) {
	simulate(t, func(w *world) {
		w.each("", func(m *machine) { m.firewalled = true })
		w.fail("b1", fullDisk)
		w.expect(long)
		wantText(t, fmt.Sprint(w.last().Faults(w.Context())), "not delivered", "within 8s")
		w.fail("b1")
		w.expect(promised)
		w.each("", func(m *machine) { m.firewalled = false })
		w.expect(promised, "Resolved: full disk")
		if got := w.last().Faults(w.Context()); got != nil {
			t.Errorf("got %v after the delivery", got)
		}
		w.expect(long)

		w.add("dead")
		w.fail("b1", lowSpace)
		w.expect(long, "Warning: low space", "Warning: the last alert to dead")
	})
}

func TestDailySummary(t *testing.T) {
	simulate(t, func(w *world) {
		for _, wait := range []time.Duration{6*time.Hour + 50*time.Minute, 24*time.Hour - long} {
			w.kill("")
			time.Sleep(wait)
			w.start("")
			w.expect(5 * time.Minute)
			w.expect(10*time.Minute, "Daily summary: no open problems")
		}
	})
}

func TestRestoredRingIsSilent(t *testing.T) {
	simulate(t, func(w *world) {
		w.put(catalog.SettingRestoring, `{"version":1}`)
		w.kill("b")
		w.expect(long)
		wantText(t, fmt.Sprint(w.last().Faults(w.Context())), "until the restore is finished")
		w.put("alert/receiver/it", readGolden(t, "receiver-v1.json")) // from another ring
		w.put(catalog.SettingRestoring, "")
		w.expect(long)
		wantText(t, fmt.Sprint(w.last().Faults(w.Context())), "came from a backup")
		w.add("it")
		w.expect(promised, "Critical: site b")
	})
}

// After any history, the last report on each fault is true, and the ring falls silent.
func TestLastWordIsTrue(t *testing.T) {
	for seed := range uint64(3) {
		simulate(t, func(w *world) {
			rng := rand.New(rand.NewPCG(seed, 0))
			for range 20 {
				name := w.machines[rng.IntN(len(w.machines))].Name
				[]func(){
					func() { w.kill(name) }, func() { w.start("") },
					func() { w.split(isolateC) }, func() { w.split(nil) },
					func() { w.fail(name, fullDisk) }, func() { w.fail("") },
					func() { w.each(name, func(m *machine) { m.firewalled = !m.firewalled }) },
				}[rng.IntN(7)]()
				time.Sleep(time.Duration(rng.IntN(180_000)) * time.Millisecond)
			}
			w.start("")
			w.split(nil)
			w.each("", func(m *machine) { m.firewalled = false })
			want := map[string]bool{outageKey: false}
			want["space"] = slices.ContainsFunc(w.machines, func(m *machine) bool { return m.faults != nil })
			open := map[string]bool{}
			for _, m := range w.collect(35 * time.Minute) {
				for _, r := range m.Data.Incidents {
					open[r.Key] = r.Ended.IsZero()
				}
			}
			if open[outageKey] || open["space"] != want["space"] {
				t.Errorf("seed %d: the receiver believes %v, want %v", seed, open, want)
			}
			w.expect(promised)
		})
	}
}

func TestNothingIsResolvedBeforeTheRebuild(t *testing.T) {
	simulate(t, func(w *world) {
		w.degraded.Store(true)
		for range 2 {
			w.fail("b1", Fault{Key: "disk /b@b1", Found: "a disk has failed", Critical: true})
			w.expect(promised, "Critical: a disk")
			w.fail("")
			w.expect(2 * time.Hour)
		}
		w.kill("c")
		w.expect(promised, "Critical: site c")
		w.start("c")
		w.expect(long, "Warning: redundancy is reduced")
		w.kill("a1") // the watcher
		w.expect(promised, "Critical: node a1")
		w.start("a1")
		w.expect(time.Hour, "Warning: redundancy is reduced")
		w.degraded.Store(false)
		w.expect(promised, "Resolved: redundancy is reduced after an outage (and 1 more)")
	})
}
