package nodetest

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// A leader whose catalog has not applied the log again yet knows fewer members than there are. It takes no vote away for that.
func TestMembersChangeOnlyOnAFreshCatalog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1})
		defer ring.Close()
		ring.Found("a1", "a")
		ring.AwaitReady()
		const old = "/osteon/catalog-of-before"
		if err := ring.Node("a1").Node().Catalog().Checkpoint(old); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"b1", "c1"} {
			ring.Join(name, place.SiteID(name[:1]))
		}
		ring.AwaitReady()
		voters := func(n *node.Node) (count int) {
			for _, s := range n.Ring().Servers() {
				if s.Voter {
					count++
				}
			}
			return count
		}
		leader := ring.Node("a1").Node()
		ring.Await("three voters", func() bool { return voters(leader) == 3 && leader.Ring().IsLeader() })
		if err := leader.Catalog().Restore(old); err != nil {
			t.Fatal(err)
		}
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if n := voters(leader); n != 3 {
				t.Fatalf("%d voters of 3 are left by a leader that has not applied that two of them joined", n)
			}
		}
	})
}

// A ring whose machines stood still for longer than certificates last goes on as if it had been a night.
func TestF60RingReturnsWithOldCertificates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1})
		defer ring.Close()
		ring.Found("a1", "a")
		for _, name := range []string{"b1", "c1"} {
			ring.Join(name, place.SiteID(name[:1]))
		}
		ring.AwaitReady()
		for _, n := range ring.Nodes() {
			n.Stop()
		}
		time.Sleep(200 * 24 * time.Hour)
		for _, n := range ring.Nodes() {
			n.Start()
		}
		ring.AwaitReady()
	})
}

// The certificates by which the nodes opened their connections end within moments of each other, soon after they were renewed. No sender notices, and
// nobody is elected.
func TestF60CertificatesEndUnderTraffic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		signed := time.Now()
		ring := New(t, Config{Seed: 1, LogLevel: slog.LevelDebug}) // which tells why connections end
		defer ring.Close()
		ring.Found("a1", "a")
		for _, name := range []string{"b1", "c1"} {
			ring.Join(name, place.SiteID(name[:1]))
		}
		ring.AwaitReady()
		(&stored{t: t, ring: ring}).awaitVotes(3)
		built := time.Since(signed)
		const life, left = 90 * 24 * time.Hour, 6 * time.Minute // each is renewed within 5
		ring.SetClocks(life - left - built)
		for _, n := range ring.Nodes() {
			ring.Net.Isolate(n.Name)
		}
		time.Sleep(20 * time.Second) // until all connections are lost
		ring.Net.Heal()
		ring.AwaitReady()
		end := signed.Add(built + left) // of the first certificate, by the clocks that are right
		time.Sleep(time.Until(end))
		term, count := ring.Node("a1").Node().Ring().Term(), 0
		for time.Since(end) < built+time.Second {
			for _, n := range ring.Nodes() {
				count++
				if result, err := putObject(t.Context(), n.Node(), marked(t, 1, count, "X")); err != nil || result.Spooled {
					t.Errorf("store %d at %s: spooled %t, %v", count, n.Name, result.Spooled, err)
				}
			}
		}
		if !ring.Logged("a certificate expired") {
			t.Error("no connection ended with a certificate")
		}
		if now := ring.Node("a1").Node().Ring().Term(); now != term {
			t.Errorf("term %d before the certificates ended, %d afterwards", term, now)
		}
		if objects, err := readObjects(ring.Node("b1").Node(), 1); len(objects) != count || err != nil {
			t.Errorf("read %d of %d objects, %v", len(objects), count, err)
		}
	})
}

// A machine begins with a wrong clock and sets it a moment later, as those without a battery do.
func TestNodeStartsWithAWrongClock(t *testing.T) {
	t.Parallel()
	for name, wrong := range map[string]time.Duration{"ahead": 365 * 24 * time.Hour, "behind": -365 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ring := New(t, Config{Seed: 1, Raft: calmRaft})
				defer ring.Close()
				ring.Found("a1", "a")
				b := ring.Join("b1", "b")
				ring.AwaitReady()
				b.Stop()
				b.Clock.Set(wrong)
				b.Start()
				time.Sleep(20 * time.Second)
				b.Clock.Set(0)
				ring.AwaitReady()
				time.Sleep(6 * time.Minute)
				for _, f := range b.Node().Health().Doctor(t.Context()).Findings {
					if f.Check == "certificate" && f.Found != "the node's certificate is valid for 89 more days" {
						t.Errorf("its certificate is %s", f.Found) // one that is good for longer has the node take its clock for one that is behind
					}
				}
			})
		})
	}
}

// A machine that got another address goes on as the node that it was; one that is given the address of another node, or none that others reach, does not.
func TestNodeMovesToAnotherAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		at := map[string]string{}
		ring := New(t, Config{Seed: 1, Configure: func(name string, cfg *config.Config) {
			if moved := at[name]; moved != "" {
				cfg.Link.Listen, cfg.Link.Advertise = moved, moved
			}
		}})
		defer ring.Close()
		a := ring.Found("a1", "a")
		b := ring.Join("b1", "b")
		ring.AwaitReady()
		b.Stop()
		for _, wrong := range []string{a.Config().Link.Advertise, "127.0.0.1:7400"} {
			at["b1"] = wrong
			if err := b.TryStart(); !errors.Is(err, config.ErrUsage) {
				t.Errorf("start at %s: got %v, want ErrUsage", wrong, err)
			}
		}
		at["b1"] = b.host.ip.String() + ":7500"
		for range 2 {
			b.Start()
			ring.AwaitReady()
			ring.Await("the ring knows the new address", func() bool {
				nodes, err := a.Node().Catalog().Nodes(t.Context())
				return err == nil && slices.ContainsFunc(nodes, func(m catalog.Node) bool { return m.Name == "b1" && m.Address == at["b1"] })
			})
			b.Stop()
		}
	})
}

// A node's clock was a year ahead for a moment, and the ring's time with it. Nodes join all the same, and tokens end as they should.
func TestJoinAfterAClockWasAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1})
		defer ring.Close()
		a := ring.Found("a1", "a")
		a.Clock.Set(365 * 24 * time.Hour)
		if _, err := a.Node().Member().CreateToken(t.Context(), a.Node().Member().System(), "b", time.Hour); err != nil {
			t.Fatal(err)
		}
		a.Clock.Set(0)
		if _, err := ring.TryJoin(t.Context(), "b1", "b"); err != nil {
			t.Error(err)
		}
		token, err := a.Node().Member().CreateToken(t.Context(), a.Node().Member().System(), "c", time.Minute)
		if err != nil || time.Until(token.Expires) > time.Minute {
			t.Fatalf("a token until %s, %v", token.Expires, err)
		}
		time.Sleep(2 * time.Minute)
		c := ring.add("c1", "c")
		if _, err := member.Join(t.Context(), c.Config(), c.Env(), member.JoinRequest{Token: token, NodeName: "c1", Site: "c"}); !errors.Is(err, config.ErrToken) {
			t.Errorf("join with a token that has ended: got %v, want ErrToken", err)
		}
	})
}
