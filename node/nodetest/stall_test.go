package nodetest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/safety"
)

// This file has what can hold up a drain.

// The first pack of a study is damaged beyond repair. The drain takes all others, and names the rest.
func TestDrainGoesPastADamagedPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 96, 1, 4, withDefaultWaits(place.SurviveAuto))
		a1, a4 := s.node("a1"), s.idOf("a4")
		var objects []*object
		for i := range 3 {
			o := s.noiseIn("2.25.96", fmt.Sprint("2.25.96.", i+1), 60_000)
			s.put("a1", o)
			s.ring.must(a1.Node().Archive().Sealer().SealNow(t.Context(), o.study))
			objects = append(objects, o)
		}
		s.cool(append(s.sealNew(a1, 3), objects...)...)
		damaged := sure(a1.Node().Catalog().StudyPacks(t.Context(), "2.25.96"))[0]
		for _, name := range []string{"a1", "a2", "a3"} {
			for i, slot := range damaged.Placement {
				if fs := s.node(name).Disk.Mount(); slot.Node == s.idOf(name) {
					s.ring.must(flipBit(fs, shard.Path(fs, "/osteon/shards", damaged.Encode, i), 8*10_000))
				}
			}
		}
		sure(s.change("a1", "a4", "drain", safety.DutyRequest{}))
		time.Sleep(time.Minute)
		if got, state := s.placedAt(a4), s.stateOf("a1", "a4"); got != 1 || state != "draining" {
			t.Errorf("a4 is %s with %d shards, want it draining with one", state, got)
		}
		if j := s.drainJob(); !strings.Contains(j.Waits, "send the damaged studies again") {
			t.Errorf("got the job %+v, want it to name the damage and the next step", j)
		}
		s.put("a1", objects[0])
		s.awaitDrainAndRemove("a1", "a4")
		s.wantAllReadable(objects)
	})
}

// Three nodes with room can keep the promise, whichever other node is full.
func TestDrainGoesRoundAFullNode(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		full    string
		percent int64
	}{
		"the leaving node":      {"a5", 100},
		"another node":          {"a2", 100},
		"a node in its reserve": {"a2", 80},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCalmScenario(t, 97, 1, 5, withDefaultWaits(place.SurviveNode))
				a1 := s.node("a1")
				objects := s.sealNew(a1, 15)
				s.cool(objects...)
				s.keepsProtection(a1, "drain", func() {
					sure(s.change("a1", "a5", "drain", safety.DutyRequest{}))
					total := s.node(tc.full).shardBytes() * 100 / tc.percent
					measure := func(string) vfs.DiskUsage { // another program takes whatever is freed
						used := total * tc.percent / 100
						return vfs.DiskUsage{TotalBytes: uint64(total), UsedBytes: uint64(used), AvailBytes: uint64(total - used)}
					}
					s.node(tc.full).Disk.measure.Store(&measure)
					s.awaitDrainAndRemove("a1", "a5")
				})
				s.wantAllReadable(objects)
			})
		})
	}
}

func TestDrainGoesOnWhileANodeFlaps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 98, 1, 5, withDefaultWaits(place.SurviveNode))
		a1, a5 := s.node("a1"), s.idOf("a5")
		objects := s.sealNew(a1, 8)
		s.keepsProtection(a1, "drain", func() {
			sure(s.change("a1", "a5", "drain", safety.DutyRequest{}))
			for i := 0; i < 6 && s.placedAt(a5) > 0; i++ {
				s.node("a3").Kill()
				time.Sleep(8 * time.Second)
				s.node("a3").Start()
				time.Sleep(8 * time.Second)
			}
			if got := s.placedAt(a5); got > 0 {
				t.Errorf("a5 still has %d shards", got)
			}
			s.awaitDrainAndRemove("a1", "a5")
		})
		s.wantAllReadable(objects)
	})
}
