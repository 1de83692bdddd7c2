package nodetest

import (
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/config"
	"osteon/node/member"
)

// newLinkScenario builds a ring whose repair would act on a lost node within the test's time.
func newLinkScenario(t *testing.T, sites, perSite int) *scenario {
	s := newScenario(t, 27, sites, perSite, func(cfg *config.Config) {
		cfg.Seal.Quiet, cfg.Repair.Grace = config.Duration(time.Second), config.Duration(10*time.Second)
	})
	time.Sleep(5 * time.Second) // for the votes
	return s
}

// wantWholeRing stores at every node, and wants every node to be ready and to read each object.
func (s *scenario) wantWholeRing() {
	s.Helper()
	for _, at := range s.ring.Nodes() {
		o := s.store(at.Name, false)
		time.Sleep(time.Second)
		for _, n := range s.ring.Nodes() {
			s.wantReadable(n.Name, o)
			if !n.Node().Member().Topology().Live(at.Node().ID()) {
				s.Errorf("%s counts %s as down", n.Name, at.Name)
			}
		}
		if err := at.Node().Ready(); err != nil {
			s.Errorf("%s: %v", at.Name, err)
		}
	}
}

// rideOut wants a ring with broken links to serve everywhere, to seal as usual and to keep its
// leader. It returns that leader.
func (s *scenario) rideOut() *Node {
	s.Helper()
	for _, n := range s.ring.Nodes() { // in the moment of the cut
		s.store(n.Name, false)
	}
	time.Sleep(20 * time.Second)
	leader := s.ring.Leader()
	term := leader.Node().Member().Ring().Term()
	s.wantWholeRing()
	time.Sleep(20 * time.Second)
	if s.Failed() {
		s.FailNow()
	}
	if err := s.load.Settle(true); err != nil {
		s.Error(err)
	}
	s.load.Check(true)
	for _, n := range s.ring.Nodes() {
		if status, err := n.Node().Health().Status(s.Context()); err != nil || status.Repair.Made > 0 {
			s.Errorf("%s rebuilt %d shards: %v", n.Name, status.Repair.Made, err)
		}
	}
	if now := leader.Node().Member().Ring().Term(); now != term {
		s.Errorf("the term rose from %d to %d", term, now)
	}
	return leader
}

func TestABrokenLinkLeavesEverySiteInTheRing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		perSite  int
		cut      func(*Network, string, string)
		from, to string
	}{
		{"both ways", 1, (*Network).Cut, "a", "b"},
		{"from the leader", 1, (*Network).CutOneWay, "a", "b"},
		{"to the leader's site", 2, (*Network).CutOneWay, "b", "a"},
		{"between two nodes", 2, (*Network).Cut, "a1", "b1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newLinkScenario(t, 3, tt.perSite)
				s.wantWholeRing()
				tt.cut(s.ring.Net, tt.from, tt.to)
				if leader := s.rideOut(); leader.host.is(tt.from) || leader.host.is(tt.to) {
					t.Errorf("%s leads, although its link is broken", leader.Name)
				}
			})
		})
	}
}

func TestTheLeadStaysIfNoVoterReachesAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLinkScenario(t, 4, 1)
		before := s.ring.Leader()
		s.ring.Net.Cut("a", "b")
		s.ring.Net.CutOneWay("c", "d")
		if leader := s.rideOut(); leader != before {
			t.Errorf("the lead went from %s to %s, which reaches no more nodes", before.Name, leader.Name)
		}
	})
}

// Neither node has another partner, or another source for the other's images.
func TestAWitnessRelaysBetweenTwoSites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLinkScenario(t, 2, 1)
		witness, err := s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "w1", Site: "w", Witness: true})
		if err != nil {
			t.Fatal(err)
		}
		witness.Start()
		time.Sleep(10 * time.Second)
		s.ring.Net.Cut("a", "b")
		for range 3 {
			fromA, fromB := s.store("a1", false), s.store("b1", false)
			time.Sleep(10 * time.Second)
			s.wantReadable("b1", fromA)
			s.wantReadable("a1", fromB)
			s.node("b1").Kill()
			s.node("b1").Start()
			s.ring.AwaitReady()
			time.Sleep(5 * time.Second)
		}
	})
}

func TestTheLeadMovesToReachAnEarlierRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLinkScenario(t, 3, 1)
		const kindRelay = 17 // no tunnel comes about if one of the three nodes does not know them
		s.node("c1").Node().Member().Link().Handle(kindRelay, nil)
		s.ring.Net.Cut("a", "b")
		time.Sleep(30 * time.Second)
		s.wantWholeRing()
	})
}

func TestAShortBreakDoesNotMoveTheLead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newLinkScenario(t, 3, 1)
		before := s.ring.Leader()
		for range 4 {
			s.ring.Net.Cut("a", "b")
			time.Sleep(4 * time.Second)
			s.ring.Net.Heal()
			time.Sleep(5 * time.Second)
			s.wantWholeRing()
		}
		if leader := s.ring.Leader(); leader != before {
			t.Errorf("the lead went from %s to %s", before.Name, leader.Name)
		}
	})
}
