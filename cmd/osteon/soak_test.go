//go:build long && linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/admin"
	"osteon/node/config"
)

var soakTime = flag.Duration("soak", 0, "how long TestSoak lasts; 0: not at all (make soak)")

const (
	// soakSlow makes the load some 8 stores, 2 queries and 2 retrievals a second at three nodes.
	soakSlow = 3
	// soakStudies is how long the same studies grow, soakKept how many of such spans are kept: what is older is deleted. So a day deletes fewer
	// studies than the ring allows, and its stores stay below some 3 GB.
	soakStudies = 5 * time.Minute
	soakKept    = 3
	// soakLook is how often everything is held against the ledger.
	soakLook = 4 * time.Minute
	// soakRead is how many studies are read then.
	soakRead = 4
	// soakTidy is how long shards may stay that no pack has: those of a sealer that was killed are given up after some minutes.
	soakTidy = 6 * time.Minute
	// soakParts is into how many such spans a shorter run is divided.
	soakParts = 8
	// soakSpace is what a node may keep for itself once every study was deleted: journal segments, catalog, log.
	soakSpace = 512 << 20
	// Standing still for soakPaused is the machine's doing, not the ring's: for soakExcused afterwards requests may fail.
	soakPaused  = 5 * time.Second
	soakExcused = time.Minute
	// soakSamplesMin is how many samples a judgement on drift takes.
	soakSamplesMin = 16
)

// soak is a ring that lives for hours under a gentle load while one fault follows the other.
type soak struct {
	*fleet
	t    *testing.T
	load *load
	rng  *rand.Rand
	// spared is never started anew, only stopped for a while and cut off: what leaks shows there.
	spared *testNode

	began    time.Time
	samples  []soakSample // of spared, between faults
	retired  []string     // studies that are deleted next
	deleted  int
	faults   map[string]int
	answered map[string]int // requests by kind
	excused  int
}

// soakSample is what a node uses of its machine.
type soakSample struct{ rss, descriptors, goroutines float64 }

// soakDrift says by how much a figure of soakSample may have grown from the second quarter of the run to the last, as a part of it and besides.
var soakDrift = []struct {
	name string
	of   func(soakSample) float64
	part float64
	more float64
}{
	{"resident bytes", func(s soakSample) float64 { return s.rss }, 0.25, 32 << 20},
	{"file descriptors", func(s soakSample) float64 { return s.descriptors }, 0.1, 16},
	{"goroutines", func(s soakSample) float64 { return s.goroutines }, 0.1, 16},
}

// TestSoak has a ring of three sites store, answer, give and delete for hours, while nodes are killed, stopped, cut off and started anew, one after the other. Nothing that was
// acknowledged is lost, no live node fails a request, no shard is left of what is gone, and a node that is never started anew needs no more at the end than at the beginning.
func TestSoak(t *testing.T) {
	if *soakTime == 0 {
		t.Skip("it takes hours: make soak")
	}
	seed := seeded(t)
	dir, err := os.MkdirTemp("", "osteon-soak-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // after the ring was stopped
		if t.Failed() {
			t.Logf("the nodes' directories and logs stay in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	plan := seats(3, 1)
	for i := range plan {
		plan[i].configure = func(c *config.Config, _ *host) {
			c.Seal.Quiet, c.Seal.Old, c.Seal.Anew = config.Duration(10*time.Second), config.Duration(time.Minute), config.Duration(time.Minute)
			c.Scrub.Every = config.Duration(10 * time.Minute)
			c.Journal.SegmentBytes, c.Journal.HotBytes = 32<<20, 256<<20
		}
	}
	f := startFleetIn(t, dir, plan)
	s := &soak{fleet: f, t: t, rng: rand.New(rand.NewPCG(seed, 9)), spared: f.nodes[len(f.nodes)-1], began: time.Now(), faults: map[string]int{}, answered: map[string]int{}}
	s.load = startSlowLoad(f.testRing, seed, 1, soakSlow)
	defer s.load.stop()
	s.run()
	s.load.stop()
	s.judge()
	s.checkDrift()
	s.load.checkHealed(t)
	s.checkShards()
	s.checkEmptied()
}

// run brings one fault after the other until the time is over.
func (s *soak) run() {
	span, pause := min(soakStudies, *soakTime/soakParts), min(soakLook, *soakTime/soakParts)
	for spans, looks := 1, 1; s.lasted() < *soakTime; {
		s.fault()
		s.calm()
		s.judge()
		if s.lasted() > time.Duration(looks)*pause {
			s.look()
			looks++
		}
		if s.lasted() > time.Duration(spans)*span {
			s.renew(spans)
			spans++
		}
	}
}

// lasted returns how long the ring has lived, without the time in which the machine stood still.
func (s *soak) lasted() time.Duration { return time.Since(s.began) - s.load.canary.total(soakPaused) }

// soakFault is one kind of fault at one node.
type soakFault struct {
	name   string
	anew   bool // the node's process ends
	longer time.Duration
	begin  func(*soak, *testNode)
	end    func(*soak, *testNode)
}

var soakFaults = []soakFault{
	{"killed", true, 10 * time.Second, func(s *soak, n *testNode) { s.kill(n) }, func(s *soak, n *testNode) { s.start(n) }},
	{"away", true, 3 * time.Minute, func(s *soak, n *testNode) { s.kill(n) }, func(s *soak, n *testNode) { s.start(n) }},
	{"started anew", true, 0, func(s *soak, n *testNode) {
		s.members[n.ID].signal(syscall.SIGTERM)
		s.awaitEvent("down", n.ID)
	}, func(s *soak, n *testNode) { s.start(n) }},
	{"stopped", false, time.Minute, func(s *soak, n *testNode) { s.members[n.ID].signal(syscall.SIGSTOP) }, func(s *soak, n *testNode) { s.members[n.ID].signal(syscall.SIGCONT) }},
	{"cut off", false, time.Minute, func(s *soak, n *testNode) { s.isolate(n) }, func(s *soak, _ *testNode) { s.lan.heal() }},
}

// fault does something to one node for a while, and waits until the ring is whole again.
func (s *soak) fault() {
	kind, n := soakFaults[s.rng.IntN(len(soakFaults))], s.nodes[s.rng.IntN(len(s.nodes))]
	for kind.anew && n == s.spared {
		n = s.nodes[s.rng.IntN(len(s.nodes))]
	}
	lasts := time.Second + time.Duration(s.rng.Int64N(int64(kind.longer+1)))
	s.load.expect(false, n)
	kind.begin(s, n)
	s.load.pause(lasts)
	kind.end(s, n)
	healed := time.Now()
	s.eventually("all nodes are ready", func() bool {
		s.revive()
		return !slices.ContainsFunc(s.nodes, func(n *testNode) bool { return n.metrics()["osteon_node_ready"] != "1" })
	})
	s.awaitSeen(s.nodes...)
	s.load.expect(true, n)
	s.eventually("node "+n.ID+" stores again", func() bool { return s.load.acksAfter(n, healed) >= 3 })
	s.faults[kind.name]++
	s.t.Logf("%s: %s was %s for %s, whole again after %.1f s", s.lasted().Round(time.Second), n.ID, kind.name, lasts.Round(time.Second), time.Since(healed).Seconds())
}

// calm lets the ring rest for a while, except for the load, and measures.
func (s *soak) calm() {
	s.load.pause(10*time.Second + time.Duration(s.rng.Int64N(int64(20*time.Second))))
	line := ""
	for _, n := range s.nodes {
		use := n.uses()
		if n == s.spared && use.rss > 0 {
			s.samples = append(s.samples, use)
		}
		if use.rss > nodeRSSMax {
			s.t.Errorf("%s has %.0f MiB resident, want at most %d", n.ID, use.rss/(1<<20), nodeRSSMax>>20)
		}
		line += fmt.Sprintf("  %s %.0f MiB, %.0f descriptors, %.0f goroutines, %d MB of disk", n.ID, use.rss/(1<<20), use.descriptors, use.goroutines, bytesUnder(n.Dir)/1e6)
	}
	s.t.Log(strings.TrimSpace(line))
	s.revive()
}

// revive starts nodes that ended without anybody's doing, which is a fault of theirs.
func (s *soak) revive() {
	ended := s.earlier // the faults wait for the ends that they bring about
	s.earlier = nil
	for len(s.events) > 0 {
		ended = append(ended, <-s.events)
	}
	for _, e := range ended {
		s.t.Errorf("%s: %s is %s by itself (process %d)", s.lasted().Round(time.Second), e.ID, e.Event, e.PID)
		if e.Event == "down" {
			s.start(s.node(e.ID))
		}
	}
}

// uses asks a node what it needs just now.
func (n *testNode) uses() soakSample {
	m := n.metrics()
	number := func(name string) float64 {
		v, _ := strconv.ParseFloat(m[name], 64)
		return v
	}
	return soakSample{number("process_resident_memory_bytes"), number("process_open_fds"), number("go_goroutines")}
}

// bytesUnder returns what the files of a directory take on the disk.
func bytesUnder(dir string) (total int64) {
	filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files come and go
		}
		if info, err := d.Info(); err == nil {
			total += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return total
}

// judge fails the test for requests that failed at nodes that were to serve, and forgets all that were made.
func (s *soak) judge() {
	const shown = 10
	failed := 0
	for _, r := range s.load.take() {
		s.answered[r.kind]++
		if r.err == nil {
			continue
		}
		if s.load.canary.worst(r.start.Add(-soakExcused), r.end) > soakPaused {
			s.excused++
		} else if failed++; failed <= shown {
			s.t.Errorf("%s: %s at live node %s failed after %s: %v", r.start.Sub(s.began).Round(time.Second), r.kind, r.node.ID, r.took().Round(time.Millisecond), r.err)
		}
	}
	if failed > shown {
		s.t.Errorf("%d more requests failed at live nodes", failed-shown)
	}
}

// look holds one node against the ledger, while the load goes on, and all disks against the catalog: everything is to be found, and of some studies
// every byte is read.
func (s *soak) look() {
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	studies := s.load.ledger.studyUIDs()
	s.rng.Shuffle(len(studies), func(i, j int) { studies[i], studies[j] = studies[j], studies[i] })
	for i, study := range studies {
		acked := s.load.ledger.settledOf(study)
		if found, err := findInstances(context.Background(), n, study); err != nil || len(missing(acked, found)) > 0 {
			s.t.Errorf("query at %s: %d of %d acknowledged instances of study %s not found, %v", n.ID, len(missing(acked, found)), len(acked), study, err)
		}
		if i < soakRead {
			s.checkStudy(n, study, acked)
		}
	}
	s.checkShards()
	sent, acked := s.load.ledger.count()
	s.t.Logf("%s: %d instances sent, %d acknowledged, %d studies found at %s, %d deleted; faults %v, requests %v, %d excused",
		s.lasted().Round(time.Second), sent, acked, len(studies), n.ID, s.deleted, s.faults, s.answered, s.excused)
}

// renew has the next studies grow, retires the oldest, and deletes those that were retired the last time, of which no request is under way any more.
func (s *soak) renew(spans int) {
	s.load.study.Store(int64(1 + spans*studiesAtOnce))
	s.delete(s.retired)
	s.retired = nil
	for i := range studiesAtOnce {
		if old := 1 + (spans-soakKept)*studiesAtOnce + i; old > 0 {
			s.retired = append(s.retired, noiseStudy(old))
			s.load.ledger.retire(noiseStudy(old))
		}
	}
}

// delete deletes studies at some node, and wants them to be gone at all.
func (s *soak) delete(studies []string) {
	for _, study := range studies {
		n := s.nodes[s.rng.IntN(len(s.nodes))]
		s.eventually("a study is deleted at "+n.ID, func() bool {
			err := n.admin().Delete(context.Background(), study, admin.RemovalRequest{Reason: "soak", Force: true})
			return err == nil || errors.Is(err, config.ErrNotFound)
		})
		s.deleted++
	}
	for _, study := range studies {
		for _, n := range s.nodes {
			s.eventually("a deleted study is gone at "+n.ID, func() bool {
				found, err := findInstances(context.Background(), n, study)
				return err == nil && len(found) == 0
			})
		}
	}
}

// checkShards waits until every node has exactly the shards that the catalog says it has.
func (s *soak) checkShards() {
	s.t.Helper()
	began, same := time.Now(), false
	var want, have map[string]int
	var failure error
	for left := newPatience(soakTidy); !same && !left.over(); time.Sleep(time.Second) { // asking costs the nodes something
		if want, failure = s.listedShards(); failure != nil {
			continue
		}
		have = map[string]int{}
		for _, n := range s.nodes {
			if have[n.ID], failure = shard.Count(vfs.Default, filepath.Join(n.Dir, "shards")); failure != nil {
				break
			}
		}
		same = failure == nil && !slices.ContainsFunc(s.nodes, func(n *testNode) bool { return want[n.ID] != have[n.ID] })
	}
	if !same {
		s.t.Errorf("after %s the disks have %v shards, the catalog lists %v: %v", soakTidy, have, want, failure)
	}
	for _, n := range s.nodes {
		if q, err := n.admin().Scrubbed(context.Background()); err != nil || q.Quarantined > 0 || q.Waiting > 0 {
			s.t.Errorf("%s: %d shards that the ring does not know, %d damaged: %v", n.ID, q.Quarantined, q.Waiting, err)
		}
	}
	if same {
		s.t.Logf("shards on disks: %v, as many as the catalog lists, after %.0f s", have, time.Since(began).Seconds())
	}
}

// listedShards counts the shards that the packs of all studies have at each node.
func (s *soak) listedShards() (map[string]int, error) {
	counts, seen := map[string]int{}, map[place.PackID]bool{}
	for _, study := range slices.Concat(s.load.ledger.studyUIDs(), s.retired) {
		report, err := s.nodes[0].admin().Study(context.Background(), study)
		if err != nil && !errors.Is(err, config.ErrNotFound) {
			return nil, err
		}
		for _, p := range report.Packs {
			for _, at := range p.Shards {
				if !seen[p.Pack] {
					counts[at.Node]++
				}
			}
			seen[p.Pack] = true
		}
	}
	return counts, nil
}

// checkEmptied deletes everything and wants the disks to be as good as empty.
func (s *soak) checkEmptied() {
	s.delete(append(s.retired, s.load.ledger.studyUIDs()...))
	for _, n := range s.nodes {
		s.eventually("no shard is left at "+n.ID, func() bool {
			left, err := shard.Count(vfs.Default, filepath.Join(n.Dir, "shards"))
			return err == nil && left == 0
		})
		s.eventually("the space comes back at "+n.ID, func() bool { return bytesUnder(n.Dir) < soakSpace })
		s.t.Logf("%s: %d MB left on disk once everything is deleted", n.ID, bytesUnder(n.Dir)/1e6)
	}
}

// checkDrift compares what the spared node needed in the last quarter of the run with the second: the first fills caches.
func (s *soak) checkDrift() {
	if len(s.samples) < soakSamplesMin {
		s.t.Logf("%d samples are too few to speak of drift", len(s.samples))
		return
	}
	quarter := len(s.samples) / 4
	for _, d := range soakDrift {
		middle := func(samples []soakSample) float64 {
			var all []float64
			for _, v := range samples {
				all = append(all, d.of(v))
			}
			slices.Sort(all)
			return all[len(all)/2]
		}
		before, after := middle(s.samples[quarter:2*quarter]), middle(s.samples[len(s.samples)-quarter:])
		bound := before*(1+d.part) + d.more
		s.t.Logf("%s of %s: %.0f in the second quarter, %.0f in the last, at most %.0f", d.name, s.spared.ID, before, after, bound)
		if after > bound {
			s.t.Errorf("%s of %s have grown from %.0f to %.0f, want at most %.0f", d.name, s.spared.ID, before, after, bound)
		}
	}
}
