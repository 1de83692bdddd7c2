package nodetest

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure/place"
	"osteon/node/internal/line"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const mbit = 1_000_000 / 8

var research = catalog.Principal{Kind: catalog.PrincipalToken, Name: "config-0"}

// thinLine makes a and b the nearest sites to each other, over one line of a rate.
func (s *scenario) thinLine(rate int64, studies [][]*object) {
	s.ring.Net.Lines(Path{}, Path{Delay: 40 * time.Millisecond, Bandwidth: rate})
	for _, way := range [][2]string{{"a", "b"}, {"b", "a"}} {
		s.ring.Net.Change(way[0], way[1], func(p *Path) { p.Delay = 12500 * time.Microsecond })
	}
	for _, name := range []string{"a1", "b1"} { // they and their connections forget the earlier distances
		s.node(name).Stop()
		s.node(name).Start()
		s.ring.AwaitReady()
	}
	s.cool(slices.Concat(studies...)...)
}

// retrieveAll reads each study in a loop of its own until stop is called. read counts the bytes.
func (s *scenario) retrieveAll(at string, who catalog.Principal, studies [][]*object) (read *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var loops sync.WaitGroup
	read = new(atomic.Int64)
	for _, objects := range studies {
		list := s.instances(at, who, objects[0].study)
		loops.Go(func() {
			fetch := func(ctx context.Context, in *retrieve.Instance) error {
				o, err := s.node(at).Node().Archive().Open(ctx, who, in)
				if err != nil {
					return err
				}
				defer o.Close()
				n, err := o.WriteTo(io.Discard)
				read.Add(n)
				return err
			}
			for err := range retrieve.Ahead(ctx, slices.Values(list), fetch, func(error) {}) {
				if err != nil && ctx.Err() == nil {
					s.Errorf("bulk read: %v", err)
				}
			}
		})
	}
	return read, func() { cancel(); loops.Wait() }
}

// care returns how long a person needs for twelve cold frames at a1, and a scanner for twelve stores at b1.
func (s *scenario) care(objects []*object) (look, store time.Duration) {
	began := time.Now()
	s.scroll("a1", person(objects[0].study), s.instances("a1", person("ann"), objects[0].study)[:12], 1)
	look = time.Since(began)
	time.Sleep(3 * look) // the rest of the study comes
	began = time.Now()
	for range 12 {
		if _, err := putObject(s.Context(), s.node("b1").Node(), s.noise(133_000)); err != nil {
			s.Errorf("store: %v", err)
		}
	}
	return look, time.Since(began)
}

func TestCareComesFirstOnTheLine(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		rate     int64
		slices   int
		isMarked bool
	}{"20 Mbit": {20 * mbit, 100, false}, "20 Mbit, marked": {20 * mbit, 60, true}, "5 Mbit": {5 * mbit, 70, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := priorsRing(t, 1, 1<<30)
				var studies [][]*object
				for _, count := range []int{14, 14, 14, row.slices, row.slices, row.slices, row.slices} {
					studies = append(studies, s.prior(count, 133_000))
				}
				m := s.node("a1").Node().Member()
				s.ring.must(m.Do(t.Context(), operator, setting.BulkTokens.Key(research.Name).Put(row.isMarked)))
				s.thinLine(row.rate, studies)
				s.care(studies[0]) // the connections learn their rates
				lookAlone, storeAlone := s.care(studies[1])
				read, stop := s.retrieveAll("a1", research, studies[3:])
				time.Sleep(time.Second)
				look, store := s.care(studies[2])
				stop()
				t.Logf("twelve frames: %s, alone %s; twelve stores: %s, alone %s; %d bytes in bulk", look, lookAlone, store, storeAlone, read.Load())
				// At 5 Mbit/s, a store may seek a second partner. It must only not be refused.
				if row.rate >= 20*mbit && (2*look > 3*lookAlone || 2*store > 3*storeAlone) || read.Load() == 0 || read.Load() >= int64(4*row.slices*133_000) {
					t.Error("want at most 1.5 times as long, beside bulk reads that make progress and last")
				}
				if kept := s.cachedAt("a1"); row.isMarked && kept > 3*15*140_000 {
					t.Errorf("the cache has %d bytes, want only what the people read", kept)
				}
			})
		})
	}
}

func TestBackgroundWorkFillsAnEmptyLine(t *testing.T) {
	t.Parallel()
	for _, rate := range []int64{5 * mbit, 20 * mbit} {
		synctest.Test(t, func(t *testing.T) {
			s := priorsRing(t, 1, 1<<30)
			count := 30 + int(rate/mbit)*2
			studies := [][]*object{s.prior(count, 133_000)}
			s.ring.must(s.node("a1").Node().Member().Do(t.Context(), operator, setting.BulkTokens.Key(research.Name).Put(true)))
			s.thinLine(rate, studies)
			began := time.Now()
			read, stop := s.retrieveAll("a1", research, studies)
			for read.Load() < int64(count*133_000) {
				time.Sleep(10 * time.Millisecond)
			}
			stop()
			took, limit := time.Since(began), time.Duration(count*133_000/2)*time.Second/time.Duration(rate)
			if t.Logf("%d Mbit/s: %s; the line needs %s", rate/mbit, took, limit); took > limit*13/10+400*time.Millisecond {
				t.Error("the line was not filled")
			}
		})
	}
}

// crossed returns the bytes that the nodes of a site have received from other sites.
func (s *scenario) crossed(site place.SiteID) (bytes uint64) {
	for _, n := range s.ring.Nodes() {
		if running := n.Node(); running != nil && running.Member().Self().Site == site {
			for _, t := range running.Member().Link().Traffic() {
				if t.Peer.Site != site {
					bytes += t.Received
				}
			}
		}
	}
	return bytes
}

func TestTheNodesOfASiteShareItsLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		studies := [][]*object{s.prior(100, 133_000), s.prior(100, 133_000), s.prior(20, 133_000)}
		m := s.node("b1").Node().Member()
		s.ring.must(m.Do(t.Context(), operator, setting.BulkTokens.Key(research.Name).Put(true)))
		wantRate := func(when string, least, most float64) {
			t.Helper()
			time.Sleep(4 * time.Second)
			before := s.crossed("a")
			time.Sleep(5 * time.Second)
			if got := float64(s.crossed("a")-before) / 5 / mbit; got < least || got > most {
				t.Errorf("%s: %.2f Mbit/s, want %.1f to %.1f", when, got, least, most)
			}
		}
		hour := time.Now().Hour()
		sure(line.Set(t.Context(), m, operator, "a", new("2Mbit"), new(hoursFrom(hour, 3))))
		time.Sleep(2 * time.Second)
		_, stop1 := s.retrieveAll("a1", research, studies[:1])
		defer stop1()
		wantRate("one node", 1.8, 2.4)
		_, stop2 := s.retrieveAll("a2", research, studies[1:2])
		defer stop2()
		wantRate("two nodes", 1.8, 2.4)
		began := time.Now()
		if s.scroll("a1", person("ann"), s.instances("a1", person("ann"), studies[2][0].study), 5); time.Since(began) > time.Second {
			t.Errorf("a person waited %s", time.Since(began))
		}
		sure(line.Set(t.Context(), m, operator, "a", nil, new(hoursFrom(hour+5, 3))))
		before := s.crossed("a")
		if time.Sleep(3 * time.Second); s.crossed("a")-before < 5_000_000 {
			t.Errorf("outside its hours, the limit let %d bytes pass", s.crossed("a")-before)
		}
	})
}

func hoursFrom(hour, length int) string {
	at := func(h int) string { return time.Time{}.Add(time.Duration(h) * time.Hour).Format("15") }
	return at(hour) + "-" + at(hour+length)
}

// With 2+1, repair.rate holds for no rebuild. The limit of the site that sends holds too.
func TestASiteLimitHoldsForUrgentRepair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		s.prior(60, 133_000)
		s.prior(60, 133_000)
		a := s.node("a1").Node()
		unlimited := sure(a.Assessor().Durability(t.Context(), safety.Assumed{})).Assumed.NodeRepair
		sure(line.Set(t.Context(), a.Member(), operator, "a", new("1Mbit"), nil))
		if got := sure(a.Assessor().Durability(t.Context(), safety.Assumed{})).Assumed.NodeRepair; got <= unlimited {
			t.Errorf("durability assumes %s for a repair, as without a limit", time.Duration(got))
		}
		s.loseAndNotice("c1")
		sure(s.change("a1", "c1", "replace", safety.DutyRequest{}))
		fresh := sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "c9", Site: "c"}))
		fresh.Start()
		began := time.Now()
		s.ring.Await("the shards are rebuilt", func() bool { return fresh.Node().Archive().Repairer().Status().Made == 2 })
		status := fresh.Node().Archive().Repairer().Status()
		if took, limit := time.Since(began), 60*133_000*time.Second/mbit; took < limit || took > limit+time.Minute || status.Failed > 0 {
			t.Errorf("the repair took %s and failed %d times; the limit needs %s", took, status.Failed, limit)
		}
	})
}
