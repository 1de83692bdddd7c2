package repair

import (
	"context"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// diskFill is how full nodes are with shards.
type diskFill struct {
	held, room int64 // room: held and free
}

func (f diskFill) part() float64 { return float64(f.held) / float64(f.room) }

// leveling is what moves although it is safe where it is.
type leveling struct {
	shards int // in the whole ring
	bytes  int64
	jobs   []repairJob // what this node takes of them, up to repairJobsMax
}

func (l *leveling) add(job repairJob, weight catalog.PackTotals, here bool) {
	l.shards += int(weight.Packs)
	l.bytes += weight.ShardBytes
	if here && len(l.jobs) < repairJobsMax {
		l.jobs = append(l.jobs, job)
	}
}

// level adds shards that nodes take from fuller ones when they are much emptier than the ring: they are
// new, or have larger disks. No more moves than makes them as full as the ring. held is what each node has.
func (r *Repairer) level(ctx context.Context, v *ringView, held map[place.NodeID]int64, moves *leveling) error {
	r.onlyLevels = moves.shards == 0
	nodes := map[place.NodeID]diskFill{}
	var ring diskFill
	for _, n := range v.nodes {
		if !n.Data || n.Free <= 0 {
			continue
		}
		f := diskFill{held[n.ID], held[n.ID] + n.Free}
		nodes[n.ID] = f
		ring.held, ring.room = ring.held+f.held, ring.room+f.room
	}
	if ring.held == 0 {
		return nil
	}
	mean := ring.part()
	var light []place.NodeID
	want := map[place.NodeID]int64{}  // what those have below the mean
	spare := map[place.NodeID]int64{} // what others have above it
	for _, n := range v.nodes {
		f, known := nodes[n.ID]
		switch {
		case !known:
		case f.part() > mean:
			spare[n.ID] = f.held - int64(mean*float64(f.room))
		case f.part() < mean-levelMargin && n.Live && !n.Cordoned && !n.Paused:
			light = append(light, n.ID)
			want[n.ID] = int64(mean*float64(f.room)) - f.held
		}
	}
	if len(light) == 0 {
		return nil
	}
	before, seen := moves.shards, int64(0)
	for p, err := range r.sampler.some(ctx, r.cfg.Catalog) {
		if err != nil {
			return err
		}
		seen++
		size, to := shardBytes(p), place.Rendezvous(p.ID[:], light)[0]
		if want[to] < size || r.plan(p, v).away > 0 {
			continue
		}
		for i, slot := range p.Placement {
			if spare[slot.Node] >= size && len(v.lighter(p, i, to)) > 0 {
				moves.add(repairJob{pack: p.ID, index: i, margin: p.Geometry.M, from: slot.Node}, catalog.TotalsOf(p), to == r.self)
				spare[slot.Node] -= size
				want[to] -= size
				break
			}
		}
	}
	if seen == r.sampler.limit() && moves.shards > before { // the other packs will supply the rest
		mean := max(1, moves.bytes/int64(moves.shards))
		for _, bytes := range want {
			moves.shards, moves.bytes = moves.shards+int(bytes/mean), moves.bytes+bytes
		}
	}
	return nil
}

// heldBytes returns the bytes of shards on each node and on each disk.
func (r *Repairer) heldBytes(ctx context.Context) (map[place.NodeID]int64, map[place.DiskID]int64, error) {
	loads, err := catalog.DiskLoads(ctx, r.cfg.Catalog.Reader)
	nodes, disks := map[place.NodeID]int64{}, map[place.DiskID]int64{}
	for slot, load := range loads {
		nodes[slot.Node] += load.Bytes
		disks[slot.Disk] += load.Bytes
	}
	return nodes, disks, err
}

// levelDisks returns shards that this node moves from its fuller disks to one that is much emptier, because it was added: the first disk is
// relieved so too, which the journal needs. Nobody else has a part in that. held is what each disk has.
func (r *Repairer) levelDisks(ctx context.Context, v *ringView, held map[place.DiskID]int64) (jobs []repairJob, err error) {
	self := v.by[r.self]
	if len(self.Disks) < 2 || !self.Live || self.Draining {
		return nil, nil
	}
	disks := map[place.DiskID]*diskFill{}
	var all diskFill
	for _, d := range self.Disks {
		if !d.Leaving && d.Free > 0 {
			f := diskFill{held[d.ID], held[d.ID] + d.Free}
			disks[d.ID], all.held, all.room = &f, all.held+f.held, all.room+f.room
		}
	}
	if all.held == 0 {
		return nil, nil
	}
	var to place.DiskID
	for _, d := range self.Disks { // in their order, that each look finds the same one
		if f := disks[d.ID]; f != nil && f.part() < all.part()-levelMargin && (to.IsZero() || f.part() < disks[to].part()) {
			to = d.ID
		}
	}
	if to.IsZero() {
		return nil, nil
	}
	want := int64(all.part()*float64(disks[to].room)) - disks[to].held
	for p, err := range r.sampler.some(ctx, r.cfg.Catalog) {
		if err != nil {
			return nil, err
		}
		size := shardBytes(p)
		if want < size || len(jobs) == repairJobsMax {
			break
		}
		for i, slot := range p.Placement {
			if d := disks[slot.Disk]; d != nil && d.part() > all.part() {
				jobs = append(jobs, repairJob{pack: p.ID, index: i, margin: p.Geometry.M, disk: to})
				d.held -= size
				want -= size
			}
		}
	}
	return jobs, nil
}

// lighter returns the move of shard i to a node, if that has none of the pack's and the pack survives as much with it there.
func (v *ringView) lighter(p *catalog.Pack, i int, to place.NodeID) []place.Move {
	n := v.by[to]
	if place.Held(p.Placement, to) > 0 || !v.reserve.Allows(n, shardBytes(p)) {
		return nil
	}
	if m := (place.Move{Index: i, To: n.Slot(p.ID[:], i)}); !v.weakens(p, m) {
		return []place.Move{m}
	}
	return nil
}
