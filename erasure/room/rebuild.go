package room

import (
	"maps"
	"slices"

	"osteon/erasure/place"
)

// UrgentBoost is the factor on repair.rate for a pack with at most one shard to spare. A pack with
// none has no limit, but the forecast does not count on more.
const UrgentBoost = 4

// A Rebuild is the work that restores the redundancy of the shards that are out of reach.
type Rebuild struct {
	// NeedsHardware is set if the live nodes lack the room, or a node of its own for each shard.
	NeedsHardware bool
	// Paced is the bytes that count against repair.rate at the busiest node.
	Paced float64
	// AtSite is the bytes that the busiest site makes, and OverLine those that the busiest line brings in.
	AtSite, OverLine float64
}

// Rebuild counts only the nodes that can take a shard. The rest falls to replacements, each of which
// makes the shards of one lost node.
func (m Model) Rebuild() (r Rebuild) {
	paced, made, fetched := map[place.NodeID]float64{}, map[place.SiteID]float64{}, map[place.SiteID]float64{}
	m.clone().repair(func(l loss, after place.Placement) {
		isWhole := l.survives(after).Meets(l.survives(l.Placement))
		boost := 1.0
		if l.Geometry.M-len(l.away) <= 1 {
			boost = UrgentBoost
		}
		for _, i := range l.away {
			to := after[i]
			if !isWhole || to.Node.IsZero() || place.Held(after, to.Node) > 1 {
				to, r.NeedsHardware = l.Placement[i], true
			}
			paced[to.Node] += l.bytes / boost
			made[to.Site] += l.bytes
			fetched[to.Site] += l.bytes * float64(l.senders(to.Site))
			r.Paced, r.AtSite = max(r.Paced, paced[to.Node]), max(r.AtSite, made[to.Site])
			r.OverLine = max(r.OverLine, fetched[to.Site])
		}
	})
	return r
}

// senders counts the other sites that a rebuild at a site needs. Each sends one sum of its shards.
func (l loss) senders(at place.SiteID) (sites int) {
	shards := map[place.SiteID]int{}
	for _, slot := range l.left {
		if !slot.Node.IsZero() {
			shards[slot.Site]++
		}
	}
	need := l.Geometry.K - shards[at]
	delete(shards, at)
	for _, held := range slices.Backward(slices.Sorted(maps.Values(shards))) {
		if need > 0 {
			need, sites = need-held, sites+1
		}
	}
	return sites
}
