package member

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/gossip"
)

const (
	// aliveGrace is how long after its start a node takes members for alive that gossip has not heard of:
	// until then silence means only that nobody had the time to speak.
	aliveGrace    = 5 * time.Second
	announceEvery = 5 * time.Second
)

// Announced supplies the facts about this node that a Presence tells the others.
type Announced struct {
	// DIMSE and HTTP return the addresses at which the node listens.
	DIMSE, HTTP func() string
	// Free returns the free bytes for shards on all disks, or place.NoRoom.
	Free func() int64
	// FreeByDisk returns the same for each disk of a node that has several, and nil otherwise.
	FreeByDisk func() map[place.DiskID]int64
}

// A Presence announces this node by gossip, and feeds the liveness and free space of the other
// nodes into the Topology. Call Start, then Run, then Stop.
type Presence struct {
	m      *Member
	own    Announced
	gossip *gossip.Gossip // nil until Start has succeeded
}

// NewPresence returns a Presence that has not started.
func NewPresence(m *Member, own Announced) *Presence { return &Presence{m: m, own: own} }

// Start opens the gossip. If it fails, Run and Stop do nothing.
func (p *Presence) Start() error {
	g, err := gossip.Open(gossip.Config{
		Link: p.m.link, Self: p.announcement(), Allowed: p.m.topo.allowed, Log: p.m.env.Log,
		Peers:  p.m.Others,
		Events: p.heard,
	})
	if err != nil {
		return fmt.Errorf("open gossip: %w", err)
	}
	p.gossip = g
	p.m.Gatherer().gossip.Store(g)
	p.m.topo.observe(p.believedAlive, p.freeBytesOf, p.freeBytesOn)
	p.m.topo.guard(p.m.link.DropPeer, p.m.votes.spares)
	return nil
}

// Stop tells the other nodes that this node is leaving, and ends the gossip.
func (p *Presence) Stop() {
	if p.gossip == nil {
		return
	}
	if err := p.gossip.Leave(); err != nil {
		p.m.env.Log.Debug("leave gossip", "err", err)
	}
	if err := p.gossip.Close(); err != nil {
		p.m.env.Log.Debug("close gossip", "err", err)
	}
}

func (p *Presence) announcement() gossip.Info {
	info := gossip.Info{
		Node: p.m.id.Node, Site: p.m.id.Site, Name: p.m.id.Name,
		DIMSE: p.own.DIMSE(), HTTP: p.own.HTTP(),
		Free: p.own.Free(), Applied: p.m.cat.Applied(),
	}
	rooms := p.own.FreeByDisk()
	ids := slices.SortedFunc(maps.Keys(rooms), func(a, b place.DiskID) int { return slices.Compare(a[:], b[:]) })
	for i, id := range ids[:min(len(ids), len(info.Disks))] {
		info.Disks[i] = gossip.DiskRoom{ID: [4]byte(id[:4]), Free: gossip.FreeBucket(rooms[id])}
	}
	return info
}

// Run repeats the announcement until ctx ends.
func (p *Presence) Run(ctx context.Context) {
	for range cluster.Ticks(ctx, announceEvery) {
		if p.gossip == nil {
			continue
		}
		p.m.jobs.Report(ctx, "update gossip", p.gossip.Update(p.announcement()))
		_, most := p.applied()
		p.m.lag.elsewhere.Store(most)
	}
}

// heard takes a change of another node: a dead one's connections are closed so that whoever waits for it
// goes elsewhere at once.
func (p *Presence) heard(e gossip.Event) {
	switch e.Kind {
	case gossip.Down:
		p.m.env.Log.Warn("node down", "node", e.Info.Node, "name", e.Info.Name)
		p.m.link.MarkDown(e.Info.Node)
	case gossip.Up:
		p.m.env.Log.Info("node up", "node", e.Info.Node, "name", e.Info.Name)
	}
	select {
	case p.m.livenessChanged <- struct{}{}:
	default:
	}
}

func (p *Presence) believedAlive(id place.NodeID) bool {
	if p.gossip.Alive(id) {
		return true
	}
	if p.m.env.Now().Sub(p.m.started) > aliveGrace {
		return false
	}
	for _, m := range p.gossip.Members() {
		if m.Node == id {
			return false // gossip has heard of it, and that it is gone
		}
	}
	return true
}

func (p *Presence) freeBytesOf(id place.NodeID) int64 {
	if id == p.m.id.Node {
		return p.own.Free()
	}
	return p.gossip.Free(id)
}

// freeBytesOn is freeBytesOf for a disk of a node that has several.
func (p *Presence) freeBytesOn(id place.NodeID, disk place.DiskID) int64 {
	if id == p.m.id.Node {
		return p.own.FreeByDisk()[disk]
	}
	return p.gossip.FreeOn(id, disk)
}

// LeastApplied returns the highest log index that every live node has reported as applied.
func (p *Presence) LeastApplied() uint64 {
	if p.gossip == nil {
		return 0
	}
	least, _ := p.applied()
	return least
}

// applied returns the range of the log indexes that the live nodes have reported as applied.
func (p *Presence) applied() (least, most uint64) {
	least = p.m.cat.Applied()
	said := map[place.NodeID]uint64{}
	for _, m := range p.gossip.Members() {
		said[m.Node] = m.Applied
	}
	for _, m := range p.m.topo.Placed() {
		if m.Live && m.ID != p.m.id.Node {
			least, most = min(least, said[m.ID]), max(most, said[m.ID])
		}
	}
	return least, most
}
