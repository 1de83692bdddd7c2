package nodetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/safety"
	"osteon/raft/setting"
)

// protection returns the loss that the weakest pack of each study survives with all its nodes up.
func (s *scenario) protection(at *Node) map[string]place.Survive {
	all := map[string]place.Survive{}
	for p, err := range at.Node().Catalog().AllPacks(s.Context()) {
		s.ring.must(err)
		level := place.Survives(p.Geometry, p.Placement, nil)
		if weakest, seen := all[p.Study]; !seen || weakest.Meets(level) {
			all[p.Study] = level
		}
	}
	return all
}

// keepsProtection runs a planned step, and looks at every pack during the step and after it. No
// study may fall below both its promise and what it survived before. at must stay up.
func (s *scenario) keepsProtection(at *Node, what string, step func()) {
	s.Helper()
	floors := s.protection(at)
	for study, level := range floors {
		promise := sure(at.Node().Archive().Ring().Wanted(s.Context(), study))
		if promise == place.SurviveAuto {
			promise = place.Best(at.Node().Topology())
		}
		if level.Meets(promise) {
			floors[study] = promise
		}
	}
	check := func() {
		for study, level := range s.protection(at) {
			if !level.Meets(floors[study]) {
				s.Errorf("%s: study %s survives %s, want %s", what, study, level, floors[study])
				delete(floors, study)
			}
		}
	}
	ctx, stop := context.WithCancel(s.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for pause(ctx, 100*time.Millisecond) {
			check()
		}
	})
	defer func() {
		stop()
		watching.Wait()
		check()
	}()
	s.ring.Logf("planned step: %s", what)
	step()
}

// awaitDrainAndRemove ends a drain as the manual says. It then destroys the node's disk.
func (s *scenario) awaitDrainAndRemove(at, name string) {
	s.Helper()
	s.ring.Await(name+" is drained", func() bool { return s.stateOf(at, name) == "drained" })
	s.ring.Await(name+" is removed", func() bool {
		_, err := s.change(at, name, "remove", safety.DutyRequest{})
		if err != nil {
			s.ring.Logf("removal of %s: %v", name, err)
		}
		return err == nil
	})
	s.lose(name)
}

func (s *scenario) retire(name, path string) {
	s.Helper()
	sure(s.node(name).Node().Disks().Retire(s.Context(), operator, disks.DiskRequest{Disk: path}))
	s.ring.Await(path+" is empty", func() bool {
		state := s.disk(name, path).State
		return state == "retired" || state == ""
	})
}

// planWork ends a seed with an admin's work on the healed ring: a disk comes and goes, and a node
// leaves. A new node joins first if the ring refuses the drain.
func (sim *simulation) planWork() {
	s, rng := &scenario{T: sim.t, ring: sim.ring, load: sim.load}, rand.New(rand.NewPCG(sim.opt.seed, 0x706c616e))
	nodes := s.load.running()
	if s.Failed() || len(nodes) != len(nodes[0].Node().Topology()) { // a lost node comes before planned work
		return
	}
	rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	at, leaving, other := nodes[0], nodes[1], nodes[2]
	step := func(what string, do func()) {
		s.keepsProtection(at, what, func() {
			do()
			s.ring.must(s.load.Settle(true))
		})
		s.ring.Sometimes("planned step: " + what)
	}
	if rng.IntN(3) == 0 {
		s.addDisk(other.Name, "/further")
		time.Sleep(5 * time.Second) // until every node knows its room
		s.sealNew(at, 4)
		step("disk retired", func() { s.retire(other.Name, "/further") })
	}
	if r := sure(s.change(at.Name, leaving.Name, "drain", safety.DutyRequest{DryRun: true})); len(r.Stops) > 0 {
		if sim.opt.forms == formsUpgrade { // see setForms
			return
		}
		step("node joined", func() {
			s.ring.Join(string(leaving.Site)+"7", leaving.Site)
			s.ring.AwaitReady()
		})
	}
	step("node drained and removed", func() {
		sure(s.change(at.Name, leaving.Name, "drain", safety.DutyRequest{}))
		if rng.IntN(2) == 0 {
			down := pick(rng, leaving, other)
			down.Kill()
			time.Sleep(time.Duration(1+rng.IntN(15)) * time.Second)
			down.Start()
		}
		s.awaitDrainAndRemove(at.Name, leaving.Name)
	})
	s.load.Check(true)
}

// sealNew stores and seals so many new studies.
func (s *scenario) sealNew(at *Node, studies int) (objects []*object) {
	for range studies {
		objects = append(objects, s.scan(at.Name, 20_000))
	}
	return objects
}

// withDefaultWaits has a ring wait as long before a repair or a reseal as it does in a hospital.
func withDefaultWaits(survive place.Survive) func(*config.Config) {
	return func(cfg *config.Config) {
		cfg.Survive, cfg.Repair.Grace, cfg.Seal.Anew = survive, config.Duration(10*time.Minute), config.Duration(5*time.Minute)
	}
}

func (s *scenario) setRule(rule setting.SurviveRule) {
	policy := safety.NewPolicy(safety.PolicyConfig{Member: s.node("a1").Node().Member()})
	s.ring.must(policy.Set(s.Context(), operator, rule))
	time.Sleep(5 * time.Second)
}

// drainJob returns the drain that a1 lists.
func (s *scenario) drainJob() health.Job {
	jobs := sure(s.node("a1").Node().Health().Jobs(s.Context()))
	if at := slices.IndexFunc(jobs, func(j health.Job) bool { return j.Kind == "drain" }); at >= 0 {
		return jobs[at]
	}
	return health.Job{}
}

func TestDrainResealsBeforeTheNodeIsDrained(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		sites, perSite       int
		survive, rule, after place.Survive
		leaving              string
	}{
		"one site":   {1, 4, place.SurviveAuto, "", place.SurviveNode, "a4"},
		"four sites": {4, 1, place.SurviveSite, "", place.SurviveSite, "d1"},
		"a rule":     {4, 1, place.SurviveNone, place.SurviveSiteNode, place.SurviveSiteNode, "d1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCalmScenario(t, 91, tc.sites, tc.perSite, withDefaultWaits(tc.survive))
				if tc.rule != "" {
					s.setRule(setting.SurviveRule{Site: "a", Survive: tc.rule})
				}
				a1 := s.node("a1")
				objects := s.sealNew(a1, 12)
				s.keepsProtection(a1, "drain", func() {
					r := sure(s.change("a1", tc.leaving, "drain", safety.DutyRequest{}))
					if r.After.Data != tc.after || r.Rewrite == nil || r.Rewrite.Packs != 12 {
						t.Errorf("the drain predicts %s and %+v, want %s and 12 packs", r.After.Data, r.Rewrite, tc.after)
					}
					began := time.Now()
					time.Sleep(5 * time.Second)
					if j := s.drainJob(); j.Left != 12 || j.Waits != "" {
						t.Errorf("got the job %+v, want 12 shards left and no obstacle", j)
					}
					s.awaitDrainAndRemove("a1", tc.leaving)
					if took := time.Since(began); took > time.Minute {
						t.Errorf("the drain of 12 small studies took %s", took)
					}
				})
				s.wantAllReadable(objects)
			})
		})
	}
}

// A search of a large archive takes hours, so a study must not need one for each of its packs.
func TestDrainResealsAllPacksOfAStudyInOneSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 95, 1, 4, withDefaultWaits(place.SurviveAuto))
		a1, a4 := s.node("a1").Node(), s.idOf("a4")
		const packs = 3
		for i := range packs {
			o := s.noiseIn("2.25.95", fmt.Sprint("2.25.95.", i+1), 20_000)
			s.put("a1", o)
			s.ring.must(a1.Archive().Sealer().SealNow(t.Context(), o.study))
		}
		if got := s.placedAt(a4); got != packs {
			t.Fatalf("a4 has %d shards, want %d", got, packs)
		}
		sure(s.change("a1", "a4", "drain", safety.DutyRequest{}))
		s.ring.Await("the first pack is resealed", func() bool { return s.placedAt(a4) < packs })
		time.Sleep(10 * time.Second) // less than the pause between two searches
		if got := s.placedAt(a4); got > 0 {
			t.Errorf("%d packs wait for another search", got)
		}
	})
}

// The leaving node restarts, and another one stays down. No weaker pack is a way out of either.
func TestDrainWaitsForANodeThatItNeeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 92, 5, 1, withDefaultWaits(place.SurviveTwoSites))
		a1 := s.node("a1")
		s.sealNew(a1, 3)
		s.keepsProtection(a1, "drain", func() {
			sure(s.change("a1", "e1", "drain", safety.DutyRequest{}))
			s.node("e1").Kill()
			time.Sleep(12 * time.Second)
			s.node("e1").Start()
			s.node("c1").Kill()
			s.node("d1").Kill()
			time.Sleep(time.Minute)
			if j := s.drainJob(); j.Left != 3 || !strings.Contains(j.Waits, "start any node that is down") {
				t.Errorf("got the job %+v, want 3 shards that wait for a node", j)
			}
			s.node("c1").Start()
			s.node("d1").Start()
			s.awaitDrainAndRemove("a1", "e1")
		})
	})
}

func TestPlannedWorkIsRefusedIfTheRingCannotKeepItsPromise(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ survive, rule place.Survive }{
		"the default":                  {place.SurviveAuto, ""},
		"a rule":                       {place.SurviveSite, place.SurviveSiteNode},
		"more than the ring ever gave": {place.SurviveTwoSites, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sites, perSite, leaving := 3, 1, "c1"
				if tc.survive == place.SurviveTwoSites {
					sites, perSite, leaving = 2, 2, "b2"
				}
				s := newCalmScenario(t, 93, sites, perSite, withDefaultWaits(tc.survive))
				if tc.rule != "" {
					s.setRule(setting.SurviveRule{Site: "a", Survive: tc.rule})
				}
				objects := s.sealNew(s.node("a1"), 2)
				r, err := s.change("a1", leaving, "drain", safety.DutyRequest{})
				if err == nil || r.Done || !strings.Contains(err.Error(), "survive only the loss of any one site,") {
					t.Fatalf("got %+v, %v; want a refusal", r, err)
				}
				r = sure(s.change("a1", leaving, "drain", safety.DutyRequest{Force: true}))
				s.awaitDrainAndRemove("a1", leaving)
				for study, level := range s.protection(s.node("a1")) {
					if level != place.SurviveSite || r.After.Data != level {
						t.Errorf("study %s survives %s, and the drain predicted %s; want site", study, level, r.After.Data)
					}
				}
				s.wantAllReadable(objects)
			})
		})
	}
}

// A cordoned node takes no shard on its other disk, and every other node has one already.
func TestRetiredDiskCrowdsNoPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 94, 1, 4, withDefaultWaits(place.SurviveAuto))
		a1 := s.node("a1")
		s.addDisk("a4", "/b")
		var objects []*object
		for s.disk("a4", "/b").Holds.Shards < 2 {
			objects = append(objects, s.sealNew(a1, 1)...)
		}
		sure(s.change("a1", "a4", "cordon", safety.DutyRequest{}))
		s.keepsProtection(a1, "retirement", func() { s.retire("a4", "/b") })
		s.wantAllReadable(objects)
	})
}
