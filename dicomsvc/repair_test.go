package dicomsvc_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/repair"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// shardFiles returns the shards on a node's disk.
func (m *member) shardFiles() []string {
	m.t.Helper()
	files, err := filepath.Glob(filepath.Join(m.dir, "shards", "??", "??", "*.shard"))
	if err != nil {
		m.t.Fatal(err)
	}
	return files
}

// holders returns the nodes that have shards of a study's only pack, by the catalog of m.
func (m *member) holders(study string) (nodes []*member) {
	m.t.Helper()
	packs, err := m.cat.Packs(context.Background(), study)
	if err != nil || len(packs) != 1 {
		m.t.Fatalf("%d packs, %v", len(packs), err)
	}
	for _, n := range m.c.nodes {
		if place.Held(packs[0].Placement, n.place.ID) > 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func has(nodes []*member, m *member) bool {
	for _, n := range nodes {
		if n == m {
			return true
		}
	}
	return false
}

// A copy that was made again elsewhere stays where it was, on a node that comes back, until every live node knows: one that is behind still reads it there.
func TestMovedShardsStayUntilAllKnow(t *testing.T) {
	t.Parallel()
	var ring atomic.Pointer[cluster]
	var mu sync.Mutex
	asked := map[place.NodeID]int{} // how often a node has looked whether all know
	c := newCluster(t, []string{"a", "a", "b", "b", "c", "c"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		self := cfg.Self
		cfg.Survive = func() place.Survive { return place.SurviveTwoSites } // three copies
		cfg.Repair.Grace = 100 * time.Millisecond
		cfg.Repair.Reached = func() uint64 {
			mu.Lock()
			asked[self]++
			mu.Unlock()
			least := ^uint64(0)
			for _, n := range ring.Load().nodes {
				if n.isUp() {
					least = min(least, n.cat.Applied())
				}
			}
			return least
		}
	})
	ring.Store(c)
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 300_000, "P1")
	c.nodes[0].mustPut(b)
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	was := c.nodes[0].holders("1.2.3")
	away := was[0]
	var reader, other *member // up all the time; neither has a copy at first
	for _, n := range c.nodes {
		if !has(was, n) {
			reader, other = other, n
		}
	}
	away.shut()
	eventually(t, "the copy is made again elsewhere", func() bool { return !has(other.holders("1.2.3"), away) })
	if now := other.holders("1.2.3"); len(now) != 3 {
		t.Errorf("%d nodes have a copy, want 3", len(now))
	}

	reader.lag(true)
	other.mustPut(object(t, "1.2.4", "1.2.4.1", "1.2.4.1.1", 1000, "P2")) // something that reader does not know
	eventually(t, "the offer is applied", func() bool { return other.archive.Backlog().Waiting() == 0 })
	away.start()
	eventually(t, "the node looks twice whether it may remove its copy", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return asked[away.place.ID] >= 2
	})
	if len(away.shardFiles()) != 1 {
		t.Error("the copy went while a live node may still look for it there")
	}
	reader.lag(false)
	reader.catchUp()
	eventually(t, "the copy is removed", func() bool { return len(away.shardFiles()) == 0 })
	eventually(t, "the ring knows that it is", func() bool {
		left, err := other.cat.LeftShards(context.Background(), away.place.ID)
		return err == nil && len(left) == 0
	})
	for _, n := range c.nodes {
		if got, err := n.fetch("1.2.3.1.1"); err != nil || !bytes.Equal(got, b) {
			t.Errorf("node %s reads %d bytes, %v", n.place.Name, len(got), err)
		}
	}
}

// A node comes back to a ring in which the node that has its copy now is dead: what it has may be the last, and stays until that one is back.
func TestMovedShardStaysWhileItsHolderIsAway(t *testing.T) {
	t.Parallel()
	var paused atomic.Bool
	var looks atomic.Int64 // how often a node with copies that moved away has looked whether they may go
	c := newCluster(t, []string{"a", "b", "c", "c"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Survive = func() place.Survive { return place.SurviveTwoSites } // three copies
		cfg.Repair.Grace = 100 * time.Millisecond
		cfg.Repair.Paused = paused.Load
		cfg.Repair.Reached = func() uint64 { looks.Add(1); return ^uint64(0) }
	})
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	first, second := c.nodes[2], c.nodes[3]
	if !has(c.nodes[0].holders("1.2.3"), first) {
		first, second = second, first
	}
	first.shut()
	eventually(t, "the copy is made again by the neighbour", func() bool { return has(c.nodes[0].holders("1.2.3"), second) })
	paused.Store(true) // else it moves back at once
	second.shut()
	first.start()
	before := looks.Load()
	eventually(t, "the node looks twice whether it may remove its copy", func() bool { return looks.Load() >= before+2 })
	if len(first.shardFiles()) != 1 {
		t.Error("the copy went although the node that has the other one is away")
	}
	second.start()
	eventually(t, "the copy is removed", func() bool { return len(first.shardFiles()) == 0 })
}

// What a node was to remove of a deleted study when it was removed itself is not waited for.
func TestRemovedNodesForgetDeadEncodes(t *testing.T) {
	t.Parallel()
	var removed atomic.Bool
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		inner := cfg.Topology
		cfg.Leads = func() bool { return true }
		cfg.Topology = func() []place.Node {
			nodes := inner()
			if removed.Load() {
				nodes = nodes[:2]
			}
			return nodes
		}
	})
	a, ctx := c.nodes[0], context.Background()
	a.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	if err := a.archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	gone := c.nodes[2]
	gone.shut()
	if err := a.archive.Delete(ctx, administrator, curate.Removal{Study: "1.2.3"}, "test", true); err != nil {
		t.Fatal(err)
	}
	waits := func(nodes int) func() bool {
		return func() bool {
			encodes, err := a.cat.Encodes(ctx)
			return err == nil && (len(encodes) == 1 && len(encodes[0].Forgotten) == nodes || len(encodes) == 0 && nodes == 3)
		}
	}
	eventually(t, "the nodes that are up have removed their shards", waits(2))
	node := catalog.PutNode{Node: catalog.Node{ID: gone.place.ID, Name: gone.place.Name, Site: gone.place.Site, State: catalog.NodeRemoved}}
	if _, _, err := a.cat.Do(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, node); err != nil {
		t.Fatal(err)
	}
	removed.Store(true)
	eventually(t, "nobody waits for the third", waits(3))
}

// A node that is new takes shards of old packs from the fuller ones until it is about as full as they are, and no more; none while a shard is away. A pack that
// is lost for good stops nothing.
func TestNewNodeTakesOldShards(t *testing.T) {
	t.Parallel()
	const disk = 1_000_000 // room for shards
	var joined, away, paused atomic.Bool
	var ring atomic.Pointer[cluster]
	c := newCluster(t, []string{"a", "b", "c", "c"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		inner := cfg.Topology
		cfg.Survive = func() place.Survive { return place.SurviveTwoSites } // three copies
		cfg.Repair.Paused = paused.Load
		cfg.Topology = func() []place.Node {
			nodes, joined, away := inner(), joined.Load(), away.Load() // in this order: nobody sees the new node before the other one is away
			for i := range nodes {
				nodes[i].Cordoned = i == 3 && !joined
				if i == 1 && away {
					nodes[i].Live, nodes[i].Paused = false, true // nothing of it is made again
				}
				if c := ring.Load(); c != nil {
					nodes[i].Free = max(1, disk-c.nodes[i].shardBytes())
				}
			}
			return nodes
		}
	})
	ring.Store(c)
	const studies = 8
	for i := range studies {
		study := fmt.Sprintf("1.2.%d", i)
		c.nodes[0].mustPut(object(t, study, study+".1", study+".1.1", 100_000, "P1"))
		c.settled()
		if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), study); err != nil {
			t.Fatal(err)
		}
	}
	c.nodes[0].mustPut(object(t, "1.3", "1.3.1", "1.3.1.1", 100_000, "P1"))
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.3"); err != nil {
		t.Fatal(err)
	}
	c.losePack("1.3")
	old, fresh := c.nodes[2], c.nodes[3]
	if n := len(old.shardFiles()); n != studies || len(fresh.shardFiles()) != 0 {
		t.Fatalf("%d and %d shards at site c, want all at the old node", n, len(fresh.shardFiles()))
	}
	away.Store(true)
	joined.Store(true)
	eventually(t, "the new node sees that shards are away", func() bool { return fresh.archive.Repairer().Status().Resting > 0 })
	began := time.Now()
	eventually(t, "it looks what to do", func() bool { return fresh.archive.Repairer().Status().At.After(began) })
	if s := fresh.archive.Repairer().Status(); s.Resting != studies || s.Here != 0 {
		t.Errorf("the new node is to take %d shards while %d are away, want none while %d are", s.Here, s.Resting, studies)
	}
	var all int64
	for _, n := range c.nodes {
		all += n.shardBytes()
	}
	over, shard := old.shardBytes()-all/int64(len(c.nodes)), all/(3*studies)
	paused.Store(true)
	away.Store(false)
	var left repair.Status
	eventually(t, "another node knows what is to move", func() bool { left = c.nodes[1].archive.Repairer().Status(); return left.Level > 0 })
	if left.LevelBytes <= 0 || left.LevelBytes > over+shard || left.MostLevelBytes < left.LevelBytes || left.LevelSince.IsZero() {
		t.Errorf("%+v are to move, want no more than %d bytes", left, over+shard)
	}
	paused.Store(false)
	// The ring is full by three fifths, so the old node gives what it has beyond that; the other sites give nothing, since two copies of a pack at one
	// site survive less.
	eventually(t, "shards move to the new node", func() bool { return len(fresh.shardFiles()) >= 1 })
	eventually(t, "the old node has no shard that the new one has", func() bool { return len(old.shardFiles())+len(fresh.shardFiles()) == studies })
	eventually(t, "nothing more is to move", func() bool {
		return fresh.archive.Repairer().Status().Here == 0 && c.nodes[1].archive.Repairer().Status().Level == 0
	})
	var moved int64
	for _, n := range c.nodes {
		moved += n.archive.Repairer().Status().MadeBytes
	}
	if moved == 0 || moved > over+shard {
		t.Errorf("%d bytes moved, want no more than the %d by which the old node was fuller than the ring, and one shard of %d", moved, over, shard)
	}
	if a, b := len(c.nodes[0].shardFiles()), len(c.nodes[1].shardFiles()); a != studies || b != studies {
		t.Errorf("the other sites have %d and %d shards, want all %d", a, b, studies)
	}
}

// losePack has the only pack of a study be at nodes that there are not.
func (c *cluster) losePack(study string) {
	c.t.Helper()
	p := c.nodes[0].packsOf(study)[0]
	lost := catalog.Relocate{Pack: p.ID, Encode: p.Encode, Generation: p.Generation}
	for i := range p.Placement {
		lost.Moves = append(lost.Moves, catalog.ShardMove{Index: i, To: place.Slot{Node: place.NodeID{byte(i + 1)}, Disk: place.DiskID{byte(i + 1)}, Site: p.Placement[i].Site}})
	}
	if results, _, err := c.nodes[0].cat.Do(context.Background(), anyone, lost); err != nil || results[0].Err() != nil {
		c.t.Fatalf("lose a pack: %+v, %v", results, err)
	}
	for _, m := range c.nodes {
		for _, f := range m.shardFiles() {
			if strings.Contains(f, hex.EncodeToString(p.Encode[:])) {
				if err := os.Remove(f); err != nil {
					c.t.Fatal(err)
				}
			}
		}
	}
}

// A disk that is new to a node takes old shards from its fuller ones until it is about as full as they are, and no more. One that is retired gives what it
// has, once.
func TestNewDiskTakesOldShards(t *testing.T) {
	t.Parallel()
	const size = 1_500_000 // of each disk, for shards
	second := erasure.Disk{Dir: t.TempDir()}
	second.ID, _ = place.NewDiskID(rand.Reader)
	second.Mark = filepath.Join(second.Dir, "mark")
	if err := os.WriteFile(second.Mark, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	other := &member{t: t, dir: second.Dir}
	var added, retired atomic.Bool
	var ring atomic.Pointer[cluster]
	c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		inner := cfg.Topology
		cfg.Topology = func() []place.Node {
			nodes := inner()
			if added.Load() {
				nodes[0].Disks = []place.Disk{{ID: nodes[0].Disk, Free: size - ring.Load().nodes[0].shardBytes()}, {ID: second.ID, Free: size - other.shardBytes(), Leaving: retired.Load()}}
			}
			return nodes
		}
	})
	ring.Store(c)
	const studies = 8
	first := c.nodes[0]
	for i := range studies {
		study := fmt.Sprintf("1.2.%d", i)
		first.mustPut(object(t, study, study+".1", study+".1.1", 100_000, "P1"))
		c.settled()
		if err := first.archive.Sealer().SealNow(context.Background(), study); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(first.shardFiles()); n != studies {
		t.Fatalf("%d shards, want %d", n, studies)
	}
	if err := first.archive.Store().AddDisk(second); err != nil {
		t.Fatal(err)
	}
	moved := func() int64 { return first.archive.Repairer().Status().MadeBytes }
	over := first.shardBytes() / 2
	added.Store(true)
	eventually(t, "both disks have as much", func() bool { return len(other.shardFiles()) == studies/2 && len(first.shardFiles()) == studies/2 })
	eventually(t, "nothing more is to move", func() bool { return first.archive.Repairer().Status().Here == 0 })
	before := moved()
	if before == 0 || before > over {
		t.Errorf("%d bytes moved, want no more than the %d by which the old disk was fuller", before, over)
	}
	held := other.shardBytes()
	retired.Store(true)
	eventually(t, "the retired disk is empty", func() bool { return len(other.shardFiles()) == 0 && len(first.shardFiles()) == studies })
	eventually(t, "nothing is left to move", func() bool { return first.archive.Repairer().Status().Here == 0 })
	if after := moved() - before; after == 0 || after > held {
		t.Errorf("%d bytes moved off the retired disk, which had %d", after, held)
	}
}

// shardBytes is how much room the node's shards take.
func (m *member) shardBytes() (total int64) {
	for _, f := range m.shardFiles() {
		if info, err := os.Stat(f); err == nil {
			total += info.Size()
		}
	}
	return total
}
