package nodetest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/dimse"
	"osteon/node/config"
)

// A site is lost, and studies are sealed at the one that is left. Nothing in them is committed until the site is back; then they are
// sealed anew, at once where a commitment waits, and when nodes have been steady for a while elsewhere.
func TestF36SealedAnewWhenTheSiteIsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 36, 2, 2, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Seal.Anew = config.Duration(5*time.Second), config.Duration(5*time.Minute)
		})
		s.ring.Await("three voters", func() bool { return len(votersOf(s.ring)) == 3 })
		votes := map[byte]int{}
		for _, v := range votersOf(s.ring) {
			for _, n := range s.ring.Nodes() {
				if n.Node().ID() == v.Node {
					votes[n.Name[0]]++
				}
			}
		}
		left, lost := "a", "b"
		if votes['b'] > votes['a'] {
			left, lost = lost, left
		}
		for _, n := range []string{lost + "1", lost + "2"} {
			s.node(n).Kill()
		}
		time.Sleep(10 * time.Second) // everybody knows
		wanted, other := s.store(left+"1", true), s.store(left+"1", true)
		for other.study == wanted.study {
			other = s.store(left+"1", true)
		}
		archive := s.node(left + "1").Node().Archive()
		s.ring.Await("both studies are sealed", func() bool {
			due, err := archive.Sealer().Unsealed(t.Context())
			return err == nil && len(due) == 0
		})
		told := func() string {
			r, err := s.node(left+"1").Node().Health().Study(t.Context(), other.study)
			if err != nil {
				t.Fatal(err)
			}
			return string(r.Wanted)
		}
		s.ring.Await("people are told that a study sealed at one site is to survive more", func() bool { return told() != "" })
		reports := make(chan *dimse.CommitmentResult, 1)
		answered, err := archive.Commitment().Accept(t.Context(), commitment.Request{
			Principal: storePrincipal, CallingAE: "TEST", CalledAE: "OSTEON", CommitmentRequest: dimse.CommitmentRequest{
				TransactionUID: "2.25.1", Instances: []dimse.Reference{{SOPClass: objectClass, SOPInstance: wanted.uid}},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		answered(func(_ context.Context, r *dimse.CommitmentResult) error { reports <- r; return nil })
		select {
		case r := <-reports:
			t.Errorf("committed at one site: %+v", r)
		case <-time.After(5 * time.Minute):
		}
		for _, n := range []string{lost + "1", lost + "2"} {
			s.node(n).Start()
		}
		select {
		case r := <-reports:
			if len(r.Committed) != 1 {
				t.Errorf("got %+v", r)
			}
		case <-time.After(2 * time.Minute):
			t.Error("not committed two minutes after the site came back")
		}
		weak := func() int { return s.node(left + "1").Node().Archive().Repairer().Status().Weak }
		s.ring.Await("the other study, at least, is told to be weak until it is sealed anew", func() bool { return weak() > 0 })
		s.ring.Await("nothing is weak any more", func() bool { return weak() == 0 })
		if got := told(); got != "" {
			t.Errorf("sealed anew, and still wanted to survive %q", got)
		}
		s.finish() // which wants every pack as strong as the ring can make it
	})
}
