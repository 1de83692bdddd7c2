//go:build full

package main

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"
)

// Nodes, sites and leaders are killed one round after the other while every live node stores, answers
// queries and is read from. No live node fails a request or stalls a store; nothing acknowledged is lost
// or altered; the counts of all nodes agree.
func TestKillRounds(t *testing.T) {
	parallelInCI(t)
	seed := seeded(t)
	rng := rand.New(rand.NewPCG(seed, 7))
	r := startRing(t, 3, 2, "--seal-quiet", "6s")
	l := startLoad(r, seed)
	defer l.stop()
	began, held := time.Now(), 0
	for i, v := range victims(r, rng, *roundsFlag) {
		k := killRound{t: t, ring: r, load: l, rng: rng, number: i, victim: v, sealing: sealing(rng.IntN(int(sealings)))}
		k.run()
		held += k.held
		if t.Failed() {
			break
		}
	}
	if held == 0 {
		t.Error("no node had anything of what was stored when it was killed")
	}
	l.stop()
	l.judge(t, began)
	if !t.Failed() {
		l.checkEverything(t)
	}
}

// With two sites only, each is killed in turn under load; one of the losses takes the quorum with it. The live
// site goes on to acknowledge copies of its own and to answer queries, and everything is in the catalog when
// the other is back.
func TestEitherOfTwoSitesKilled(t *testing.T) {
	parallelInCI(t)
	seed := seeded(t)
	r := startRing(t, 2, 2)
	l := startLoad(r, seed)
	defer l.stop()
	began, unready := time.Now(), 0
	for i, site := range []string{"a", "b"} {
		l.study.Store(int64(1 + i*studiesAtOnce))
		dead := r.site(site)
		alive := r.without(dead)
		r.leader(r.nodes)
		known := noiseInstance(int(l.study.Load()), 1, int(l.number.Add(1)), 4096, seed)
		l.ledger.sent(known)
		r.mustStore(alive[0], known)
		for _, n := range r.nodes {
			r.eventually("node "+n.ID+" stores", func() bool { return l.acksAfter(n, began) >= 10*(i+1) })
		}
		l.expect(false, dead...)
		killed := time.Now()
		r.kill(dead...)
		l.resend(known) // as a scanner does whose response was lost with the site
		for _, n := range alive {
			r.eventually("node "+n.ID+" goes on storing", func() bool { return l.acksAfter(n, killed) >= 30 })
			first, _ := l.firstAck(n, killed)
			t.Logf("site %s dead: first ack at %s after %d ms", site, n.ID, first.Sub(killed).Milliseconds())
			if got := osteon(t, "status", "--stores", "--dir", n.Dir); got.code != exitOK { // scanners would be led elsewhere
				t.Errorf("status --stores at %s: exit code %d: %s", n.ID, got.code, got.err)
			}
			if got := osteon(t, "status", "--ready", "--dir", n.Dir); got.code == exitRing {
				unready++
			}
		}
		r.startServing(dead...)
		l.expect(true, dead...)
	}
	if unready == 0 {
		t.Error("every node was ready without the quorum")
	}
	l.stop()
	l.judge(t, began)
	if !t.Failed() {
		l.checkEverything(t)
	}
}

// Each site is killed in turn, first while the studies are only in journals and then when they are sealed;
// it is proven that the site had copies or shards of the studies, and every study is found and read at
// every live node.
func TestEachSiteLostBeforeAndAfterSealing(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 2, "--seal-quiet", "1h") // else a slow machine seals while a site is down
	var sent []instance
	for i, n := range r.nodes {
		for number := range 3 {
			in := noiseInstance(i, 1, number, 60_000, 1)
			r.mustStore(n, in)
			sent = append(sent, in)
		}
	}
	lose := func(when string) {
		t.Helper()
		r.awaitApplied(r.nodes...)
		for _, site := range []string{"a", "b", "c"} {
			dead := r.site(site)
			journals, shards := 0, 0
			for i := range r.nodes {
				for _, n := range dead {
					j, s := r.copiesAt(r.nodes[0], noiseStudy(i), n)
					journals, shards = journals+j, shards+s
				}
			}
			t.Logf("%s: site %s has %d journalled copies and %d shards", when, site, journals, shards)
			if journals+shards == 0 {
				t.Errorf("%s: site %s has nothing to lose", when, site)
			}
			r.kill(dead...)
			killed := time.Now()
			r.checkAt(r.without(dead), sent)
			t.Logf("%s: all of it found and read at the other sites within %d ms of the kill", when, time.Since(killed).Milliseconds())
			r.startServing(dead...)
			r.awaitSeen(r.nodes...) // else the next one to die would be the second
		}
	}
	r.eventually("all stores applied", func() bool {
		for i := range r.nodes {
			if found, err := findInstances(context.Background(), r.nodes[0], noiseStudy(i)); err != nil || len(found) != 3 {
				return false
			}
		}
		return true
	})
	lose("journalled")
	for i := range r.nodes {
		if err := r.nodes[i].admin().Seal(context.Background(), noiseStudy(i)); err != nil {
			t.Fatalf("seal: %v", err)
		}
	}
	lose("sealed")
}
