package room

import (
	"math/rand/v2"
	"testing"

	"osteon/erasure/place"
)

func TestReserve(t *testing.T) {
	const free, capacity = 1 << 20, 10_000_000
	for _, tt := range []struct {
		name         string
		down         int
		perDay, want int64
	}{
		{"a new ring", 0, 0, 200_000},
		{"a half for each of 2+1", 0, 50_000, 350_000},
		{"a copy for each in an outage", 1, 50_000, 700_000},
		{"a migration", 1, 5_000_000, 1_000_000},
	} {
		var nodes []place.Node
		for i, site := range []place.SiteID{"a", "b", "c"} {
			nodes = append(nodes, place.Node{ID: place.NodeID{byte(i + 1)}, Site: site, Data: true, Live: i >= tt.down, Free: free})
		}
		d := Demand{PerDay: tt.perDay, Held: map[place.DiskID]int64{{}: capacity - free}}
		r, n := d.Reserve(nodes, place.SurviveSite), nodes[2]
		if r[n.ID] != tt.want || !r.Allows(n, free-tt.want) || r.Allows(n, free-tt.want+1) {
			t.Errorf("%s: got a reserve of %d, want %d and the rest allowed", tt.name, r[n.ID], tt.want)
		}
	}
}

func TestShardsNeverCostAStore(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		d := Disk{Total: 1000 << rng.IntN(40), IsFirst: true}
		d.Free = d.Total/7 + rng.Int64N(d.Total/2)
		if d.Free -= d.ForShards(); !d.TakesImages() || d.ForShards() != place.NoRoom {
			t.Fatalf("%+v: want room for images alone", d)
		}
		d.Unsealed, d.Free = d.Total/5, d.Total/25
		if d.TakesImages() || d.ForShards() == place.NoRoom {
			t.Fatalf("%+v: want room to seal a full journal", d)
		}
	}
}

// A burst of images turns into hot copies faster than they are evicted.
func TestHotCopiesDoNotMakeADiskFull(t *testing.T) {
	d := Disk{Total: 1000 << 20, Free: 110 << 20, Hot: 40 << 20, IsFirst: true}
	if got := d.ForShards(); got != 30<<20 {
		t.Errorf("got room for %d bytes, want that of the hot copies above the journal's room", got)
	}
}
