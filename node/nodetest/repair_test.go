package nodetest

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/config"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// sealSome stores objects at every node and waits until all are sealed.
func (s *scenario) sealSome(rounds int) (objects []*object) {
	s.Helper()
	for range rounds {
		for _, n := range s.ring.Nodes() {
			objects = append(objects, s.store(n.Name, false))
		}
	}
	if err := s.load.Settle(true); err != nil {
		s.Fatal(err)
	}
	return objects
}

// lose takes nodes away for good, with everything that they hold.
func (s *scenario) lose(names ...string) {
	for _, name := range names {
		n := s.node(name)
		n.mu.Lock()
		n.gone = true
		n.mu.Unlock()
		n.Wipe()
	}
}

// placedAt returns how many shards the catalog has at a node.
func (s *scenario) placedAt(id place.NodeID) (n int) {
	s.Helper()
	for p, err := range s.load.running()[0].Node().Catalog().AllPacks(s.Context()) {
		if err != nil {
			s.Fatal(err)
		}
		n += place.Held(p.Placement, id)
	}
	return n
}

// A node is lost for good. What it held is made again by the others, first what a further loss would make unreadable; then the ring survives the
// loss of any other node as if there had never been one. A node that is to drain meanwhile keeps what it has until that is done.
func TestShardsOfALostNodeAreMadeAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 61, 3, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Repair.Grace, cfg.Repair.Rate = config.Duration(2*time.Second), config.Duration(5*time.Minute), 1
		})
		objects := s.sealSome(3)
		r, err := s.change("a1", "a2", "drain", safety.DutyRequest{DryRun: true})
		if err != nil || r.Now.Data != place.SurviveSiteNode || r.After.Data != place.SurviveSiteNode { // the packs of 3+3 are resealed for five nodes
			t.Errorf("a drain would leave: %+v, %v", r, err)
		}
		lost := s.node("a2").Node().ID()
		before := s.placedAt(lost)
		s.lose("a2")
		time.Sleep(time.Minute)
		if got := s.placedAt(lost); got != before {
			t.Errorf("%d of %d shards left the node within its grace, although the packs survive more", before-got, before)
		}
		s.ring.Await("the first lost shard is made again", func() bool { return s.placedAt(lost) < before })
		drains := s.node("c1").Node().ID()
		held := s.placedAt(drains)
		if _, err := s.change("a1", "c1", "drain", safety.DutyRequest{Force: true}); err != nil {
			t.Fatal(err)
		}
		told := false
		for {
			now := s.placedAt(drains)
			left := s.placedAt(lost)
			if left == 0 {
				break
			}
			r := s.node("c2").Node().Archive().Repairer().Status()
			told = told || r.Awaited > 0 && r.AwaitedAt == s.node("a1").Node().ID()
			if now < held {
				t.Fatalf("%d of %d shards have left the node that drains while %d are lost", held-now, held, left)
			}
			time.Sleep(time.Second)
		}
		if !told {
			t.Error("another node does not say that the drain waits for shards that a1 makes")
		}
		s.ring.Await("the drain goes on", func() bool { return s.placedAt(drains) < held })
		if _, err := s.change("a1", "c1", "uncordon", safety.DutyRequest{}); err != nil {
			t.Fatal(err)
		}
		if err := s.load.Settle(true); err != nil {
			t.Fatal(err)
		}
		if got := s.placedAt(lost); got != 0 || before == 0 {
			t.Errorf("%d of %d shards are still at the node that was lost", got, before)
		}
		for _, err := range s.load.Check(true) {
			t.Error(err)
		}
		s.node("b1").Kill()
		time.Sleep(10 * time.Second)
		for _, o := range objects {
			for _, n := range s.load.running() {
				s.wantReadable(n.Name, o)
			}
		}
		s.ring.Close()
	})
}

// A node has been away for longer than the grace when all others are started anew. They go on at once with what it held, and wait for no second grace.
func TestRepairGoesOnAfterRestarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const grace = 7 * time.Minute // longer than Await has patience
		s := newCalmScenario(t, 75, 3, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Repair.Grace, cfg.Repair.Rate = config.Duration(2*time.Second), config.Duration(grace), 1
		})
		s.sealSome(2)
		lost := s.node("a2").Node().ID()
		before := s.placedAt(lost)
		s.lose("a2")
		time.Sleep(grace)
		s.ring.Await("the first lost shard is made again", func() bool { return s.placedAt(lost) < before })
		others := s.load.running()
		for _, n := range others {
			n.Kill()
		}
		for _, n := range others {
			n.Start()
		}
		s.ring.AwaitReady()
		left := s.placedAt(lost)
		if left == 0 {
			t.Fatal("nothing was left to be made again")
		}
		s.ring.Await("the next one is", func() bool { return s.placedAt(lost) < left })
		s.ring.Close()
	})
}

// A node is lost that had one of the two copies of what is not sealed yet. It is sealed as soon as the grace is over, long before it is due.
func TestLastCopyIsSealedEarly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 62, 3, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Seal.Old, cfg.Repair.Grace = config.Duration(24*time.Hour), config.Duration(24*time.Hour), config.Duration(time.Minute)
		})
		s.ring.Await("any node may be lost", func() bool { return len(votersOf(s.ring)) >= 3 })
		o := s.store("a1", false)
		s.ring.Await("the instance is known with both holders", func() bool {
			l, err := s.node("a1").Node().Catalog().Find(t.Context(), o.version)
			return err == nil && len(l.Holders) == 2
		})
		state := func() catalog.Located {
			l, err := s.node("a1").Node().Catalog().Find(t.Context(), o.version)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		for _, n := range s.ring.Nodes() {
			if n.Name != "a1" && slices.Contains(state().Holders, n.Node().ID()) {
				s.lose(n.Name)
				break
			}
		}
		time.Sleep(50 * time.Second)
		if state().State != catalog.VersionJournalled {
			t.Error("sealed although the node may come back")
		}
		s.ring.Await("the instance is sealed", func() bool { return state().State == catalog.VersionSealed })
		s.wantReadable("a1", o)
		s.ring.Close()
	})
}

// A site is lost with all its nodes. Within the grace nothing is copied that may come back; after it the other sites make what is left to survive as
// much as they can give.
func TestF36LostSiteIsMadeUpFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 36, 4, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Repair.Grace, cfg.Survive = config.Duration(2*time.Second), config.Duration(time.Minute), place.SurviveSite
		})
		objects := s.sealSome(2)
		s.lose("d1", "d2")
		if err := s.load.Settle(true); err != nil {
			t.Fatal(err)
		}
		for _, err := range s.load.Check(true) {
			t.Error(err)
		}
		at := s.node("a1").Node()
		for p, err := range at.Catalog().AllPacks(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			live := func(id place.NodeID) bool { return s.placedLive(id) }
			if got := place.Survives(p.Geometry, p.Placement, live); !got.Meets(place.SurviveNode) {
				t.Errorf("pack %s, %v, survives %s after the repair", p.ID, p.Geometry, got)
			}
		}
		for _, o := range objects {
			s.wantReadable("b1", o)
		}
		s.ring.Close()
	})
}

func (s *scenario) placedLive(id place.NodeID) bool {
	for _, n := range s.load.running() {
		if n.Node().ID() == id {
			return true
		}
	}
	return false
}

// Nodes are killed while they make the shards of another one, which comes back in the end with what it had: at no time is a shard of any pack missing
// from all disks, and at last each is where the catalog says and nowhere else.
func TestF11KilledWhileShardsMove(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 11, 3, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Repair.Grace = config.Duration(2*time.Second), config.Duration(30*time.Second)
		})
		s.sealSome(4)
		away := s.node("a2")
		away.Kill()
		hit := 0
		for round := range 12 {
			var killed atomic.Bool
			left := atomic.Int64{}
			left.Store(int64(round))
			for _, n := range s.load.running() {
				n.Disk.Watch(func(op Op, name string) error {
					if strings.Contains(name, "/shards/") && left.Add(-1) < 0 && killed.CompareAndSwap(false, true) {
						n.Kill()
					}
					return nil
				})
			}
			for range 90 {
				if time.Sleep(time.Second); killed.Load() {
					break
				}
			}
			for _, n := range s.ring.Nodes() {
				n.Disk.Watch(nil)
			}
			if killed.Load() {
				hit++
			}
			s.wantWhole()
			for _, n := range s.ring.Nodes() {
				if n != away {
					n.Start()
				}
			}
		}
		if hit < 3 {
			t.Errorf("a node was killed at the wanted moment %d times of 12", hit)
		}
		s.finish()
	})
}

// wantWhole wants every shard of every pack on some disk.
func (s *scenario) wantWhole() {
	s.Helper()
	type name struct {
		encode place.EncodeID
		index  int
	}
	there := map[name]bool{}
	for _, n := range s.ring.Nodes() {
		for e, err := range shard.List(n.Disk.Mount(), n.Config().Dir+"/shards") {
			if err == nil && e.Err == nil {
				there[name{e.Encode, e.Index}] = true
			}
		}
	}
	for p, err := range s.load.running()[0].Node().Catalog().AllPacks(context.Background()) {
		if err != nil {
			s.Fatal(err)
		}
		for i := range p.Placement {
			if !there[name{p.Encode, i}] {
				s.Errorf("shard %d of pack %s is on no disk", i, p.ID)
			}
		}
	}
}
