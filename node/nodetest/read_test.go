package nodetest

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/config"
)

// An object that was opened while it was journalled is read to its end although it is sealed and leaves the journals
// of its holders meanwhile.
func TestReadGoesOnInThePack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1, Configure: func(_ string, cfg *config.Config) {
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 64<<10, 1
		}})
		defer ring.Close()
		ring.Found("a1", "a")
		ring.Join("b1", "b")
		ring.Join("c1", "c")
		ring.AwaitReady()
		load := NewWorkload(ring, 1, false)
		o, err := newObject(rand.New(rand.NewPCG(1, 1)), 1, 1, 1)
		if err != nil {
			t.Fatal(err)
		}
		load.remember(o, nil)
		ring.Await("stored", func() bool { return load.put(ring.Node("a1"), o) })
		holders := func() (held []*Node, other *Node) {
			for _, n := range ring.Nodes() {
				if _, here := n.Node().Archive().Store().Journal().Stat(journal.Key(o.version)); here {
					held = append(held, n)
				} else {
					other = n
				}
			}
			return held, other
		}
		_, reader := holders()
		var opened *retrieve.Object
		ring.Await("known everywhere", func() bool {
			for in := range verdict.Aside(reader.Node().Archive().Instances(context.Background(), storePrincipal, query.Selection{SOPInstanceUIDs: []string{o.uid}})) {
				opened, err = reader.Node().Archive().Open(context.Background(), storePrincipal, in)
				return err == nil
			}
			return false
		})
		if err := ring.Node("a1").Node().Archive().Sealer().SealNow(context.Background(), o.study); err != nil {
			t.Fatal(err)
		}
		for _, n := range ring.Nodes() { // another object ends the segment of the first
			for i := range 30 {
				filler, err := newObject(rand.New(rand.NewPCG(2, uint64(i))), 2, 1000+i, 1)
				if err != nil {
					t.Fatal(err)
				}
				load.remember(filler, nil)
				load.put(n, filler)
			}
		}
		ring.Await("evicted", func() bool { held, _ := holders(); return len(held) == 0 })
		var got bytes.Buffer
		if _, err := opened.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), o.data) {
			t.Errorf("read %d of %d bytes: %v", got.Len(), len(o.data), err)
		}
		if err := opened.Close(); err != nil {
			t.Error(err)
		}
	})
}

// justDied runs a test at the leader of three sites with a sealed study, a moment after another node was killed: gossip still takes it for alive.
func justDied(t *testing.T, test func(t *testing.T, leader *dicomsvc.Archive, study string)) {
	threeSites(t, func(t *testing.T, s *stored) {
		ring := s.ring
		load := NewWorkload(ring, 1, false)
		o := load.fresh()
		ring.Await("stored", func() bool { return load.put(s.a, o) })
		if err := load.Settle(true); err != nil {
			t.Fatal(err)
		}
		leader := ring.Leader()
		slices.DeleteFunc(ring.Nodes(), func(n *Node) bool { return n == leader })[0].Kill()
		time.Sleep(100 * time.Millisecond) // its last packets arrive: one that came after a question would be a sign of life
		test(t, leader.Node().Archive(), o.study)
	})
}

// Gossip takes two seconds to call a node down. Reads of sealed studies do not wait for that.
func TestReadsDoNotWaitForANodeThatJustDied(t *testing.T) {
	t.Parallel()
	justDied(t, func(t *testing.T, leader *dicomsvc.Archive, study string) {
		read := func() time.Duration {
			began, found := time.Now(), 0
			for _, err := range verdict.Aside(leader.Instances(t.Context(), storePrincipal, query.Selection{StudyInstanceUIDs: []string{study}})) {
				if err != nil {
					t.Fatal(err)
				}
				found++
			}
			if found != 1 {
				t.Fatalf("%d instances, want 1", found)
			}
			return time.Since(began)
		}
		if took := read(); took > 400*time.Millisecond {
			t.Errorf("the first read took %v", took)
		}
		var further time.Duration
		for range 5 {
			further += read()
		}
		if further > 400*time.Millisecond {
			t.Errorf("five further reads took %v", further)
		}
	})
}

// What decides about a study waits for a node that is silent for a moment: it may have acknowledged more of it.
func TestDecisionsWaitForASilentNode(t *testing.T) {
	t.Parallel()
	justDied(t, func(t *testing.T, leader *dicomsvc.Archive, study string) {
		began := time.Now()
		if err := leader.Sealer().SealNow(t.Context(), study); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 500*time.Millisecond {
			t.Errorf("the node was given up after %v", took)
		}
	})
}

// A node reads from others that were all started again a moment ago, over connections that it takes for alive.
func TestReadFromNodesJustStarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1, Configure: func(_ string, cfg *config.Config) {
			cfg.Survive, cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = "site", 64<<10, 1
		}})
		defer ring.Close()
		ring.Found("a1", "a")
		for _, name := range []string{"b1", "c1", "d1"} {
			ring.Join(name, place.SiteID(name[:1]))
		}
		ring.AwaitReady()
		load := NewWorkload(ring, 1, false)
		for range 20 {
			o := load.fresh()
			ring.Await("stored", func() bool { return load.put(ring.Node("a1"), o) })
		}
		if err := load.Settle(false); err != nil {
			t.Fatal(err)
		}
		a1 := ring.Node("a1").Node()
		read := func(studies ...string) {
			for in, err := range verdict.Aside(a1.Archive().Instances(context.Background(), storePrincipal, query.Selection{StudyInstanceUIDs: studies})) {
				if err != nil {
					t.Fatal(err)
				}
				if got := load.read(context.Background(), a1, in, "a1"); got[:5] != "read " {
					t.Error(got)
				}
			}
		}
		restart := func() {
			for _, n := range ring.Nodes()[1:] {
				n.Kill()
				n.Start()
			}
		}
		read("2.25.1000", "2.25.1001", "2.25.1002", "2.25.1003", "2.25.1004") // connections to everybody
		restart()
		read("2.25.1000")
		if err := load.Settle(true); err != nil {
			t.Fatal(err)
		}
		read("2.25.1000", "2.25.1001", "2.25.1002", "2.25.1003", "2.25.1004")
		restart()
		read("2.25.1001")
	})
}

// A retrieval that ends well is taken for the whole study, so it has to bring what a node acknowledged in the moment before it died.
func TestRetrievalWaitsForWhatADeadNodeAcknowledged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		leads bool
		after time.Duration
	}{{"a follower", false, 0}, {"the leader", true, 0}, {"during the election", true, 900 * time.Millisecond}} {
		t.Run(c.name, func(t *testing.T) {
			threeSites(t, func(t *testing.T, s *stored) {
				ring := s.ring
				ring.AwaitReady()
				receiver := ring.Nodes()[slices.IndexFunc(ring.Nodes(), func(n *Node) bool { return (n == ring.Leader()) == c.leads })]
				load := NewWorkload(ring, 1, false)
				o := load.fresh()
				if _, err := putObject(t.Context(), receiver.Node(), o); err != nil {
					t.Fatal(err)
				}
				ring.Net.Isolate(receiver.Name)
				receiver.Kill()
				time.Sleep(c.after)
				for _, n := range ring.Nodes() {
					if n == receiver {
						continue
					}
					if _, holds := n.Node().Archive().Store().Journal().Stat(journal.Key(o.version)); holds {
						continue
					}
					if found, took := timeRetrieval(t, n, o.study); found != 1 || c.after+took <= time.Second {
						t.Errorf("found %d in %v; want 1, and later than the receiver's own offer could bring it", found, took)
					}
					return
				}
				t.Error("every node has a copy")
			})
		})
	}
}

// timeRetrieval returns how many instances of a study a node finds, and how long that takes.
func timeRetrieval(t *testing.T, n *Node, study string) (found int, took time.Duration) {
	t.Helper()
	began := time.Now()
	for _, err := range verdict.Aside(n.Node().Archive().Instances(t.Context(), storePrincipal, query.Selection{StudyInstanceUIDs: []string{study}})) {
		if found == 0 && errors.Is(err, status.ErrUnavailable) { // the node has none, and others may
			break
		} else if err != nil {
			t.Fatal(err)
		}
		found++
	}
	return found, time.Since(began)
}

// An island applies nothing, so its retrievals wait for nothing once it knows that the other nodes are down.
func TestRetrievalOnAnIslandDoesNotWait(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		ring := s.ring
		island := []*Node{s.c, ring.Join("c2", "c"), ring.Join("c3", "c")}
		ring.AwaitReady()
		if ring.Leader() == s.c {
			t.Fatal("the island has the leader")
		}
		ring.Net.Split("c1", "c2", "c3")
		load := NewWorkload(ring, 1, false)
		for range 260 { // more than the batch that their holders put off, and do not wait for
			if _, err := putObject(t.Context(), s.c.Node(), load.remember(newObject(load.rng, 0, len(load.order)+1, 1))); err != nil {
				t.Fatal(err)
			}
		}
		o := load.remember(newObject(load.rng, 1, 1000, 1))
		if _, err := putObject(t.Context(), s.c.Node(), o); err != nil {
			t.Fatal(err)
		}
		for _, later := range []bool{false, true} {
			for _, n := range island {
				_, holds := n.Node().Archive().Store().Journal().Stat(journal.Key(o.version))
				if n != s.c && !later {
					continue
				}
				limit := map[bool]time.Duration{false: 11 * time.Second, true: 500 * time.Millisecond}[later]
				if found, took := timeRetrieval(t, n, o.study); (found == 1) != holds || took > limit {
					t.Errorf("%s, a holder: %v, found %d in %v", n.Name, holds, found, took)
				}
			}
			time.Sleep(5 * time.Second)
		}
	})
}
