package nodetest

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/config"
	"osteon/raft/link"
)

// forgetReports has the effect of a rollback with memory whose Raft log the leader has refilled: the
// other nodes remember reports of the running process that the process does not.
func forgetReports(t *testing.T, n *Node) {
	m := n.Node().Member()
	id := m.Identity()
	undone := map[string]any{"incarnation": id.Incarnation, "starts": id.Starts, "round": 1000}
	request, err := json.Marshal(map[string]any{"sighting": undone})
	for _, other := range m.Others() {
		if err == nil {
			_, err = m.Link().Call(t.Context(), other, link.KindAdmin, request)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRollbackWithMemoryIsNoticed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 7, 3, 1, func(cfg *config.Config) { cfg.Seal.Quiet = config.Duration(2 * time.Second) })
		objects := s.sealSome(1)
		time.Sleep(2 * time.Minute) // the checks of the first start are over
		b, shards := s.node("b1"), s.filesIn("b1", "/osteon/shards")
		if len(shards) == 0 {
			t.Fatal("b1 has no shards")
		}
		for _, path := range shards {
			if err := b.Disk.Mount().Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		forgetReports(t, b)
		time.Sleep(2 * time.Minute)
		if !s.ring.Logged(saysOlder) || b.Node().Member().Identity().Incarnation != 2 {
			t.Error("the node did not rejoin once as a new incarnation")
		}
		if got := s.filesIn("b1", "/osteon/shards"); !slices.Equal(got, shards) {
			t.Errorf("b1 has the shards %q, want %q", got, shards)
		}
		s.wantAllReadable(objects)
	})
}

// The snapshots of several machines are never of the same instant. If all gave up their logs, no
// majority would be left.
func TestRollbackWithMemoryKeepsAMajority(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.store()
		forgetReports(t, s.a)
		forgetReports(t, s.b)
		time.Sleep(time.Minute)
		if !s.ring.Logged("went back with its memory") {
			t.Error("no rollback was noticed")
		}
		s.awaitVotes(3)
		s.store()
		s.complete()
	})
}

func TestLostAnswersAreNoRollback(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		for _, fault := range []Path{{Cut: true}, {Delay: 2 * time.Second, Loss: 0.2, Duplicate: 0.2, Reorder: 0.3}} {
			s.ring.Net.Change(Everywhere, "b1", func(p *Path) { *p = fault })
			time.Sleep(30 * time.Second)
			s.ring.Net.Heal()
			time.Sleep(15 * time.Second)
		}
		s.awaitVotes(3)
		if s.ring.Logged("is older than") {
			t.Error("a sound node was doubted")
		}
	})
}

func TestRollbackWithMemoryOutlastsACutLine(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.store()
		forgetReports(t, s.b)
		for i := 0; i < 30 && !s.ring.Logged(saysOlder); i++ {
			time.Sleep(time.Second)
		}
		s.ring.Net.Isolate("b1")
		time.Sleep(time.Minute)
		s.ring.Net.Heal()
		time.Sleep(time.Minute)
		s.awaitVotes(3)
		if got := s.b.Node().Member().Identity().Incarnation; got != 2 {
			t.Errorf("the node votes as incarnation %d, want 2", got)
		}
	})
}
