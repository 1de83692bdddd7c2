package nodetest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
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
