//go:build long && linux

package main

import (
	"context"
	"testing"
	"time"
)

const memoryLimit = 512 << 20

// F44: three nodes that may have 512 MiB each take and give a multi-frame larger than that.
func TestChaosF44MemoryLimit(t *testing.T) {
	parallelInCI(t)
	size := int64(memoryLimit + 16<<20)
	if *chaosLong {
		size = 4<<30 - 1<<20 // a native element can be no longer: its length has 32 bits
	}
	plan := seats(3, 1)
	groups := map[string]*memoryGroup{}
	for i := range plan {
		g := newMemoryGroup(t, "limit-"+plan[i].id, memoryLimit)
		groups[plan[i].id], plan[i].cgroup = g, g.dir
	}
	f := startFleet(t, plan)
	big := newBigInstance(1, size)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	for _, n := range f.nodes {
		resetRSS(t, n.PID)
	}
	if err := storeBig(ctx, f.nodes[0], big); err != nil {
		t.Fatalf("store: %v\n%s", err, f.logs())
	}
	for _, n := range f.nodes[1:] { // one of them holds no copy
		f.awaitStudy(n, big.study)
		if err := getBig(ctx, n, big); err != nil {
			t.Errorf("get at %s: %v", n.ID, err)
		}
	}
	if err := f.nodes[1].admin().Seal(ctx, big.study); err != nil {
		t.Errorf("seal: %v", err)
	}
	for _, n := range f.nodes {
		peak := peakRSS(t, n.PID)
		t.Logf("%s: %d MB resident at most, %d killed", n.ID, peak>>20, groups[n.ID].killed())
		if peak > nodeRSSMax || groups[n.ID].killed() > 0 {
			t.Errorf("%s: %d MB resident, want at most %d; %d processes killed", n.ID, peak>>20, nodeRSSMax>>20, groups[n.ID].killed())
		}
	}
}
