package nodetest

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure"
	"osteon/node/config"
	"osteon/raft/catalog"
)

const fiveMbit = 5_000_000 / 8

// slowRing returns sites of one node with the default waits. a1 sends to the others at a rate.
func slowRing(t *testing.T, sites int, rate int64) *scenario {
	s := newCalmScenario(t, 67, sites, 1, func(cfg *config.Config) { sealByHand(cfg) })
	for _, n := range s.ring.Nodes()[1:] {
		s.ring.Net.Change("a1", n.Name, func(p *Path) { p.Delay, p.Bandwidth = 12*time.Millisecond, rate })
	}
	return s
}

// timeStore stores a study at a1.
func (s *scenario) timeStore(o *object) (time.Duration, error) {
	began := time.Now()
	result, err := putObject(s.Context(), s.node("a1").Node(), o)
	if err == nil && result.Spooled {
		err = errors.New("spooled")
	}
	return time.Since(began), err
}

func TestALargeImageCrossesAThinLine(t *testing.T) {
	t.Parallel()
	for _, sites := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := slowRing(t, sites, fiveMbit)
			took, err := s.timeStore(s.noise(6_000_000))
			if limit := 6_000_000 * time.Second / fiveMbit; err != nil || took > limit*13/10 {
				t.Errorf("%d sites: took %s, %v; the line needs %s", sites, took, err, limit)
			}
		})
	}
}

func TestManyScannersShareAThinLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := slowRing(t, 3, fiveMbit/2)
		var all sync.WaitGroup
		for range 12 {
			o := s.noise(300_000)
			all.Go(func() {
				if _, err := s.timeStore(o); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

// One line has all but failed. Whichever site is asked first, the other one takes the copy.
func TestATricklingPartnerDelaysNoStore(t *testing.T) {
	t.Parallel()
	for _, slow := range []string{"b1", "c1"} {
		synctest.Test(t, func(t *testing.T) {
			s := slowRing(t, 3, 4*fiveMbit)
			s.ring.Net.Change("a1", slow, func(p *Path) { p.Bandwidth = fiveMbit / 10 })
			for _, bytes := range []int{900_000, 4_000_000} {
				if took, err := s.timeStore(s.noise(bytes)); err != nil || took > 5*time.Second {
					t.Errorf("%d bytes, with a slow line to %s: took %s, %v", bytes, slow, took, err)
				}
			}
		})
	}
}

func TestACopyThatStopsMovingIsRefusedInTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := slowRing(t, 3, fiveMbit)
		time.AfterFunc(5*time.Second, func() { s.ring.Net.Isolate("a1") })
		if took, err := s.timeStore(s.noise(6_000_000)); !errors.Is(err, erasure.ErrNoPartner) || took < 5*time.Second || took > 7500*time.Millisecond {
			t.Errorf("took %s, %v; want a refusal within 2 s of the cut", took, err)
		}
	})
}

// The full node is the nearer one, and reads the bytes that it will refuse.
func TestAFullPartnerWinsNoRace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := slowRing(t, 3, fiveMbit/2)
		s.ring.Net.Change("a1", "b1", func(p *Path) { p.Delay, p.Bandwidth = time.Millisecond, fiveMbit })
		s.node("b1").Disk.SetFree(1, 0)
		time.Sleep(time.Minute)
		if took, err := s.timeStore(s.noise(3_000_000)); err != nil {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

func TestAnotherPartnerTakesOverASlowCopy(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"b1", "c1"} { // one of them has won the race
		synctest.Test(t, func(t *testing.T) {
			s := slowRing(t, 3, fiveMbit)
			time.AfterFunc(8*time.Second, s.node(lost).Stop)
			if took, err := s.timeStore(s.noise(8_000_000)); err != nil {
				t.Errorf("without %s, after %s: %v", lost, took, err)
			}
		})
	}
}

func TestReportsBeginWhenTheUpgradeIsFinalized(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := slowRing(t, 2, fiveMbit/3)
		editions := &simulation{t: t, ring: s.ring, load: s.load}
		editions.setEdition(catalog.EditionTime - 1)
		if _, err := s.timeStore(s.noise(1000)); err != nil { // leaves a stream of version 1
			t.Fatal(err)
		}
		if _, err := s.timeStore(s.noise(1_500_000)); !errors.Is(err, erasure.ErrNoPartner) {
			t.Errorf("edition 6: got %v, want no reports", err)
		}
		time.Sleep(time.Minute)
		editions.setEdition(catalog.EditionTime)
		if _, err := s.timeStore(s.noise(1_500_000)); err != nil {
			t.Error(err)
		}
	})
}

// The line slows down for longer than a receipt waits. What has crossed is not sent again.
func TestACopyGoesOnAfterAPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := slowRing(t, 2, 4*fiveMbit)
		for after, rate := range map[time.Duration]int64{4 * time.Second: fiveMbit / 3, 6 * time.Second: 4 * fiveMbit} {
			time.AfterFunc(after, func() { s.ring.Net.Change("a1", "b1", func(p *Path) { p.Bandwidth = rate }) })
		}
		if took, err := s.timeStore(s.noise(20_000_000)); err != nil || took > 12*time.Second {
			t.Errorf("took %s, %v; the line needs 10 s", took, err)
		}
	})
}
