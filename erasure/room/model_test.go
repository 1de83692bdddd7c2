package room

import (
	"math"
	"math/rand/v2"
	"testing"

	"osteon/erasure/place"
)

const tb = 1 << 40

// ringOf returns equal nodes, each with the given terabytes of shards and of room. One arrives a day.
func ringOf(sites, perSite int, want place.Survive, held, free int64) Model {
	m := Model{Want: want, Demand: Demand{PerDay: tb, Held: map[place.DiskID]int64{}}}
	for i := range byte(sites * perSite) {
		n := place.Node{ID: place.NodeID{i + 1}, Disk: place.DiskID{i + 1}, Site: place.SiteID(rune('a' + int(i)%sites))}
		n.Live, n.Data, n.Free = true, true, max(place.NoRoom, free*tb)
		m.Nodes, m.Held[n.Disk] = append(m.Nodes, n), held*tb
	}
	for i := range byte(200) {
		plan, _ := place.Choose(m.Nodes, want, []byte{i})
		m.Packs = append(m.Packs, Pack{place.PackID{i}, plan.Geometry, plan.Placement, 1})
	}
	return m
}

func siteA(n place.Node) bool     { return n.Site == "a" }
func firstNode(n place.Node) bool { return n.ID[0] == 1 }

func TestStorableWithoutASite(t *testing.T) {
	draining, smallFirst := ringOf(4, 1, "site", 100, 800), ringOf(2, 2, "site", 750, 200)
	draining.Nodes[3].Draining, draining.Nodes[3].Cordoned = true, true
	uneven := ringOf(3, 2, "site", 375, 100) // a pack of 4+2 gains only if two nodes take a shard
	uneven.Nodes[1].Free, uneven.Nodes[2].Free, uneven.Nodes[4].Free = 400*tb, 30*tb, place.NoRoom
	if got := uneven.Without(siteA).Storable(true) / tb; got > 16 {
		t.Errorf("room for %.1f TB, although repair may fill the emptiest node first", got)
	}
	for i, n := range smallFirst.Nodes {
		smallFirst.Nodes[i].Disks = []place.Disk{{ID: n.Disk, Free: 2 * tb}}
	}
	for _, tt := range []struct {
		name      string
		ring      Model
		hasQuorum bool
		days      float64
	}{
		{"2+1 is not rebuilt, and new packs are two copies", ringOf(3, 1, "site", 750, 200), true, 200},
		{"3+3 is rebuilt down to the reserve", ringOf(3, 2, "", 375, 100), true, 14},
		{"3+3 is rebuilt whole", ringOf(3, 2, "", 100, 850), true, 800},
		{"less than the reserve is left", ringOf(3, 2, "", 945, 5), true, 5},
		{"90 days later", ringOf(3, 2, "", 915, 35).After(90), true, 5},
		{"full", ringOf(3, 2, "", 950, 0), true, 0},
		{"only the journals", ringOf(2, 2, "site", 750, 200), false, 200},
		{"only the first disks, later", smallFirst.After(401), false, 0},
		{"a witness keeps the seals going", smallFirst, true, 19},
		{"a drain takes its part", draining, true, 700},
	} {
		if got := tt.ring.Without(siteA).Storable(tt.hasQuorum) / tb; math.Abs(got-tt.days) > tt.days/50 {
			t.Errorf("%s: room for %.1f TB, want %.0f", tt.name, got, tt.days)
		}
	}
}

func TestRebuildCountsTheNodesThatCanTakeShards(t *testing.T) {
	for _, tt := range []struct {
		name string
		ring Model
		want Rebuild
	}{
		{"3+3 on six nodes", ringOf(3, 2, "", 40, 900), Rebuild{true, 40, 40, 40}},
		{"2+1 on three nodes", ringOf(3, 1, "site", 40, 900), Rebuild{true, 10, 40, 80}},
		{"copies with a spare node at the site", ringOf(2, 2, "site", 40, 900), Rebuild{false, 10, 40, 40}},
		{"the spare node lacks room", ringOf(2, 2, "site", 400, 100), Rebuild{true, 79, 400, 400}},
	} {
		r := tt.ring.Without(firstNode).Rebuild()
		got := Rebuild{r.NeedsHardware, math.Round(r.Paced / tb), math.Round(r.AtSite / tb), math.Round(r.OverLine / tb)}
		if math.Abs(got.Paced-tt.want.Paced) <= tt.want.Paced/20 {
			got.Paced = tt.want.Paced
		}
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

// Each image needs room at two sites, so no site can make up for all the others.
func TestNoMoreIsPromisedThanFits(t *testing.T) {
	rng := rand.New(rand.NewPCG(66, 5))
	for range 40 {
		m := ringOf(3+rng.IntN(3), 1+rng.IntN(3), "site", 500, 0).Without(siteA)
		var all, most int64
		bySite := map[place.SiteID]int64{}
		for i := range m.Nodes {
			if n := &m.Nodes[i]; n.Live {
				n.Free = max(place.NoRoom, rng.Int64N(8)*50*tb)
				bySite[n.Site] += n.Free
				all, most = all+n.Free, max(most, bySite[n.Site])
			}
		}
		if got := m.Storable(true); got > 1.001*float64(all-most) || got != m.Storable(true) {
			t.Errorf("%v: room for %g", bySite, got)
		}
	}
}

// The second node has much free space, but nearly all of it is its reserve.
func TestEmptyingUsesTheNodeThatHasRoom(t *testing.T) {
	m := ringOf(2, 3, "site", 100, 256)
	m.PerDay, m.Held[m.Nodes[2].Disk] = 100*tb, 2200*tb
	m.Nodes[0].Draining, m.Nodes[0].Cordoned = true, true
	if needs, lacks := m.Emptying(); lacks > 0 || math.Round(needs/tb) != 100 {
		t.Fatalf("%g of %g bytes find no room", lacks, needs)
	}
	m.Held[m.Nodes[4].Disk] = 2200 * tb
	if _, lacks := m.Emptying(); lacks < 78*tb || lacks > 83*tb {
		t.Errorf("two nodes have 21 TB outside their reserves, and %g bytes find no room", lacks)
	}
}
