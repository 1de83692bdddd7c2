package safety

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// roomUnknown stands for the room of a node that has not reported any. It exceeds every archive.
const roomUnknown = 1 << 53

// A Rewrite estimates the resealing that follows when the ring gives up a node's place. It goes by
// the ring's level of protection, and ignores the rules for classes of studies.
type Rewrite struct {
	Packs int64 `json:"packs"`
	// Bytes is the size of the new shards, and Frees that of the old ones at the remaining nodes.
	Bytes int64 `json:"bytes"`
	Frees int64 `json:"frees"`
	// Needs is the growth at those nodes, including the shards that only move.
	Needs int64 `json:"needs"`
	// Room is the free space that the remaining nodes have outside their reserve.
	Room int64 `json:"room"`
}

// rewriteWithout returns the cost of giving up a node's place, or nil if no pack is resealed.
func (as *Assessor) rewriteWithout(ctx context.Context, id place.NodeID) (*Rewrite, error) {
	then := slices.DeleteFunc(slices.Clone(as.topo.Places()), func(n place.Node) bool { return n.ID == id })
	var r Rewrite
	for _, bytes := range as.roomForMoves(ctx, then, place.DiskID{}) {
		r.Room += bytes
	}
	stays := map[place.NodeID]bool{}
	for i, n := range then { // an outage or a full disk only puts the work off
		then[i].Live, then[i].Paused, then[i].Free = true, false, 0
		stays[n.ID] = !n.Draining
	}
	plan, err := place.Choose(then, as.policy.Wanted(then), nil)
	if err != nil {
		return nil, nil // no node is left, which the preflight reports
	}
	packs, err := catalog.GroupPacks(ctx, as.cat.Reader, catalog.Grouping{State: func(s place.Slot) any { return stays[s.Node] }})
	if err != nil {
		return nil, err
	}
	defer packs.Close()
	for _, g := range packs.Groups {
		var away []int
		p := *g.Sample
		for i, slot := range p.Placement {
			if !stays[slot.Node] {
				away = append(away, i)
			}
		}
		p.Placement = slices.Clone(p.Placement)
		for _, m := range place.Moves(p.Geometry, p.Placement, away, then, nil) {
			p.Placement[m.Index] = m.To
		}
		if len(away) > 0 && seal.WouldReseal(p, plan, then) {
			r.Packs += g.Packs
			r.Bytes += int64(float64(g.ShardBytes*int64(p.Geometry.K)) * plan.Geometry.Overhead())
			r.Frees += g.ShardBytes * int64(p.Geometry.N()-len(away))
		} else {
			r.Needs += g.ShardBytes * int64(len(away))
		}
	}
	if r.Packs == 0 {
		return nil, nil
	}
	r.Needs = max(0, r.Needs+r.Bytes-r.Frees)
	return &r, nil
}

// roomForMoves returns the bytes that repair may add to each node in service, apart from one disk.
func (as *Assessor) roomForMoves(ctx context.Context, nodes []place.Node, without place.DiskID) map[place.NodeID]int64 {
	rooms, reserve := map[place.NodeID]int64{}, as.reserve(ctx, nodes)
	for _, n := range nodes {
		if !n.Live || !n.Data || n.Cordoned {
			continue
		}
		if n.Free == 0 {
			n.Free = roomUnknown
		}
		for _, d := range n.Disks {
			if d.ID == without {
				n.Free -= d.Free
			}
		}
		rooms[n.ID] = max(0, n.Free-reserve[n.ID])
	}
	return rooms
}

// LackOfRoom says why repair could not empty a disk of a node, or the whole node if disk is zero.
// It returns nothing if the shards fit, together with those that are already being moved.
func (as *Assessor) LackOfRoom(ctx context.Context, node place.NodeID, disk place.DiskID) ([]string, error) {
	nodes := as.topo.Placed()
	then := slices.DeleteFunc(slices.Clone(nodes), func(n place.Node) bool { return n.ID == node && disk.IsZero() })
	rooms := as.roomForMoves(ctx, then, disk)
	type state struct{ asked, leaves, takes bool }
	stateOf := func(s place.Slot) state {
		_, takes := rooms[s.Node]
		asked := s.Node == node && (disk.IsZero() || s.Disk == disk)
		return state{asked, asked || slices.ContainsFunc(nodes, func(n place.Node) bool {
			return n.ID == s.Node && n.Live && (n.Draining || n.Leaves(s.Disk))
		}), takes}
	}
	packs, err := catalog.GroupPacks(ctx, as.cat.Reader, catalog.Grouping{State: func(s place.Slot) any { return stateOf(s) }})
	if err != nil {
		return nil, err
	}
	defer packs.Close()
	var own, all, pinned, room int64
	for _, g := range packs.Groups {
		isPinned := g.Sample.Geometry.K == 1 && !disk.IsZero() // no node takes a second whole copy
		for id := range rooms {
			isPinned = isPinned && place.Held(g.Sample.Placement, id) > 0
		}
		for _, slot := range g.Sample.Placement {
			s := stateOf(slot)
			if s.leaves {
				all += g.ShardBytes
			}
			if s.asked {
				own += g.ShardBytes
			}
			if s.asked && isPinned {
				pinned += g.ShardBytes
			}
		}
	}
	for _, bytes := range rooms {
		room += bytes
	}
	switch {
	case pinned > rooms[node]:
		return []string{lack("node", pinned, rooms[node])}, nil
	case own > 0 && all > room:
		return []string{lack("ring", all, room)}, nil
	}
	return nil, nil
}

func lack(owner string, needs, room int64) string {
	return fmt.Sprintf("the shards need %d MB, but the %s's other disks have room for %d MB "+
		"besides the space kept for new images", needs/1e6+1, owner, room/1e6)
}
