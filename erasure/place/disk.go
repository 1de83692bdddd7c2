package place

import (
	"cmp"
	"reflect"
	"slices"
)

// Disk is what placement knows of a storage directory of a node that has several.
type Disk struct {
	ID DiskID
	// Free is as in Node.
	Free int64
	// Leaving disks take nothing new and are to lose what they hold.
	Leaving bool
	// Lost disks are Leaving, and what they hold counts as gone.
	Lost bool
	// Awaited disks are Lost, but may return soon. Repair treats them like a node within its grace.
	Awaited bool
}

// Like reports whether two nodes are the same in everything but their free space.
func (n Node) Like(m Node) bool {
	if !slices.EqualFunc(n.Disks, m.Disks, func(a, b Disk) bool { a.Free = b.Free; return a == b }) {
		return false
	}
	n.Free, n.Disks, m.Disks = m.Free, nil, nil
	return reflect.DeepEqual(n, m)
}

// Leaves reports whether what lies on a disk of the node has to leave it. A disk that is not known here was added a moment ago.
func (n Node) Leaves(id DiskID) bool {
	return slices.ContainsFunc(n.Disks, func(d Disk) bool { return d.ID == id && d.Leaving })
}

// Slot returns the place that a new shard of a pack gets at the node: the emptier a disk is, the more often it is taken. The pack's ID and the shard's
// number are the seed, so that packs spread over the disks.
func (n Node) Slot(seed []byte, index int) Slot {
	takers := slices.DeleteFunc(slices.Clone(n.Disks), func(d Disk) bool { return d.Leaving })
	if len(takers) == 0 {
		return Slot{n.ID, n.Disk, n.Site}
	}
	key := append(append([]byte("disks:"), seed...), byte(index))
	first := ranked(key, takers, func(d Disk) ([]byte, float64) { return d.ID[:], float64(cmp.Or(d.Free, NoRoom)) })[0]
	return Slot{n.ID, first.ID, n.Site}
}

// LostDisks are disks whose shards are gone.
type LostDisks map[DiskID]bool

// Lost returns the disks of nodes whose shards are gone.
func Lost(nodes []Node) LostDisks {
	var lost LostDisks
	for _, n := range nodes {
		for _, d := range n.Disks {
			if !d.Lost {
				continue
			}
			if lost == nil {
				lost = LostDisks{}
			}
			lost[d.ID] = true
		}
	}
	return lost
}

// Strike returns p with slots that name only a site for the shards on lost disks, which are at no node then. It returns p itself where there are none.
func (l LostDisks) Strike(p Placement) Placement {
	if len(l) == 0 || !slices.ContainsFunc(p, func(s Slot) bool { return l[s.Disk] }) {
		return p
	}
	left := slices.Clone(p)
	for i, s := range left {
		if l[s.Disk] {
			left[i] = Slot{Site: s.Site}
		}
	}
	return left
}
