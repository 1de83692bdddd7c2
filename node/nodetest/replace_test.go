package nodetest

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/setting"
)

// resealEarly makes a minute of virtual time a long wait for a new machine.
func resealEarly(survive place.Survive) func(*config.Config) {
	return func(cfg *config.Config) {
		cfg.Survive, cfg.Repair.Grace, cfg.Seal.Anew = survive, 0, config.Duration(5*time.Second)
	}
}

// encodes returns the encode of each pack, which also names its shards in the off-ring copy.
func (s *scenario) encodes() map[place.EncodeID]place.Geometry {
	all := map[place.EncodeID]place.Geometry{}
	for p, err := range s.node("a1").Node().Catalog().AllPacks(s.Context()) {
		s.ring.must(err)
		all[p.Encode] = p.Geometry
	}
	return all
}

func (s *scenario) loseAndNotice(name string) {
	id := s.idOf(name)
	s.lose(name)
	s.ring.Await("the loss is noticed", func() bool { return !s.node("a1").Node().Member().Topology().Live(id) })
	time.Sleep(10 * time.Second) // for an election
}

func TestReplacementKeepsThePlace(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		perSite int
		survive place.Survive
		acts    []string
	}{
		"dense shards":     {1, place.SurviveSite, []string{"replace"}},
		"stolen":           {1, place.SurviveSite, []string{"revoke", "replace"}},
		"copies":           {1, place.SurviveAuto, []string{"cordon", "replace"}},
		"two nodes a site": {2, place.SurviveAuto, []string{"replace"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCalmScenario(t, 81, 3, tc.perSite, func(cfg *config.Config) {
					sealByHand(cfg)
					resealEarly(tc.survive)(cfg)
					cfg.Storage.Compress = new(true)
				})
				objects := s.sealImages()
				if name == "dense shards" {
					s.awaitDense(objects[0].study)
				}
				before, dead := s.encodes(), s.idOf("c1")
				repair := s.node("a1").Node().Archive().Repairer()
				s.loseAndNotice("c1")
				for _, act := range tc.acts {
					sure(s.change("a1", "c1", act, safety.DutyRequest{}))
					time.Sleep(30 * time.Second)
				}
				if !repair.Status().Degraded {
					t.Error("the ring counts as whole without the replacement")
				}
				fresh := sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "c9", Site: "c"}))
				time.Sleep(30 * time.Second) // the admin starts the service later
				fresh.Start()
				s.ring.Await("repair is done", func() bool { return !fresh.Node().Archive().Repairer().Status().Degraded })
				s.ring.Await("a1 agrees", func() bool { return !repair.Status().Degraded })
				if got := s.placedAt(s.idOf("c9")); got != len(before) || s.placedAt(dead) > 0 {
					t.Errorf("the new node has %d shards, want %d", got, len(before))
				}
				time.Sleep(15 * time.Second)
				if after := s.encodes(); !maps.Equal(after, before) {
					t.Errorf("the packs were rewritten: got %v, want %v", after, before)
				}
				for _, n := range s.load.running() {
					if made := n.Node().Archive().Repairer().Status().Made; made > 0 && n.Site != "c" {
						t.Errorf("%s rebuilt %d shards", n.Name, made)
					}
				}
				s.wantReadable("c9", objects[0])
			})
		})
	}
}

func TestGivingUpAPlaceShowsItsCost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 82, 3, 1, resealEarly(place.SurviveSite))
		for range 3 {
			s.scan("a1", 100_000)
		}
		drain := sure(s.change("a1", "c1", "drain", safety.DutyRequest{DryRun: true}))
		s.loseAndNotice("c1")
		if r := sure(s.change("a1", "c1", "replace", safety.DutyRequest{})); !r.KeepsPlace || r.Rewrite != nil {
			t.Errorf("replace: got %+v, want the place kept at no cost", r)
		}
		s.scan("a1", 100) // needs no rewrite
		isReported := func() bool {
			found := s.node("a1").Node().Health().Doctor(t.Context()).Findings
			return slices.ContainsFunc(found, func(f health.Finding) bool { return f.Check == "replacement" })
		}
		cost := sure(s.change("b1", "c1", "remove", safety.DutyRequest{DryRun: true})).Rewrite
		if cost == nil || cost.Packs != 3 || drain.Rewrite == nil || drain.Rewrite.Bytes != cost.Bytes || !isReported() {
			t.Fatalf("got %+v and for a drain %+v, want 3 packs and a warning", cost, drain.Rewrite)
		}
		if _, err := s.change("b1", "c1", "remove", safety.DutyRequest{}); !errors.Is(err, config.ErrNotFound) {
			t.Errorf("without force: got %v, want ErrNotFound", err)
		}
		sure(s.change("b1", "c1", "remove", safety.DutyRequest{Force: true}))
		s.ring.Await("the packs are rewritten", func() bool {
			return !slices.Contains(slices.Collect(maps.Values(s.encodes())), place.Geometry{K: 2, M: 1})
		})
		time.Sleep(10 * time.Second)
		held := sure(s.node("a1").Node().Assessor().Held(t.Context(), func(place.Slot) bool { return true }))
		if held.Bytes < cost.Bytes*95/100 || held.Bytes > cost.Bytes*105/100 || isReported() {
			t.Errorf("got %d bytes, want about %d and no warning", held.Bytes, cost.Bytes)
		}
	})
}

// Two sites of two nodes survive a site and a node by default, and three nodes cannot.
func TestADrainCountsAVacantPlace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 84, 2, 2, func(cfg *config.Config) { cfg.Survive = place.SurviveAuto })
		s.scan("a1", 1000)
		time.Sleep(30 * time.Second) // a new ring has two voters on its way to three
		s.loseAndNotice("b2")
		sure(s.change("a1", "b2", "replace", safety.DutyRequest{}))
		r := sure(s.change("a1", "a2", "drain", safety.DutyRequest{DryRun: true}))
		if !strings.Contains(strings.Join(r.Stops, " "), "but should survive") {
			t.Errorf("got the stops %q, want one about the level of protection", r.Stops)
		}
	})
}

func TestDrainedNodeServesUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 83, 3, 1, sealByHand)
		objects := []*object{s.scan("c1", 1000)}
		sure(s.change("a1", "c1", "drain", safety.DutyRequest{Force: true})) // two sites survive less
		store := func() {
			time.Sleep(500 * time.Millisecond)
			o := s.load.fresh()
			_, err := putObject(t.Context(), s.node("c1").Node(), o)
			s.ring.must(err)
			objects = append(objects, o)
		}
		s.ring.Await("c1 is drained while it stores", func() bool { store(); return s.stateOf("a1", "c1") == "drained" })
		for range 8 {
			store()
		}
		failWrites(s.node("a1"), "/osteon/shards/", func() error { return syscall.ENOSPC })
		store()
		if _, err := s.change("a1", "c1", "remove", safety.DutyRequest{}); err == nil {
			t.Fatal("c1 was removed although it could not seal its last image")
		}
		s.node("a1").Disk.Watch(nil)
		s.ring.AwaitReady()
		store()
		if r, err := s.change("a1", "c1", "remove", safety.DutyRequest{}); err != nil || !r.Done || r.Copies > 0 {
			t.Fatalf("remove: %+v, %v", r, err)
		}
		s.lose("c1")
		s.wantAllReadable(objects)
	})
}

func TestEmptyingCountsTheReserve(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := filledRing(t, 1, place.SurviveSite)
		// Each of the others has room for a whole copy, but at 42 % not outside its reserve.
		for percent, wantStops := range map[int64]int{42: 1, 30: 0} {
			s.node("a1").shrink(percent)
			s.node("b1").shrink(percent)
			time.Sleep(20 * time.Second)
			if r := sure(s.change("a1", "c1", "drain", safety.DutyRequest{DryRun: true})); len(r.Stops) != wantStops {
				t.Errorf("at %d %%: got %q, want %d obstacles", percent, r.Stops, wantStops)
			}
		}
	})
}

// Where every node has a copy, the room of the other nodes is of no use.
func TestCopiesOfARetiredDiskNeedRoomAtTheirNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 84, 3, 1, nil)
		s.addDisk("a1", "/b")
		for s.disk("a1", "/b").Holds.Shards == 0 {
			s.scan("a1", 100_000)
		}
		s.node("a1").Disk.SetFree(8<<20, 100<<20) // the first disk has room only for its journal
		time.Sleep(20 * time.Second)
		_, err := s.node("a1").Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: "/b"})
		if err == nil || !strings.Contains(err.Error(), "room for") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestFurtherDiskOutlastsAFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 85, 1, 1, defaultWaits)
		a := s.node("a1")
		s.addDisk("a1", "/b")
		over := time.Now().Add(35 * time.Second)
		stall := func(name string) {
			if strings.HasPrefix(name, "/b/") {
				time.Sleep(time.Until(over))
			}
		}
		a.Disk.opening.Store(&stall)
		a.Disk.Watch(func(_ Op, name string) error { stall(name); return nil })
		time.Sleep(40 * time.Second)
		s.wantFailedDisks("a1")
		a.Disk.SetFree(1, 0)
		time.Sleep(time.Minute)
		if room := a.Node().Disks().Room(); room != place.NoRoom {
			t.Errorf("the disks are no longer watched: got room for %d bytes", room)
		}
	})
}

func TestAMachineThatJoinedFirstTakesThePlace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 86, 3, 2, resealEarly(place.SurviveAuto))
		s.scan("a1", 200_000)
		s.loseAndNotice("c1")
		s.loseAndNotice("c2")
		sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "c9", Site: "c"})).Start()
		time.Sleep(20 * time.Second)
		for vacant, name := range []string{"c1", "c2"} { // the new machine stands in for only one of them
			r := sure(s.change("a1", name, "replace", safety.DutyRequest{}))
			time.Sleep(10 * time.Second)
			if got := s.node("b1").Node().Archive().Repairer().Status().Vacant; got != vacant || r.KeepsPlace != (vacant > 0) {
				t.Errorf("%s: %d places are vacant, want %d; got %+v", name, got, vacant, r)
			}
		}
	})
}

// The ring as a whole has room, but each pack needs some at site b.
func TestEmptyingNeedsRoomAtEachSite(t *testing.T) {
	t.Parallel()
	for name, perSite := range map[string]int{"rewrite": 1, "move": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sites, leaving := 3, "c1"
				if name == "move" {
					sites, leaving = 2, "b1"
				}
				s := newCalmScenario(t, 87, sites, perSite, func(cfg *config.Config) {
					cfg.Survive, cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = place.SurviveSite, 32<<10, 1
				})
				for range 30 {
					s.scan("a1", 150_000)
				}
				for percent, wantStops := range map[int64]int{75: 1, 20: 0} {
					for _, n := range s.ring.Nodes() {
						if n.Site == "b" {
							n.shrink(percent)
						}
					}
					time.Sleep(20 * time.Second)
					if r := sure(s.change("a1", leaving, "drain", safety.DutyRequest{DryRun: true})); len(r.Stops) != wantStops {
						t.Errorf("at %d %%: got %q, want %d obstacles", percent, r.Stops, wantStops)
					}
				}
			})
		})
	}
}

// Without d1, the ring's level needs 2+1, and the rule needs three copies.
func TestTheCostOfARewriteFollowsTheRules(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 88, 4, 1, resealEarly(place.SurviveSite))
		a := s.node("a1").Node()
		s.ring.must(safety.NewPolicy(safety.PolicyConfig{Member: a.Member()}).Set(t.Context(), operator, setting.SurviveRule{Site: "a", Survive: place.SurviveSiteNode}))
		time.Sleep(10 * time.Second)
		s.scan("a1", 200_000)
		s.scan("b1", 200_000)
		cost := sure(s.change("a1", "d1", "drain", safety.DutyRequest{DryRun: true})).Rewrite
		s.loseAndNotice("d1")
		before := s.encodes()
		sure(s.change("a1", "d1", "remove", safety.DutyRequest{Force: true}))
		s.ring.Await("the packs are rewritten", func() bool {
			return !slices.ContainsFunc(slices.Collect(maps.Keys(s.encodes())), func(e place.EncodeID) bool { return before[e].K > 0 })
		})
		held := sure(a.Assessor().Held(t.Context(), func(place.Slot) bool { return true }))
		if cost == nil || held.Bytes < cost.Bytes*95/100 || held.Bytes > cost.Bytes*105/100 {
			t.Errorf("got %d bytes, and the forecast was %+v", held.Bytes, cost)
		}
	})
}
