package safety

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/node/internal/line"
	"osteon/raft/catalog"
)

const (
	// samplePacks is how many packs stand for the archive in a forecast.
	samplePacks = 512
	// noticeDays is the time that an admin gets to buy disks. The warning ends only with clearDays.
	noticeDays, clearDays = 90, 120
	// intakeKnown is the age from which an archive's intake is used for warnings.
	intakeKnown = 7 * 24 * time.Hour
	// The outlook is made again after outlookKept, or within outlookTick of a change of the nodes.
	outlookTick, outlookKept = time.Minute, time.Hour
)

// Room says how much the nodes that are left can store, once repair has had its part.
type Room struct {
	// Bytes and BytesPerDay count new studies after compression, without parity.
	Bytes       int64 `json:"bytes"`
	BytesPerDay int64 `json:"bytes_per_day"`
	// Days is missing if nothing has arrived lately.
	Days *float64 `json:"days,omitempty"`
	// Short is set if there is no room, or too little for 14 days of a known intake.
	Short bool `json:"short"`
}

// model describes the ring with the given nodes.
func (as *Assessor) model(ctx context.Context, nodes []place.Node) (m room.Model, err error) {
	m = room.Model{Nodes: slices.Clone(nodes), Want: as.policy.Wanted(as.topo.Places())}
	for _, rule := range as.policy.Rules() {
		m.Want = room.Strongest(nodes, m.Want, rule.Survive)
	}
	var unsealed int64
	if as.intake != nil {
		if m.Demand, unsealed, err = as.intake(ctx); err != nil {
			return m, err
		}
	}
	// A node announces its unsealed images as room. The other journals hold about as much as this one.
	less := func(free, bytes int64) int64 { return min(free, max(place.NoRoom, free-bytes)) }
	for i := range m.Nodes {
		n := &m.Nodes[i]
		n.Free, n.Disks = less(n.Free, unsealed), slices.Clone(n.Disks)
		for d, disk := range n.Disks {
			if disk.Lost {
				n.Free = less(n.Free, disk.Free)
			} else if disk.ID == n.Disk {
				n.Disks[d].Free = less(disk.Free, unsealed)
			}
		}
	}
	loads, err := catalog.DiskLoads(ctx, as.cat.Reader)
	if err != nil {
		return m, err
	}
	m.Held = map[place.DiskID]int64{}
	for slot, load := range loads {
		m.Held[slot.Disk] += load.Bytes
	}
	packs, err := as.sample(ctx)
	for _, p := range packs {
		m.Packs = append(m.Packs, room.Pack{ID: p.ID, Geometry: p.Geometry, Placement: p.Placement, ShardBytes: catalog.TotalsOf(p).ShardBytes})
	}
	return m, err
}

// sample returns the first pack of each of samplePacks equal ranges of pack numbers.
func (as *Assessor) sample(ctx context.Context) (packs []*catalog.Pack, _ error) {
	last, err := as.cat.LastPack(ctx)
	step := int64(last)/samplePacks + 1
	for after := int64(0); after < int64(last); after += step {
		for p, err := range as.cat.PacksBetween(ctx, uint32(after), uint32(min(after+step, int64(last)))) {
			if err != nil {
				return nil, err
			}
			packs = append(packs, p)
			break
		}
	}
	return packs, err
}

// roomOf returns nil if the nodes do not report their space.
func (as *Assessor) roomOf(m room.Model) *Room {
	bytes := m.Storable(hasQuorum(m.Nodes, as.member.Voters()))
	if math.IsInf(bytes, 1) {
		return nil
	}
	r := &Room{Bytes: int64(bytes), BytesPerDay: m.PerDay, Short: bytes < 1 || m.Age >= intakeKnown && !m.RidesOut(bytes)}
	if m.PerDay > 0 {
		r.Days = new(bytes / float64(m.PerDay))
	}
	return r
}

func allUp(nodes []place.Node) []place.Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Live, nodes[i].Paused = true, false
	}
	return nodes
}

func dataSites(nodes []place.Node) (sites []place.SiteID) {
	for _, n := range DataNodes(nodes) {
		sites = append(sites, n.Site)
	}
	slices.Sort(sites)
	return slices.Compact(sites)
}

// An Outlook is the last forecast of Run. Nobody changes it.
type Outlook struct {
	// Growth is the bytes that new studies add to each site in a day while all nodes are up.
	Growth map[place.SiteID]float64
	// Advice is set if the disks are too full for the loss of a site, or will be within 90 days.
	Advice *Advice
}

// Outlook reads nothing. It is empty in the first minute after a start.
func (as *Assessor) Outlook() Outlook { return *cmp.Or(as.outlook.Load(), &Outlook{}) }

func (as *Assessor) watchOutlook(ctx context.Context) {
	var seen []place.Node
	var at time.Time
	step := func(ctx context.Context) error {
		nodes := as.topo.Placed()
		if as.env.Now().Sub(at).Abs() < outlookKept && slices.EqualFunc(seen, nodes, place.Node.Like) {
			return nil
		}
		m, err := as.model(ctx, allUp(nodes))
		if err != nil {
			return err
		}
		next := Outlook{Growth: map[place.SiteID]float64{}, Advice: as.Outlook().Advice}
		growth := m.Growth()
		for _, n := range nodes {
			next.Growth[n.Site] += growth[n.ID]
		}
		if m.Age >= intakeKnown && !hasLentRoom(DataNodes(as.topo.Places()), m.Packs) {
			next.Advice = as.adviseOnRoom(ctx, m, next.Advice != nil)
		}
		seen, at = nodes, as.env.Now()
		as.outlook.Store(&next)
		return nil
	}
	as.member.Jobs().Run(ctx, nil, cluster.Job{Name: "forecast the disk space", First: outlookTick, Every: outlookTick, Step: step})
}

// hasLentRoom reports whether an outage holds room that it will give back. Second shards on a node
// go back if there are enough nodes for them, and none of these is full.
func hasLentRoom(nodes []place.Node, packs []room.Pack) bool {
	if slices.ContainsFunc(nodes, func(n place.Node) bool { return !n.Live }) {
		return true
	}
	crowded := 0
	for _, p := range packs {
		isSecond := func(s place.Slot) bool { return place.Held(p.Placement, s.Node) > 1 }
		if p.Geometry.N() <= len(nodes) && slices.ContainsFunc(p.Placement, isSecond) {
			crowded++
		}
	}
	return 20*crowded > len(packs) && !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.Free == place.NoRoom })
}

func (as *Assessor) adviseOnRoom(ctx context.Context, m room.Model, hasWarned bool) *Advice {
	sites, spans := dataSites(m.Nodes), []float64{0, noticeDays}
	if hasWarned {
		spans = append(spans, clearDays)
	}
	for _, days := range spans {
		when, then := "the disks are", m.After(days)
		if days > 0 {
			when = fmt.Sprintf("within %.0f days the disks will be", days)
		}
		for _, site := range sites {
			if ctx.Err() != nil {
				return as.Outlook().Advice
			}
			left := then.Without(func(n place.Node) bool { return n.Site == site && len(sites) > 1 })
			if r := as.roomOf(left); r == nil || !r.Short {
				continue
			}
			a := &Advice{Found: when + " too full for the new studies of 14 days", Remedy: "Add disks or nodes."}
			if len(sites) > 1 {
				a.Found += fmt.Sprintf(" without site %s", site)
				a.Remedy = fmt.Sprintf("Add disks or nodes at the other sites. Run osteon whatif --down site=%s for today's room.", site)
			}
			if !hasQuorum(left.Nodes, as.member.Voters()) {
				a.Remedy = "Add a witness at a third site. Without a quorum, new images stay on each node's first disk."
			}
			return a
		}
	}
	return nil
}

// rebuildTimes returns how long the slowest node and the slowest site take to be whole again. rate
// is the measured rate of repair, or 0. The line may have set it, so the nodes of a site share it.
func (as *Assessor) rebuildTimes(ctx context.Context, rate float64) (node, site time.Duration, err error) {
	usual, nodes := place.UsualHazards(), allUp(as.topo.Placed())
	if len(DataNodes(nodes)) < 2 {
		return usual.NodeRepair, usual.SiteRebuild, nil
	}
	m, err := as.model(ctx, nodes)
	if err != nil {
		return 0, 0, err
	}
	free := float64(as.repairLimit) * room.UrgentBoost
	limited := line.MeanRate(as.cat, nodes, free)
	transfer := func(r room.Rebuild) time.Duration {
		const century = 100 * 365 * 86400
		seconds := r.Paced / float64(as.repairLimit)
		if rate > 0 {
			seconds = max(seconds, r.AtSite/rate)
		}
		if limited < free {
			seconds = max(seconds, r.OverLine/limited)
		}
		return time.Duration(min(seconds, century) * float64(time.Second)).Round(time.Minute)
	}
	for _, lost := range DataNodes(nodes) {
		if err := ctx.Err(); err != nil {
			return 0, 0, err
		}
		r, wait := m.Without(func(n place.Node) bool { return n.ID == lost.ID }).Rebuild(), repairNoticed
		if r.NeedsHardware || rate == 0 || len(m.Packs) == 0 {
			wait = usual.NodeRepair
		}
		node = max(node, wait+transfer(r))
	}
	for _, lost := range dataSites(nodes) {
		site = max(site, transfer(m.Without(func(n place.Node) bool { return n.Site == lost }).Rebuild()))
	}
	return node, usual.SiteRebuild + site, nil
}
