package nodetest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/member"
)

// newSpreadScenario returns a ring in which no site has a quorum by itself. Two sites get a witness.
func newSpreadScenario(t *testing.T, sites int) *scenario {
	s := newCalmScenario(t, 99, sites, 2, sealByHand)
	if sites == 2 {
		sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "w1", Site: "w", Witness: true})).Start()
		s.ring.AwaitReady()
	}
	time.Sleep(30 * time.Second) // until the votes are spread
	return s
}

// The cut ends just after a store, so no offer has failed.
func TestAShortCutListsNothingThatOneSiteHas(t *testing.T) {
	t.Parallel()
	for _, sites := range []int{2, 3} {
		t.Run(fmt.Sprint(sites, " sites"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSpreadScenario(t, sites)
				for _, cut := range []time.Duration{0, 2 * time.Second, 5 * time.Second, 8 * time.Second} {
					for _, site := range []string{"a", "b"} {
						s.ring.Net.Isolate(site)
						time.Sleep(cut)
						o := s.store(site+"1", true)
						s.ring.Net.Heal()
						s.ring.Await("the instance is listed", func() bool {
							l, err := s.node("a1").Node().Catalog().Find(t.Context(), o.version)
							if err == nil && l.Spooled {
								t.Errorf("site %s was cut off %s before a store, and the ring lists it at one site", site, cut)
							}
							return err == nil
						})
						time.Sleep(8 * time.Second)
					}
				}
			})
		})
	}
}

// Only the first instances wait for a site that is down.
func TestOffersGoOnWhileTheOtherSiteIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSpreadScenario(t, 2)
		s.node("b1").Kill()
		s.node("b2").Kill()
		for _, within := range []time.Duration{time.Minute, time.Second, time.Second} {
			o := s.store("a1", true)
			time.Sleep(within)
			if _, err := s.node("a2").Node().Catalog().Find(t.Context(), o.version); err != nil {
				t.Errorf("not listed after %s: %v", within, err)
			}
			time.Sleep(20 * time.Second)
		}
	})
}
