package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const year = 365 * 24 * time.Hour

func (s *scenario) decide(at string, c catalog.Command) {
	s.Helper()
	m := s.node(at).Node().Member()
	if err := m.Do(s.Context(), m.System(), c); err != nil {
		s.Fatal(err)
	}
}

// wantDatedNow checks ring time and the date of a study that was stored a moment ago.
func (s *scenario) wantDatedNow(o *object) {
	s.Helper()
	s.ring.Await("the ring knows it", func() bool { return !waiting(s.ring) })
	s.decide("a1", catalog.PutSetting{Key: "catch up"})
	cat := s.node("a1").Node().Catalog()
	at, err1 := cat.Time(s.Context())
	study, err2 := cat.Study(s.Context(), o.study)
	if err := errors.Join(err1, err2); err != nil {
		s.Fatal(err)
	}
	if time.Since(at).Abs() > time.Second || time.Since(study.Last).Abs() > time.Minute {
		s.Errorf("at %s, ring time is %s and the study is of %s", time.Now(), at, study.Last)
	}
}

// wantClockProblems checks the keys of the status's problems that concern time.
func (s *scenario) wantClockProblems(want ...string) {
	s.Helper()
	time.Sleep(20 * time.Second)
	status, err := s.node("a1").Node().Health().Status(s.Context())
	var got []string
	for _, p := range status.Problems {
		if strings.Contains(p.Key, "clock") || p.Key == "ring time" {
			got = append(got, p.Key)
		}
	}
	if !slices.Equal(got, want) || err != nil {
		s.Errorf("the status has %q, %v; want %q", got, err, want)
	}
}

func TestOneWrongClockDatesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 65, 3, 1, nil)
		b := s.node("b1")
		for _, wrong := range []time.Duration{11 * year, -10 * year, 2 * time.Hour} {
			b.Clock.Set(wrong)
			s.wantDatedNow(s.store("b1", false))
			b.Stop()
			b.Start()
			s.ring.AwaitReady()
			s.wantClockProblems("clock@b1")
			s.wantDatedNow(s.store("b1", false))
		}
		b.Clock.Set(0)
		s.wantClockProblems()
		s.finish()
	})
}

func TestNothingExpiresWhenAllClocksJump(t *testing.T) {
	t.Parallel()
	for _, sites := range []int{1, 3} {
		t.Run(fmt.Sprint(sites), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScenario(t, 66, sites, 1, nil)
				s.decide("a1", catalog.PutSetting{Key: catalog.SettingRetention + "all", Value: []byte(`{"name":"all","years":1}`)})
				first := s.store("a1", false)
				each := func(f func(*Node)) {
					for _, n := range s.ring.Nodes() {
						f(n)
					}
				}
				wantKept := func() {
					s.wantClockProblems("clock jump")
					if hidden, _, err := s.node("a1").Node().Archive().Curation().Expire(t.Context()); hidden != 0 || !errors.Is(err, config.ErrRing) {
						t.Errorf("retention hid %d studies, %v", hidden, err)
					}
					s.wantReadable("a1", first)
				}
				time.Sleep(5 * time.Second)
				each(func(n *Node) { n.Clock.Set(50 * year) })
				wantKept()
				s.wantDatedNow(s.store("a1", false))

				if _, err := s.node("a1").Node().Member().Clocks().Confirm(t.Context(), time.Now()); !errors.Is(err, config.ErrUsage) {
					t.Errorf("confirming wrong clocks: %v", err)
				}
				each(func(n *Node) { n.Clock.Set(0) })
				s.wantClockProblems()

				each((*Node).Stop)
				each(func(n *Node) { n.Clock.Set(year / 3) })
				each((*Node).Start)
				s.ring.AwaitReady()
				s.wantClockProblems("clock jump")
				misdated := s.store("a1", false)
				wantKept()
				each(func(n *Node) { n.Clock.Set(0) })
				time.Sleep(10 * time.Second)
				s.wantClockProblems()
				s.wantDatedNow(misdated)
				s.finish()
			})
		})
	}
}

func TestAnErasureThatWaitsAfterAPowerCutIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 68, 1, 1, nil)
		s.guard("a1", 0)
		o, n := s.store("a1", false), s.node("a1")
		time.Sleep(time.Minute)
		n.Stop()
		time.Sleep(2 * time.Hour)
		n.Start()
		s.ring.AwaitReady()
		unsigned := catalog.Request{ID: [16]byte{2}, Kind: catalog.SetLimits, Limits: catalog.Limits{PerDay: 5}, Why: "test"}
		if err := n.Node().Archive().Request(t.Context(), personPrincipal, unsigned); err != nil {
			t.Fatal(err)
		}
		s.wantClockProblems()

		if err := s.request("a1", catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{o.study}, Why: "test"}); err != nil {
			t.Fatal(err)
		}
		s.wantClockProblems("clock jump")
		state, err := n.Node().Admin().Safeguards(t.Context(), socketCaller)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range state.Requests {
			if r.AwaitsClocks != (r.Kind == "erase") {
				t.Errorf("only the erasure awaits the clocks, but a request is %+v", r)
			}
		}
		s.wantReadable("a1", o)

		if _, err := n.Node().Member().Clocks().Confirm(t.Context(), time.Now()); err != nil {
			t.Fatal(err)
		}
		s.wantClockProblems()
		if r, err := n.Node().Catalog().Request(t.Context(), [16]byte{1}); err != nil || len(r.Erased) != 1 {
			t.Errorf("after the confirmation, the request is %+v, %v; want its study erased", r, err)
		}
	})
}

func TestRingTimeOfAnEarlierReleaseRecovers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 67, 3, 1, nil)
		m := s.node("a1").Node().Member()
		entry, err := catalog.Encode(catalog.Batch{Time: time.Now().Add(11 * year), Commands: []catalog.Command{setting.Edition.Put(6)}})
		if err == nil {
			_, _, err = m.Ring().Propose(t.Context(), entry)
		}
		if err != nil {
			t.Fatal(err)
		}
		o := s.store("b1", false)
		s.wantClockProblems("ring time")
		if err := s.load.Settle(true); err != nil {
			t.Error(err)
		}
		if _, err := m.FinalizeUpgrade(t.Context(), m.System()); err != nil {
			t.Fatal(err)
		}
		s.wantClockProblems()
		s.wantDatedNow(o)
		s.ring.Join("d1", "d")
		s.finish()
	})
}

func TestARestoreDoesNotTrustTheNewClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 69, 1, 1, nil)
		a := s.node("a1")
		key := a.BeginBackups()
		time.Sleep(30 * time.Second)
		a.Ransack("backup", "shards")
		a.Clock.Set(11 * year)
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		s.wantClockProblems("clock jump", "ring time")
		a.Clock.Set(0)
		s.wantClockProblems()
	})
}

func TestAnUpgradeDoesNotTrustAClockThatIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 70, 1, 1, nil)
		s.decide("a1", setting.Edition.Put(6))
		a, o := s.node("a1"), s.store("a1", false)
		a.Stop()
		s.ring.must(a.Disk.Mount().RemoveAll(a.Config().Dir + "/clock"))
		a.Clock.Set(-10 * year)
		a.Start()
		s.ring.AwaitReady()
		s.decide("a1", setting.Edition.Put(7))
		s.wantClockProblems("clock jump")
		a.Clock.Set(0)
		s.wantDatedNow(o)
	})
}

func TestANodeWithAWrongSavedTimeFindsTheRing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 71, 3, 1, nil)
		for _, saved := range []string{"2011", "1990"} {
			s.restartWithClockFile("b1", `{"trusted":"`+saved+`-01-01T00:00:00Z"}`)
			s.wantDatedNow(s.store("b1", false))
		}
	})
}

func (s *scenario) restartWithClockFile(name, body string) {
	n := s.node(name)
	n.Stop()
	s.ring.must(statefile.Write(n.Disk.Mount(), n.Config().Dir+"/clock", statefile.Summed("osteon clock 1\n", []byte(body))))
	n.Start()
	s.ring.AwaitReady()
}

func TestGoldenClockFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 68, 1, 1, nil)
		a := s.node("a1")
		s.restartWithClockFile("a1", `{"trusted":"2001-02-03T04:05:06.7Z","jumped":true}`)
		if found := a.Node().Health().Doctor(t.Context()).Findings; !slices.ContainsFunc(found, func(f health.Finding) bool {
			return strings.Contains(f.Found, "counted up to 2001-02-03T04:05")
		}) {
			t.Errorf("doctor finds %+v", found)
		}
	})
}

func TestARotationInTheFutureIsSetBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 72, 1, 1, nil)
		a := s.node("a1")
		a.Clock.Set(72 * time.Hour)
		if err := a.Node().Keys().Rotate(t.Context(), personPrincipal, "test"); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("the rotation ends", func() bool { return sure(a.Node().Keys().Rotation(t.Context())).Done })
		a.Clock.Set(0)
		time.Sleep(2 * time.Minute)
		cutoff := sure(setting.SessionCutoff.Key("*").Get(a.Node().Catalog()))
		if r := sure(a.Node().Keys().Rotation(t.Context())); r.Ended.After(time.Now()) || cutoff.At.After(time.Now()) {
			t.Errorf("at %s, the rotation ends %s, and access tokens count from %s", time.Now(), r.Ended, cutoff.At)
		}
	})
}
