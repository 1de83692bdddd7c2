package bench

import (
	"osteon/erasure/place"
	"osteon/erasure/room"
)

// This file sizes a planned ring for the loss of a site or a node, with the model of a running ring.

const (
	rebuildDays = 14 // in which the line carries a node's rebuild
	openSeconds = 10 // in which it carries an average study
	mbit        = 1e6 / 8
	daySeconds  = 86400
)

// modelOf returns a ring whose nodes hold so many bytes each.
func modelOf(nodes []place.Node, want place.Survive, perNode, perDay float64) room.Model {
	m := room.Model{Nodes: nodes, Want: want}
	m.PerDay, m.Held = max(1, int64(perDay)), map[place.DiskID]int64{}
	for _, n := range nodes {
		m.Held[n.Disk] = int64(perNode)
	}
	for i := range byte(255) {
		plan, _ := place.Choose(nodes, want, []byte{i}) // the caller has placed a pack already
		m.Packs = append(m.Packs, room.Pack{ID: place.PackID{i}, Geometry: plan.Geometry, Placement: plan.Placement})
	}
	return m
}

// sizeDisks adds disks until the ring rides out the loss of a site, and gives its nodes their room.
func (l *Layout) sizeDisks(ring room.Model, q PlanRequest, perNode float64) {
	for ; l.DisksPerNode <= q.Disks; l.DisksPerNode++ {
		total := int64(float64(l.DisksPerNode) * q.DiskBytes)
		for i := range ring.Nodes {
			ring.Nodes[i].Free = room.Disk{Total: total, Free: total - int64(perNode), IsFirst: true}.ForShards()
		}
		if q.Sites == 1 {
			return
		}
		storable := ring.Without(func(n place.Node) bool { return n.Site == ring.Nodes[0].Site }).Storable(true)
		if l.OutageDays = storable / float64(ring.PerDay); ring.RidesOut(storable) {
			return
		}
	}
}

// sizeLine sets the line, and the times of a rebuild.
func (l *Layout) sizeLine(ring room.Model, studyBytes float64) {
	lost := ring.Packs[0].Placement[0].Node
	r := ring.Without(func(n place.Node) bool { return n.ID == lost }).Rebuild()
	paced := r.Paced / repairRate
	days := func(line float64) float64 {
		seconds := paced
		if r.OverLine > 0 {
			seconds = max(seconds, r.OverLine/line)
		}
		if r.NeedsHardware {
			seconds += place.UsualHazards().NodeRepair.Seconds()
		}
		return seconds / daySeconds
	}
	spare := max(r.OverLine/max(paced, rebuildDays*daySeconds), studyBytes/openSeconds)
	if l.DailyMbit > 0 {
		l.LineMbit = l.DailyMbit + spare/mbit
	}
	l.RepairDays, l.DailyRepairDays = days(spare), days(l.DailyMbit*mbit)
}
