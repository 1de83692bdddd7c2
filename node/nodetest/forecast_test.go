package nodetest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
)

func TestWarningComes90DaysBeforeTheDisksAreTooFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, func(cfg *config.Config) {
			cfg.Survive, cfg.Journal.HotBytes, cfg.Journal.SegmentBytes = place.SurviveSite, 1, 32<<10
		})
		s.scan("a1", 8<<20)
		for _, n := range s.ring.Nodes() {
			n.Stop()
			n.Clock.Set(8*24*time.Hour + time.Hour)
		}
		for _, n := range s.ring.Nodes() {
			n.Start()
		}
		time.Sleep(time.Minute)
		s.scan("a1", 100)
		// One MiB arrives a day. A node gets half of it, and all of it without a site: 45 + 14 MiB.
		a := s.node("a1")
		for _, tt := range []struct {
			room uint64
			want string
		}{{70, ""}, {50, "within 90 days the disks will be too full"}, {11, "the disks are too full"}} {
			a.Stop()
			s.node("b1").Disk.SetFree((120+tt.room)<<20, 1000<<20)
			a.Start()
			time.Sleep(70 * time.Second)
			found := getFromAdmin[health.Checkup](t, a, "/v1/nodes/a1/doctor").Findings
			i := slices.IndexFunc(found, func(f health.Finding) bool { return f.Check == "capacity" })
			if (i >= 0) != (tt.want != "") || i >= 0 && !strings.HasPrefix(found[i].Found, tt.want) {
				t.Errorf("with %d MiB: got %+v, want %q", tt.room, a.Node().Assessor().Outlook().Advice, tt.want)
			}
			r := sure(a.Node().Assessor().WhatIf(t.Context(), []string{"c"}, nil, nil))
			if days := *r.Room.Days; days > float64(tt.room) || days < 0.75*float64(tt.room) || (len(r.First) > 0) != (days < 13.5) {
				t.Errorf("with %d MiB: %.1f days, %q", tt.room, days, r.First)
			}
		}
	})
}

func TestDurabilityWaitsForHardware(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, func(cfg *config.Config) { cfg.Survive = place.SurviveSite })
		s.scan("a1", 720_000)
		n := s.node("a1").Node()
		policy := safety.NewPolicy(safety.PolicyConfig{Member: n.Member(), Survive: place.SurviveSite})
		as := safety.NewAssessor(safety.AssessorConfig{Member: n.Member(), Policy: policy, RepairRate: func() float64 { return 100 }})
		got := sure(as.Durability(t.Context(), safety.Assumed{})).Assumed
		if time.Duration(got.NodeRepair).Round(time.Hour) != 73*time.Hour || !got.Measured {
			t.Errorf("got %+v, want 72 hours for a machine, and one for its shard", got)
		}
	})
}

// Other files fill the first disk of b1, whose second disk has room for shards.
func TestWhatIfSeesAFullFirstDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, func(cfg *config.Config) { cfg.Survive = place.SurviveSite })
		s.addDisk("b1", "/b")
		s.node("b1").Disk.measure.Store(new(func(path string) vfs.DiskUsage {
			if path == "/b" {
				return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39}
			}
			return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 35}
		}))
		time.Sleep(20 * time.Second)
		r := sure(s.node("a1").Node().Assessor().WhatIf(t.Context(), []string{"c"}, nil, nil))
		if got := sure(s.node("a1").Node().Assessor().Survive(t.Context(), 0)).Survives.Stores; got != place.SurviveNone || r.Commits {
			t.Errorf("stores survive %s, and whatif promises commitment: %t", got, r.Commits)
		}
		s.node("c1").Kill()
		time.Sleep(20 * time.Second)
		_, err := putObject(t.Context(), s.node("a1").Node(), s.noise(100))
		if err == nil || r.Stores != "refused" || !strings.Contains(strings.Join(r.First, "\n"), "first disk of b1") {
			t.Errorf("a store gave %v, and whatif had said %s and %q", err, r.Stores, r.First)
		}
	})
}

func TestForecastsCountTheMissingShardsOfOtherNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, func(cfg *config.Config) { cfg.Survive = place.SurviveSite })
		s.scan("a1", 200_000)
		time.Sleep(time.Minute) // until each site has a vote
		watch := s.node("a1").Node().Archive().Scrubber()
		s.ring.must(s.node("a1").Disk.Mount().Remove(s.filesIn("a1", "/osteon/shards")[0]))
		s.refuse("/osteon/shards/")
		watch.CompareSoon()
		s.ring.Await("a1 misses its shard", func() bool { return watch.Shortfall().Left > 0 })
		as := s.node("b1").Node().Assessor()
		r := sure(as.WhatIf(t.Context(), []string{"c"}, nil, nil))
		if r.Survives.Data != safety.SurviveUnknown || len(r.First) != 1 || !strings.Contains(r.First[0], "a1") {
			t.Errorf("whatif: got %s and %q, want a warning about a1", r.Survives.Data, r.First)
		}
		if r := sure(as.WhatIf(t.Context(), []string{"a"}, nil, nil)); r.Survives.Data != place.SurviveNone || len(r.First) > 0 {
			t.Errorf("whatif without a1: got %s and %q", r.Survives.Data, r.First)
		}
		if r := sure(as.Survive(t.Context(), 0)); r.Survives.Data != safety.SurviveUnknown || len(r.Advice) != 1 {
			t.Errorf("survive: got %s and %q", r.Survives.Data, r.Advice)
		}
		b := s.node("b1").Node()
		if got := sure(b.Health().Status(t.Context())).Survives.Data; got != safety.SurviveUnknown {
			t.Errorf("status: got %s", got)
		}
		for name, want := range map[string]int{"a1": 0, "c1": 1} {
			if r := sure(s.change("b1", name, "restart-check", safety.DutyRequest{})); len(r.Stops) != want {
				t.Errorf("restart of %s: got %q", name, r.Stops)
			}
		}
		_, err := b.Duties().ChangeSite(t.Context(), operator, "c", "pause", safety.DutyRequest{})
		s.wantError(err, "node a1 has yet to rebuild 1 shard")
		s.refuse()
		s.ring.Await("the shard counts again", func() bool { return sure(as.Survive(t.Context(), 0)).Survives.Data == place.SurviveSite })
	})
}

func TestDurabilityUsesTheRateOfAnyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, resealEarly(place.SurviveSite))
		s.scan("a1", 720_000)
		s.loseAndNotice("c1")
		sure(s.change("a1", "c1", "replace", safety.DutyRequest{}))
		fresh := sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "c9", Site: "c"}))
		fresh.Start()
		s.ring.Await("c9 has measured a rate", func() bool { return fresh.Node().Archive().Repairer().Status().Rate > 0 })
		if got := sure(s.node("a1").Node().Assessor().Durability(t.Context(), safety.Assumed{})).Assumed; !got.Measured {
			t.Errorf("got %+v, want the rate of c9", got)
		}
	})
}
