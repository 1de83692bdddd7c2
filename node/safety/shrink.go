package safety

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/erasure/room"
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

// A resealing follows the sample packs that lose a shard. Each sampled byte stands for scale bytes.
type resealing struct {
	nodes        []place.Node // as if all were up
	scale        float64
	room, growth map[place.NodeID]float64

	packs, written, freed float64
}

// takers returns the nodes, with place.NoRoom for those that lack room for a shard.
func (r *resealing) takers(shard float64) []place.Node {
	nodes := slices.Clone(r.nodes)
	for i, n := range nodes {
		if r.growth[n.ID]+shard > r.room[n.ID] {
			nodes[i].Free = place.NoRoom
		}
	}
	return nodes
}

// add counts a pack that is to survive want. A full node is passed over if another one does as well.
func (r *resealing) add(p catalog.Pack, away []int, want place.Survive) {
	shard, old := r.scale*float64(catalog.TotalsOf(&p).ShardBytes), p.Placement
	for _, slot := range old {
		r.growth[slot.Node] -= shard
	}
	p.Placement = place.Moved(old, place.Moves(p.Geometry, old, away, r.nodes, p.ID[:])...)
	size, slots := shard, p.Placement
	if plan, err := place.Choose(r.nodes, want, p.ID[:]); err == nil && seal.WouldReseal(p, plan, r.nodes) {
		size, slots = shard*float64(p.Geometry.K)/float64(plan.Geometry.K), plan.Placement
		other, err := place.Choose(room.Placeable(r.takers(size)), plan.Wanted, p.ID[:])
		if err == nil && other.Geometry == plan.Geometry && other.Survives.Meets(plan.Survives) {
			slots = other.Placement
		}
		r.packs++
		r.written += size * float64(len(slots))
		r.freed += shard * float64(len(old)-len(away))
	}
	for _, slot := range slots {
		r.growth[slot.Node] += size
	}
}

// rewriteWithout returns the cost of giving up a node's place, or nil if no pack is resealed.
func (as *Assessor) rewriteWithout(ctx context.Context, id place.NodeID) (*Rewrite, error) {
	now := slices.DeleteFunc(slices.Clone(as.topo.Places()), func(n place.Node) bool { return n.ID == id })
	sum := resealing{nodes: allUp(now), room: map[place.NodeID]float64{}, growth: map[place.NodeID]float64{}}
	stays, reserve := map[place.NodeID]bool{}, as.reserve(ctx, now)
	for i, n := range now {
		stays[n.ID], sum.room[n.ID] = !n.Draining, float64(max(0, cmp.Or(n.Free, roomUnknown)-reserve[n.ID]))
		if n.Free == place.NoRoom { // a full disk only puts the work off
			sum.nodes[i].Free++
		}
	}
	packs, err1 := as.sample(ctx)
	loads, err2 := catalog.DiskLoads(ctx, as.cat.Reader)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	var all, sampled catalog.DiskLoad
	for slot, load := range loads {
		if !stays[slot.Node] {
			all.Shards, all.Bytes = all.Shards+load.Shards, all.Bytes+load.Bytes
		}
	}
	away := make([][]int, len(packs))
	for n, p := range packs {
		for i, slot := range p.Placement {
			if !stays[slot.Node] {
				away[n] = append(away[n], i)
				sampled.Shards, sampled.Bytes = sampled.Shards+1, sampled.Bytes+catalog.TotalsOf(p).ShardBytes
			}
		}
	}
	sum.scale = float64(all.Bytes) / float64(max(1, sampled.Bytes))
	for n, p := range packs {
		if len(away[n]) == 0 {
			continue
		}
		want, err := as.wantedOf(ctx, p.Study)
		if err != nil {
			return nil, err
		}
		sum.add(*p, away[n], want)
	}
	if sum.packs == 0 {
		return nil, nil
	}
	r := &Rewrite{
		Packs: int64(math.Round(sum.packs * float64(all.Shards) / float64(sampled.Shards))),
		Bytes: int64(sum.written), Frees: int64(sum.freed),
	}
	for _, n := range now {
		if !n.Data || n.Cordoned {
			continue
		}
		needs, free := max(0, int64(sum.growth[n.ID])), int64(sum.room[n.ID])
		if r.Needs += needs; !n.Live { // its room is not known
			continue
		}
		if r.Room += free; needs > free {
			r.Lacks, r.LacksAt = r.Lacks+needs-free, append(r.LacksAt, n.Name)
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
