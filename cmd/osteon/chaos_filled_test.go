//go:build full && long && linux

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
)

// A filledFleet has three sites with the default settings. Each node is on a small file system.
type filledFleet struct {
	*fleet
	volumes []*volume
	bytes   int64 // of each volume
	studies int
}

// loadedBytes is the size of a volume under load. In 85 seconds the load sends about 160 MB, of which
// each node must keep a copy. A volume of volumeBytes has less than that left for images.
const loadedBytes = 4 * volumeBytes

func startFilledFleet(t *testing.T, perSite int, bytes int64) *filledFleet {
	needNamespaces(t)
	needLoopMounts(t)
	dir, plan, f := t.TempDir(), seats(3, perSite), &filledFleet{bytes: bytes}
	for i := range plan {
		f.volumes = append(f.volumes, newVolumeOf(t, filepath.Join(dir, plan[i].id), bytes))
		plan[i].configure = func(c *config.Config, _ *host) { c.Seal.Quiet = 0 }
	}
	f.fleet = startFleetIn(t, dir, plan)
	return f
}

func filledStudy(number int) instance { return noiseInstance(number, 1, 1, 4<<20, uint64(number)) }

// scan stores and seals studies at the nodes in turn. Each must survive the loss of a site.
func (f *filledFleet) scan(studies int, at ...*testNode) {
	f.t.Helper()
	for i := range studies {
		f.studies++
		n, in := at[i%len(at)], filledStudy(f.studies)
		f.mustStore(n, in)
		if err := n.admin().Seal(f.t.Context(), in.study); err != nil {
			f.t.Fatal(err)
		}
		if r := f.awaitStudy(n, in.study); !r.Survives.Data.Meets(place.SurviveSite) {
			f.t.Fatalf("study %d survives %s", f.studies, r.Survives.Data)
		}
	}
}

// fill adds ballast until each first disk is 80 % full. Hot copies give way, so they count as free.
func (f *filledFleet) fill() {
	for i, v := range f.volumes {
		for left := 20 - 100*journalBytes(f.t, f.nodes[i])/f.bytes; ; {
			v.fill(uint64(max(left, 7))) // the node evicts up to 10 %
			if left >= 7 {
				break
			}
			before := journalBytes(f.t, f.nodes[i])
			v.command("sh", "-c", `mv "$0" "$0.$$"`, filepath.Join(v.dir, "ballast"))
			f.eventually("hot copies give way", func() bool {
				f.mustStore(f.nodes[i], noiseInstance(0, i+1, int(before), 100, 1))
				return journalBytes(f.t, f.nodes[i]) < before
			})
			left = 20 - 100*journalBytes(f.t, f.nodes[i])/f.bytes
		}
	}
}

// wantCare waits until repair has run out of room. The nodes must then store, seal and serve.
func (f *filledFleet) wantCare(studies int, at ...*testNode) {
	f.t.Helper()
	for _, n := range at {
		s := f.awaitStatus(n, "has rebuilt all that fits", func(s health.Status) bool { return s.Repair.NoRoom > 0 && s.Repair.Here == 0 })
		f.t.Logf("%s rebuilt %d shards; %d wait for %d MB", n.ID, s.Repair.Made, s.Repair.NoRoom, s.Repair.NoRoomBytes>>20)
	}
	f.scan(studies, at...)
	for number := range f.studies {
		f.checkReadable(at[number%len(at)], filledStudy(number+1))
	}
}

func TestChaosSiteDownWithFilledDisks(t *testing.T) {
	f := startFilledFleet(t, 2, volumeBytes)
	f.scan(250, f.nodes...) // a half of each node's shards is more than the room for images
	f.fill()
	f.kill(f.site("c")...)
	time.Sleep(10 * time.Minute) // repair.grace
	f.wantCare(8, append(f.site("a"), f.site("b")...)...)
}

func TestChaosLargeDiskLost(t *testing.T) {
	f := startFilledFleet(t, 1, volumeBytes)
	a, large := f.members["a1"], newVolume(t, filepath.Join(f.dir, "large"))
	t.Cleanup(func() { f.kill(a.testNode) }) // before the volume is unmounted
	f.osteon(a, "disk", "add", large.dir, "--dir", a.Dir)
	f.scan(100, f.nodes...)
	f.volumes = f.volumes[:1]
	f.fill()
	large.cut()
	f.wantCare(45, a.testNode) // their shards do not fit either
}

// awaitWarning waits until a node's status has a warning with a text, or no longer has one.
func (f *filledFleet) awaitWarning(n *testNode, text string, want bool) {
	f.t.Helper()
	f.awaitStatus(n, "has the right warnings about: "+text, func(s health.Status) bool {
		return want == slices.ContainsFunc(s.Problems, func(p health.Problem) bool { return strings.Contains(p.Found, text) })
	})
}

// rideOut breaks the leader's network under load. No request may fail at any node, neither then nor
// when the network is mended. meanwhile runs once the ring has warned.
func (f *filledFleet) rideOut(t *testing.T, warning string, damage, meanwhile, mend func(leader *testNode)) {
	f.scan(6, f.nodes...)
	f.fill()
	f.row(t, 100, func(r *fault) {
		leader, at := f.leader(f.nodes), time.Now()
		damage(leader)
		f.awaitWarning(leader, warning, true)
		f.scan(3, f.nodes...)
		for _, n := range f.nodes {
			for number := range f.studies {
				f.checkReadable(n, filledStudy(number+1))
			}
			f.awaitStatus(n, "is ready, and sees all nodes", func(s health.Status) bool {
				return s.Ready && !slices.ContainsFunc(s.Nodes, func(n health.NodeStatus) bool { return !n.Live })
			})
		}
		meanwhile(leader)
		mend(leader)
		mended := time.Now()
		f.awaitWarning(leader, warning, false)
		r.keep(mended, 25*time.Second, time.Minute) // until the tunnels have closed
		r.storm(at)
	})
}

func TestChaosLinkLostWithFilledDisks(t *testing.T) {
	f := startFilledFleet(t, 1, loadedBytes)
	f.rideOut(t, "relays their traffic",
		func(n *testNode) { f.cut([]*testNode{n}, others(f.nodes, n)[:1]) },
		func(n *testNode) {
			f.eventually("the third site leads", func() bool { return f.leader(f.nodes) == others(f.nodes, n)[1] })
		},
		func(*testNode) { f.heal() })
}

func TestChaosUDPLostWithFilledDisks(t *testing.T) {
	const wall = `table inet wall {
		chain in { type filter hook input priority 0; meta l4proto udp drop; }
	}
	`
	f := startFilledFleet(t, 1, loadedBytes)
	nft := func(n *testNode, rules string) { f.members[n.ID].host.must(t, rules, "nft", "-f", "-") }
	f.rideOut(t, "UDP is blocked",
		func(n *testNode) {
			nft(n, wall)
			for _, other := range others(f.nodes, n) {
				nft(other, strings.Replace(wall, "meta", "ip saddr "+f.members[n.ID].host.address+" meta", 1))
			}
		},
		func(n *testNode) {
			c, err := n.admin().Doctor(t.Context())
			if err != nil || !slices.ContainsFunc(c.Findings, func(f health.Finding) bool { return strings.Contains(f.Found, "uses TCP") }) {
				t.Errorf("doctor: got %+v, %v, want it to name the fallback", c.Findings, err)
			}
		},
		func(*testNode) {
			for _, n := range f.nodes {
				nft(n, "delete table inet wall\n")
			}
		})

	// A new node that receives no UDP joins, and stores.
	f.enrolConfig(seat{id: "d1", site: "d"})
	d := f.members["d1"]
	t.Cleanup(func() { f.kill(d.testNode) }) // before its namespace closes
	nft(d.testNode, wall)
	f.osteon(d, "join", newToken(t, f.nodes[0]), "--config", d.Dir+".yaml", "--name", d.ID, "--site", d.Site)
	f.startMember(d)
	f.awaitReady(d.testNode)
	f.scan(1, d.testNode)
}

// The leader's file system takes no write for 30 seconds, as in a storage failover. The other nodes
// refuse nothing, and the same process serves again afterwards.
func TestChaosStorageFailover(t *testing.T) {
	f := startFilledFleet(t, 1, loadedBytes)
	f.scan(6, f.nodes...)
	f.fill()
	f.row(t, 100, func(r *fault) {
		n, at := f.leader(f.nodes), time.Now()
		v, rest := f.volumes[slices.Index(f.nodes, n)], others(f.nodes, n)
		r.load.expect(false, n)
		v.command("fsfreeze", "--freeze", v.dir)
		thaw := sync.OnceFunc(func() { v.command("fsfreeze", "--unfreeze", v.dir) })
		defer thaw()
		r.within("the ring decides without "+n.ID, r.decides(at, rest[0]), 2*oneWayMax, at)
		time.Sleep(time.Until(at.Add(30 * time.Second)))
		thaw()
		f.awaitReady(n)
		f.scan(3, f.nodes...)
		f.awaitStatus(n, "has no failed disk and no damage", func(s health.Status) bool {
			return !slices.ContainsFunc(s.Problems, func(p health.Problem) bool { return p.Health == health.HealthBad })
		})
	})
}
