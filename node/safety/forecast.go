package safety

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/raft/catalog"
)

const (
	// samplePacks is how many packs stand for the archive in a forecast.
	samplePacks = 512
	// noticeDays is the time that an admin gets to buy disks.
	noticeDays = 90
	// intakeKnown is the age from which an archive's intake is used for warnings.
	intakeKnown = 7 * 24 * time.Hour
	// The outlook is made again after outlookKept, or within outlookTick of a change of the nodes.
	outlookTick, outlookKept = time.Minute, 10 * time.Minute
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
	m = room.Model{Nodes: slices.Clone(nodes), Want: as.policy.Wanted(nodes)}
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
	m.Packs, err = as.sample(ctx)
	return m, err
}

// sample returns the first pack of each of samplePacks equal ranges of pack numbers.
func (as *Assessor) sample(ctx context.Context) (packs []room.Pack, _ error) {
	last, err := as.cat.LastPack(ctx)
	step := int64(last)/samplePacks + 1
	for after := int64(0); after < int64(last); after += step {
		for p, err := range as.cat.PacksBetween(ctx, uint32(after), uint32(min(after+step, int64(last)))) {
			if err != nil {
				return nil, err
			}
			bytes := catalog.TotalsOf(p).ShardBytes
			packs = append(packs, room.Pack{ID: p.ID, Geometry: p.Geometry, Placement: p.Placement, ShardBytes: bytes})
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

// Growth returns the bytes that new studies add to each site in a day while all nodes are up.
func (as *Assessor) Growth(ctx context.Context) (map[place.SiteID]float64, error) {
	bySite := map[place.SiteID]float64{}
	if as.intake == nil {
		return bySite, nil
	}
	demand, _, err := as.intake(ctx)
	m := room.Model{Nodes: allUp(as.topo.Placed()), Want: as.policy.Survive(), Demand: demand}
	growth := m.Growth()
	for _, n := range m.Nodes {
		bySite[n.Site] += growth[n.ID]
	}
	return bySite, err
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

// Outlook returns advice if the disks are too full for the loss of a site, or will be within 90
// days. Run keeps it up to date.
func (as *Assessor) Outlook() *Advice { return as.outlook.Load() }

func (as *Assessor) watchOutlook(ctx context.Context) {
	var seen []place.Node
	var at time.Time
	step := func(ctx context.Context) error {
		nodes := as.topo.Placed()
		if time.Since(at) < outlookKept && slices.EqualFunc(seen, nodes, place.Node.Like) {
			return nil
		}
		m, err := as.model(ctx, allUp(nodes))
		if err == nil {
			seen, at = nodes, time.Now()
			as.outlook.Store(as.outlookOf(m))
		}
		return err
	}
	as.member.Jobs().Run(ctx, nil, cluster.Job{Name: "forecast the disk space", First: outlookTick, Every: outlookTick, Step: step})
}

func (as *Assessor) outlookOf(m room.Model) *Advice {
	if m.Age < intakeKnown {
		return nil
	}
	sites := dataSites(m.Nodes)
	for _, days := range []float64{0, noticeDays} {
		when, then := "the disks are", m.After(days)
		if days > 0 {
			when = fmt.Sprintf("within %d days the disks will be", noticeDays)
		}
		for _, site := range sites {
			left := then.Without(func(n place.Node) bool { return n.Site == site && len(sites) > 1 })
			if r := as.roomOf(left); r == nil || !r.Short {
				continue
			}
			a := &Advice{Found: when + " too full for the new studies of 14 days", Remedy: "Add disks or nodes."}
			if len(sites) > 1 {
				a.Found += fmt.Sprintf(" without site %s", site)
				a.Remedy = fmt.Sprintf("Add disks or nodes at the other sites. Run osteon whatif --down site=%s for today's room.", site)
			}
			return a
		}
	}
	return nil
}

// rebuildTimes returns how long the slowest node and the slowest site take to be whole again. rate
// is the measured rate of repair, or 0. It includes the line, so the nodes of a site share it.
func (as *Assessor) rebuildTimes(ctx context.Context, rate float64) (node, site time.Duration, err error) {
	usual, nodes := place.UsualHazards(), allUp(as.topo.Placed())
	if len(DataNodes(nodes)) < 2 {
		return usual.NodeRepair, usual.SiteRebuild, nil
	}
	m, err := as.model(ctx, nodes)
	if err != nil {
		return 0, 0, err
	}
	transfer := func(r room.Rebuild) time.Duration {
		const century = 100 * 365 * 86400
		seconds := r.Paced / float64(as.repairLimit)
		if rate > 0 {
			seconds = max(seconds, r.AtSite/rate)
		}
		return time.Duration(min(seconds, century) * float64(time.Second)).Round(time.Minute)
	}
	for _, lost := range DataNodes(nodes) {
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
