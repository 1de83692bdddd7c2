package room

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"osteon/erasure/place"
)

// A Model is a ring as every forecast sees it. It runs the ring's own placement on sample packs.
// Its methods change nothing.
type Model struct {
	Nodes []place.Node
	Want  place.Survive
	Demand
	// Packs is a sample of the stored packs. Held gives the true amounts.
	Packs []Pack
}

// A Pack is a sample of what a ring holds.
type Pack struct {
	ID         place.PackID
	Geometry   place.Geometry
	Placement  place.Placement
	ShardBytes int64
}

// Without returns the ring with some nodes down.
func (m Model) Without(isDown func(place.Node) bool) Model {
	m = m.clone()
	for i, n := range m.Nodes {
		m.Nodes[i].Live = n.Live && !isDown(n)
	}
	return m
}

func (m Model) clone() Model {
	held := map[place.DiskID]int64{}
	maps.Copy(held, m.Held)
	m.Nodes, m.Held = slices.Clone(m.Nodes), held
	return m
}

// add puts shards on a node of a clone.
func (m Model) add(id place.NodeID, bytes float64) {
	n := &m.Nodes[slices.IndexFunc(m.Nodes, func(n place.Node) bool { return n.ID == id })]
	m.Held[n.Disk] += int64(bytes)
	if n.Free == 0 {
		return
	}
	left := max(place.NoRoom, n.Free-int64(math.Ceil(bytes)))
	if n.Disks = slices.Clone(n.Disks); len(n.Disks) > 0 { // the first disk gets its part
		n.Disks[0].Free = int64(math.Ceil(float64(n.Disks[0].Free) * float64(left) / float64(n.Free)))
	}
	n.Free = left
}

// Growth returns the bytes that each node gets in a day.
func (m Model) Growth() map[place.NodeID]float64 {
	growth := shares(m.Nodes, m.Want)
	for id := range growth {
		growth[id] *= float64(m.PerDay)
	}
	return growth
}

// After returns the ring after so many days of new studies.
func (m Model) After(days float64) Model {
	m = m.clone()
	m.fill(days * float64(m.PerDay))
	return m
}

// fill seals up to so many bytes into a clone, and returns how many found room. The journals let go
// of an image only if its pack survives as much as they do, so weaker packs do not count.
func (m Model) fill(most float64) (sealed float64) {
	roomy, _ := place.Choose(m.Nodes, m.Want, nil) // the loop meets the same error
	for sealed < most {
		nodes := Placeable(m.Nodes)
		plan, err := place.Choose(nodes, m.Want, nil)
		if err != nil || !plan.Survives.Meets(roomy.Survives) && !plan.Survives.Meets(place.SurviveSite) {
			return sealed
		}
		step, shares := most-sealed, shares(nodes, m.Want)
		for _, n := range nodes {
			if n.Free > 0 && shares[n.ID] > 0 {
				step = min(step, float64(n.Free)/shares[n.ID])
			}
		}
		if math.IsInf(step, 1) {
			return step
		}
		for id, share := range shares {
			m.add(id, step*share)
		}
		sealed += step
	}
	return sealed
}

// Storable returns the bytes of new studies that the live nodes can take once repair has had its
// part. It is infinite if their space is unknown.
func (m Model) Storable(hasQuorum bool) float64 {
	if m = m.clone(); hasQuorum {
		m.repairAtWorst()
	}
	// Images that stay in the journals fill the first disks, and one node may receive them all.
	sites, journal := map[place.SiteID]bool{}, math.Inf(1)
	for _, n := range m.Nodes {
		if !n.Data || !n.Live {
			continue
		}
		first := n.Free
		if len(n.Disks) > 0 {
			first = min(first, n.Disks[0].Free)
		}
		if sites[n.Site] = true; first > 0 {
			journal = min(journal, float64(first-place.NoRoom))
		}
	}
	plan, err := place.Choose(m.Nodes, m.Want, nil)
	switch {
	case len(sites) == 0:
		return 0
	case !hasQuorum || err != nil:
		return journal
	case len(sites) > 1 && !plan.Survives.Meets(place.SurviveSite): // the packs do not free the journals
		return journal / 2
	}
	return m.fill(math.Inf(1))
}

// RidesOut reports whether so many bytes are the new studies of the reserve's 14 days, to the day.
func (d Demand) RidesOut(storable float64) bool {
	return storable > (reserveDays-0.5)*float64(d.PerDay)
}

// A loss is a sample pack with shards out of reach. Each of them stands for so many bytes.
type loss struct {
	Pack
	away  []int
	left  place.Placement // with empty slots for those
	bytes float64
	// isOrdered is set if one of them only leaves a node that drains, or a disk that is retired.
	isOrdered bool
	// short is the bytes of its moves that repair could not finish outside the reserves.
	short float64
}

// losses returns the sample packs that lack shards. Together they stand for all that is out of reach.
func (m Model) losses() (all []loss) {
	reached, leaves := map[place.DiskID]bool{}, map[place.DiskID]bool{}
	for _, n := range m.Nodes {
		for _, d := range append([]place.Disk{{ID: n.Disk}}, n.Disks...) {
			leaves[d.ID] = n.Draining || d.Leaving && !d.Lost
			reached[d.ID] = n.Live && !d.Lost && !leaves[d.ID]
		}
	}
	var held, sampled float64
	for disk, bytes := range m.Held {
		if !reached[disk] {
			held += float64(bytes)
		}
	}
	for _, p := range m.Packs {
		l := loss{Pack: p, left: slices.Clone(p.Placement), bytes: float64(max(1, p.ShardBytes))}
		for i, slot := range p.Placement {
			if !reached[slot.Disk] {
				l.away, l.left[i], sampled = append(l.away, i), place.Slot{}, sampled+l.bytes
				l.isOrdered = l.isOrdered || leaves[slot.Disk]
			}
		}
		if len(l.away) > 0 {
			all = append(all, l)
		}
	}
	for i := range all {
		all[i].bytes *= held / sampled
	}
	return all
}

// repair gives the lost shards to the nodes of a clone, down to their reserves. It tells done where
// the shards of each pack are then.
func (m Model) repair(done func(l loss, after place.Placement)) { m.repairWith(0, done) }

// repairWith passes over the nodes that lack room for that part of a sample's bytes.
func (m Model) repairWith(part float64, done func(l loss, after place.Placement)) {
	reserve := m.Reserve(m.Nodes, m.Want)
	for _, l := range m.losses() {
		var moves []place.Move
		takers, spare := slices.Clone(m.Nodes), map[place.NodeID]float64{}
		for i, n := range takers {
			if spare[n.ID] = float64(cmp.Or(n.Free, math.MaxInt64) - reserve[n.ID]); spare[n.ID] <= part*l.bytes {
				takers[i].Free = place.NoRoom
			}
		}
		if len(l.away) <= l.Geometry.M || l.isOrdered {
			moves = place.Moves(l.Geometry, l.Placement, l.away, takers, l.ID[:])
		}
		after := slices.Clone(l.left)
		for _, move := range moves {
			after[move.Index] = move.To
		}
		gains := l.isOrdered || !l.survives(l.left).Meets(l.survives(after))
		for _, move := range moves {
			to := move.To
			if !gains && to.Site != l.Placement[move.Index].Site && place.Held(l.left, to.Node) > 0 {
				after[move.Index] = place.Slot{}
				continue
			}
			bytes := min(l.bytes, spare[to.Node])
			spare[to.Node] -= bytes
			l.short += l.bytes - bytes
			m.add(to.Node, bytes)
		}
		done(l, after)
	}
}

// repairAtWorst is repair for a forecast of room. If some shards find no room, chance decides which
// nodes fill up first. So each node also counts as taking those, down to its reserve.
func (m Model) repairAtWorst() {
	reserve, roomy := m.Reserve(m.Nodes, m.Want), m.withoutLimits()
	roomy.repair(func(loss, place.Placement) {})
	m.repair(func(loss, place.Placement) {})
	var waiting int64
	for _, n := range m.Nodes {
		waiting += roomy.Held[n.Disk] - m.Held[n.Disk]
	}
	for _, n := range m.Nodes {
		m.add(n.ID, float64(max(0, min(waiting, n.Free-reserve[n.ID]))))
	}
}

// withoutLimits returns a clone in which each node has room.
func (m Model) withoutLimits() Model {
	m = m.clone()
	for i := range m.Nodes {
		m.Nodes[i].Free = 0
	}
	return m
}

// Emptying returns the bytes of shards that must leave draining nodes and retired disks. It also
// returns how many of them find no room outside the reserves, or only where their packs get weaker.
func (m Model) Emptying() (needs, lacks float64) {
	roomy := map[place.PackID]place.Placement{}
	m.withoutLimits().repair(func(l loss, after place.Placement) { roomy[l.ID] = after })
	m.clone().repairWith(1, func(l loss, after place.Placement) {
		if !l.isOrdered {
			return
		}
		all, best := l.bytes*float64(len(l.away)), roomy[l.ID]
		needs += all
		if place.Held(after, place.NodeID{}) > place.Held(best, place.NodeID{}) || !l.survives(after).Meets(l.survives(best)) {
			l.short = all
		}
		lacks += l.short
	})
	return needs, lacks
}

func (p Pack) survives(at place.Placement) place.Survive {
	return place.Survives(p.Geometry, at, func(id place.NodeID) bool { return !id.IsZero() })
}
