package safety

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// roomUnknown stands for the room of a node that has not reported any. It exceeds every archive.
const roomUnknown = 1 << 53

// A Rewrite estimates the resealing that follows when the ring gives up a node's place. It goes by
// a sample of the packs.
type Rewrite struct {
	Packs int64 `json:"packs"`
	// Bytes is the size of the new shards, and Frees that of the old ones at the remaining nodes.
	Bytes int64 `json:"bytes"`
	Frees int64 `json:"frees"`
	// Needs is the growth at those nodes, including the shards that only move.
	Needs int64 `json:"needs"`
	// Room is the free space that the remaining nodes have outside their reserve.
	Room int64 `json:"room"`
	// Lacks is the part of Needs that does not fit at its nodes. LacksAt names them.
	Lacks   int64    `json:"lacks,omitempty"`
	LacksAt []string `json:"lacks_at,omitempty"`
}

// A resealing sums up the work for the sample packs that lose a shard.
type resealing struct {
	nodes  []place.Node // as if all were up and had some room
	stays  map[place.NodeID]bool
	growth map[place.NodeID]float64

	lostShards, lostBytes, packs, written, freed float64
}

// add counts a pack that is to survive want.
func (r *resealing) add(p catalog.Pack, away []int, want place.Survive) {
	shard, old := float64(catalog.TotalsOf(&p).ShardBytes), p.Placement
	r.lostShards, r.lostBytes = r.lostShards+float64(len(away)), r.lostBytes+shard*float64(len(away))
	p.Placement = slices.Clone(old)
	for _, m := range place.Moves(p.Geometry, old, away, r.nodes, p.ID[:]) {
		p.Placement[m.Index] = m.To
	}
	size, plan := shard, place.Plan{Placement: p.Placement}
	if anew, err := place.Choose(r.nodes, want, p.ID[:]); err == nil && seal.WouldReseal(p, anew, r.nodes) {
		size, plan = shard*float64(p.Geometry.K)/float64(anew.Geometry.K), anew
		r.packs++
		r.written += size * float64(plan.Geometry.N())
		r.freed += shard * float64(len(old)-len(away))
	}
	for _, slot := range old {
		r.growth[slot.Node] -= shard
	}
	for _, slot := range plan.Placement {
		r.growth[slot.Node] += size
	}
}

// rewriteWithout returns the cost of giving up a node's place, or nil if no pack is resealed.
func (as *Assessor) rewriteWithout(ctx context.Context, id place.NodeID) (*Rewrite, error) {
	now := slices.DeleteFunc(slices.Clone(as.topo.Places()), func(n place.Node) bool { return n.ID == id })
	sum := resealing{nodes: allUp(now), stays: map[place.NodeID]bool{}, growth: map[place.NodeID]float64{}}
	for i, n := range now { // an outage or a full disk only puts the work off
		if sum.stays[n.ID] = !n.Draining; n.Free == place.NoRoom {
			sum.nodes[i].Free++
		}
	}
	packs, err := as.sample(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range packs {
		var away []int
		for i, slot := range p.Placement {
			if !sum.stays[slot.Node] {
				away = append(away, i)
			}
		}
		if len(away) == 0 {
			continue
		}
		want, err := as.wantedOf(ctx, p.Study)
		if err != nil {
			return nil, err
		}
		sum.add(*p, away, want)
	}
	if sum.packs == 0 {
		return nil, nil
	}
	loads, err := catalog.DiskLoads(ctx, as.cat.Reader)
	if err != nil {
		return nil, err
	}
	var byCount, byBytes float64 // how many packs and bytes each sampled one stands for
	for slot, load := range loads {
		if !sum.stays[slot.Node] {
			byCount, byBytes = byCount+float64(load.Shards)/sum.lostShards, byBytes+float64(load.Bytes)/max(1, sum.lostBytes)
		}
	}
	r := &Rewrite{Packs: int64(math.Round(sum.packs * byCount)), Bytes: int64(sum.written * byBytes), Frees: int64(sum.freed * byBytes)}
	reserve := as.reserve(ctx, now)
	for _, n := range now {
		if !n.Data || n.Cordoned {
			continue
		}
		needs := max(0, int64(sum.growth[n.ID]*byBytes))
		if r.Needs += needs; !n.Live { // its room is not known
			continue
		}
		room := max(0, cmp.Or(n.Free, roomUnknown)-reserve[n.ID])
		if r.Room += room; needs > room {
			r.Lacks, r.LacksAt = r.Lacks+needs-room, append(r.LacksAt, n.Name)
		}
	}
	return r, nil
}

// LackOfRoom says why repair could not empty a disk of a node, or the whole node if disk is zero.
// It returns nothing if the shards fit, together with those that are already being moved.
func (as *Assessor) LackOfRoom(ctx context.Context, node place.NodeID, disk place.DiskID) ([]string, error) {
	m, err := as.model(ctx, as.topo.Placed())
	if err != nil {
		return nil, err
	}
	var holds int64
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if n.Paused = false; n.ID != node { // maintenance only puts the work off
			continue
		}
		if disk.IsZero() {
			n.Cordoned, n.Draining, holds = true, true, m.Held[n.Disk]
		}
		for d, one := range n.Disks {
			if disk.IsZero() || one.ID == disk {
				holds += m.Held[one.ID]
			}
			if one.ID == disk && !one.Leaving {
				n.Free, n.Disks[d].Leaving = min(n.Free, max(place.NoRoom, n.Free-one.Free)), true
			}
		}
	}
	if needs, lacks := m.Emptying(); holds > 0 && lacks >= 1 {
		return []string{lack(int64(needs), int64(lacks))}, nil
	}
	return nil, nil
}

func lack(needs, lacks int64) string {
	return fmt.Sprintf("the shards need %d MB, but the disks that can take them have room for %d MB "+
		"besides the space kept for new images", needs/1e6+1, (needs-lacks)/1e6)
}
