// Package room decides who may use the free space of a disk (P15). From the last free byte upwards:
//
//   - The catalog and the logs may use all of it.
//   - The journal leaves 5 % to them.
//   - New packs leave the journal its room above that.
//   - Repair and other background work leave a Reserve for the new packs of 14 days.
//
// A Model forecasts what these rules leave in an outage, and what a rebuild takes.
//
// The package is arithmetic. It keeps no state and does no I/O.
package room

import (
	"math/bits"
	"slices"
	"time"

	"osteon/erasure/place"
)

const (
	// CatalogPercent of a disk takes no images.
	CatalogPercent = 5
	// The journal's room is journalPercent of the first disk, up to journalMax bytes.
	// A small disk gives a larger part, because an open segment and a few seconds of images must fit.
	journalPercent, journalMax = 3, 64 << 30
	smallPercent, smallMax     = 7, 256 << 20
	// Hot copies leave hotPercent of the first disk free, and hotMargin percent more than shards do.
	hotPercent, hotMargin = 10, 2

	// reserveDays is how long the scanners can go on after repair has taken all that it may.
	reserveDays = 14
	// The bounds of the reserve are in percent of a node's capacity for shards. The lower one gives a
	// new ring a reserve. The upper one keeps a migration from stopping repair.
	reserveMin, reserveMax = 2, 10
)

// A Disk is the state of a file system, in bytes. A Total of 0 means that it is unknown.
type Disk struct {
	Free, Total int64
	// IsFirst marks the disk of the catalog and the journal. Hot is the part of the journal that may
	// be evicted, and Unsealed is the rest.
	IsFirst       bool
	Hot, Unsealed int64
	// Lent is what running seals have taken of the journal's room. It returns when their images leave.
	Lent int64
}

// TakesImages reports whether the journal may grow.
func (d Disk) TakesImages() bool {
	return d.Total <= 0 || d.Free+d.Lent >= d.Total/100*CatalogPercent && d.Free >= d.Total/100
}

// Spare returns the free bytes that neither the catalog nor the journal needs. It may be negative.
func (d Disk) Spare() int64 {
	spare := d.Free - d.Total/100*CatalogPercent
	if d.IsFirst {
		spare -= d.journalRoom()
	}
	return spare
}

func (d Disk) journalRoom() int64 {
	return max(min(d.Total/100*journalPercent, journalMax), min(d.Total/100*smallPercent, smallMax))
}

// HotExcess returns how many bytes of hot copies must give way, if it is positive.
func (d Disk) HotExcess() int64 {
	return max(d.Total/100*hotPercent-d.Free, d.Total/100*hotMargin-d.Spare())
}

// ForShards returns the room for new packs, place.NoRoom if there is none, or 0 if it is unknown.
// Hot copies give way. Unsealed images count as room too, because a full journal only shrinks by sealing.
func (d Disk) ForShards() int64 {
	switch {
	case d.Total <= 0:
		return 0
	case d.Spare()+d.Unsealed+d.Hot <= 0 || d.Free+d.Hot < d.Total/100:
		return place.NoRoom
	}
	return d.Spare() + d.Unsealed + d.Hot
}

// Takes reports whether so many more bytes of a new shard fit. The caller evicts hot copies first.
// As in ForShards, the shard may borrow the room of unsealed images. A shard cannot be split, so the
// last one may take half of the room that is kept above it. Forecasts count on that.
func (d Disk) Takes(bytes int64) bool {
	kept := d.Total / 100 * CatalogPercent
	if d.IsFirst {
		kept = d.journalRoom()
	}
	d.Free -= bytes
	return d.Total <= 0 || d.Spare()+d.Unsealed+d.Hot+kept/2 >= 0 && d.Free >= d.Total/100
}

// Demand is what a ring holds and receives.
type Demand struct {
	// PerDay is the bytes of new studies in a day, compressed and without parity.
	PerDay int64
	// Age is how long the archive has received studies, as far as PerDay goes back.
	Age time.Duration
	// Held is the bytes of shards on each disk.
	Held map[place.DiskID]int64
}

// A Reserve gives the bytes that each node keeps for new packs.
type Reserve map[place.NodeID]int64

// Reserve returns the reserves for the geometry that the live nodes allow.
func (d Demand) Reserve(nodes []place.Node, want place.Survive) Reserve {
	r, shares := Reserve{}, shares(Placeable(nodes), want)
	for _, n := range nodes {
		capacity := d.capacity(n)
		need := int64(reserveDays * float64(d.PerDay) * shares[n.ID])
		r[n.ID] = min(max(need, capacity/100*reserveMin), capacity/100*reserveMax)
	}
	return r
}

// Strongest returns the protection for which room is kept: that of the ring, or of a stronger rule.
func Strongest(nodes []place.Node, want place.Survive, rules ...place.Survive) place.Survive {
	if want == place.SurviveAuto {
		want = place.Best(nodes)
	}
	for _, rule := range rules {
		if rule.Meets(want) {
			want = rule
		}
	}
	return want
}

// Largest returns the upper bounds of the reserves, which do not depend on PerDay. If isAmple, each
// node has twice as much room, so the caller need not measure PerDay.
func (d Demand) Largest(nodes []place.Node) (r Reserve, isAmple bool) {
	r, isAmple = Reserve{}, true
	for _, n := range nodes {
		r[n.ID] = d.capacity(n) / 100 * reserveMax
		isAmple = isAmple && r.Allows(n, r[n.ID])
	}
	return r, isAmple
}

func (d Demand) capacity(n place.Node) int64 {
	bytes := coarse(n.Free) + d.Held[n.Disk]
	for _, disk := range n.Disks {
		if disk.ID != n.Disk && !disk.Leaving {
			bytes += d.Held[disk.ID]
		}
	}
	return bytes
}

// shares returns the bytes that each node gets for one byte of new packs, by placing sample packs.
func shares(nodes []place.Node, want place.Survive) map[place.NodeID]float64 {
	const samples = 16
	shares := map[place.NodeID]float64{}
	for seed := range byte(samples) {
		plan, _ := place.Choose(nodes, want, []byte{seed}) // without a node, the plan is empty
		for _, slot := range plan.Placement {
			shares[slot.Node] += 1 / float64(samples*plan.Geometry.K)
		}
	}
	return shares
}

// Allows reports whether background work may add bytes to a node. Unknown space allows it.
func (r Reserve) Allows(n place.Node, bytes int64) bool {
	return n.Free == 0 || n.Free != place.NoRoom && coarse(n.Free)-r[n.ID] >= bytes
}

// coarse rounds free bytes down as gossip does, so that a node judges itself as the others do.
func coarse(free int64) int64 {
	dropped := max(0, bits.Len64(uint64(free))-3)
	return free >> dropped << dropped
}

// Fits reports whether a pack like that of plan has a place outside the reserve.
func (r Reserve) Fits(nodes []place.Node, plan place.Plan) bool {
	got, err := place.Choose(Placeable(r.Limit(nodes, 0)), plan.Wanted, nil)
	return err == nil && got.Geometry == plan.Geometry && got.Survives.Meets(plan.Survives)
}

// Limit returns the nodes with place.NoRoom for each that does not allow so many bytes.
func (r Reserve) Limit(nodes []place.Node, bytes int64) []place.Node {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		if !r.Allows(n, bytes) {
			nodes[i].Free = place.NoRoom
		}
	}
	return nodes
}

// Placeable returns the nodes for place.Choose, to which a node without room counts as down.
func Placeable(nodes []place.Node) []place.Node {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		if n.Live && n.Free == place.NoRoom {
			nodes[i].Live = false
		}
	}
	return nodes
}
