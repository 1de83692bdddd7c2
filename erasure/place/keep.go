package place

import "slices"

// Goal returns the strongest class, up to want, that a new pack survives when all nodes are up.
// Auto asks for [Best].
func Goal(nodes []Node, want Survive) Survive {
	if want == SurviveAuto {
		return Best(nodes)
	}
	_, met := strongest(usable(nodes, func(Node) bool { return true }), want)
	return met
}

// Kept returns the strongest promise that the moves do not break. A move breaks a promise if it
// weakens p, and p then survives less than the promise. So moves that weaken nothing keep the
// strongest class.
//
// Kept tries each move alone and all moves together, because nodes make them in any order. It
// judges p with all its shards, and with those that can be read now. A pack that is lost for good
// has nothing to keep.
func Kept(g Geometry, p Placement, moves []Move, nodes []Node) Survive {
	kept := classes[0]
	if len(moves) == 0 {
		return kept
	}
	live := make(map[NodeID]bool, len(nodes))
	for _, n := range nodes {
		live[n.ID] = n.Live
	}
	left := Lost(nodes).Strike(p)
	if Survives(g, left, func(id NodeID) bool { _, listed := live[id]; return listed }) == SurviveLost {
		return kept
	}
	judge := func(p Placement, live func(NodeID) bool) {
		before := Survives(g, p, live)
		try := func(moves ...Move) {
			if after := Survives(g, Moved(p, moves...), live); !after.Meets(before) {
				kept = Weaker(kept, after)
			}
		}
		if try(moves...); len(moves) > 1 {
			for _, m := range moves {
				try(m)
			}
		}
	}
	judge(p, nil)
	if slices.ContainsFunc(left, func(s Slot) bool { return !live[s.Node] }) {
		judge(left, func(id NodeID) bool { return live[id] })
	}
	return kept
}

// Moved returns a copy of p after the moves.
func Moved(p Placement, moves ...Move) Placement {
	p = slices.Clone(p)
	for _, m := range moves {
		p[m.Index] = m.To
	}
	return p
}

// Weaker returns the weaker of two classes.
func Weaker(a, b Survive) Survive {
	if a.Meets(b) {
		return b
	}
	return a
}

// Leaving returns the shards of p that an admin has ordered off their node or disk.
func Leaving(p Placement, nodes []Node) (shards []int) {
	for i, slot := range p {
		if slices.ContainsFunc(nodes, func(n Node) bool { return n.ID == slot.Node && n.empties(slot.Disk) }) {
			shards = append(shards, i)
		}
	}
	return shards
}

// IsEmptying reports whether a node drains or a disk is being retired.
func IsEmptying(nodes []Node) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool {
		return n.empties(n.Disk) || slices.ContainsFunc(n.Disks, func(d Disk) bool { return n.empties(d.ID) })
	})
}

// empties reports whether a disk that is not lost must give up its shards.
func (n Node) empties(id DiskID) bool {
	isLost := slices.ContainsFunc(n.Disks, func(d Disk) bool { return d.ID == id && d.Lost })
	return n.Data && !isLost && (n.Draining || n.Leaves(id))
}
