package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// topology is the ring as seen from here: the members that the applied catalog lists, and which of them
// gossip believes to be alive. Reads are lock-free; refresh is called when either may have changed.
type topology struct {
	cat  *catalog.Catalog
	self identity
	env  Env

	current atomic.Pointer[members]

	mu sync.Mutex // serialises refresh

	alive func(place.NodeID) bool // nil until gossip runs: everybody
	free  func(place.NodeID) int64
	room  func(place.NodeID, place.DiskID) int64 // on a disk of a node that has several

	drop   func(place.NodeID)                    // closes the connections to a node that is refused from now on
	spares func(place.NodeID, []place.Node) bool // whether Raft can go on without that node; nil: it can
}

type members struct {
	nodes     []catalog.Node
	placed    []place.Node // data nodes, for placement
	addresses map[place.NodeID]string
	refused   map[place.NodeID]error // why the link lets a node in no more
	duties    map[place.NodeID]catalog.DutyRecord
	pauses    []catalog.Pause // in force
}

func newTopology(cat *catalog.Catalog, self identity, env Env) *topology {
	t := &topology{cat: cat, self: self, env: env}
	t.current.Store(&members{})
	t.refresh(context.Background())
	return t
}

// observe tells how to ask for liveness and free bytes.
func (t *topology) observe(alive func(place.NodeID) bool, free func(place.NodeID) int64, room func(place.NodeID, place.DiskID) int64) {
	t.mu.Lock()
	t.alive, t.free, t.room = alive, free, room
	t.mu.Unlock()
	t.refresh(context.Background())
}

// guard tells how to cut off a node that the ring refuses from now on, and whether Raft can do without it already: where its vote is
// needed to take that vote away, it is heard until then.
func (t *topology) guard(drop func(place.NodeID), spares func(place.NodeID, []place.Node) bool) {
	t.mu.Lock()
	t.drop, t.spares = drop, spares
	t.mu.Unlock()
	t.refresh(context.Background())
}

// replace takes another catalog and identity, after the old ones were given up.
func (t *topology) replace(cat *catalog.Catalog, self identity) {
	t.mu.Lock()
	t.cat, t.self = cat, self
	t.mu.Unlock()
	t.refresh(context.Background())
}

// refresh reads the members again.
func (t *topology) refresh(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes, err := t.cat.Nodes(ctx)
	if err != nil {
		t.env.Log.Error("read members from the catalog", "err", err)
		return
	}
	m := &members{nodes: nodes, addresses: map[place.NodeID]string{}, refused: map[place.NodeID]error{}}
	if err := t.readDuties(ctx, m); err != nil {
		t.env.Log.Error("read duties of nodes from the catalog", "err", err)
		return
	}
	disks, err := t.cat.Disks(ctx)
	if err != nil {
		t.env.Log.Error("read disks from the catalog", "err", err)
		return
	}
	for _, p := range t.self.Peers {
		m.addresses[p.Node] = p.Address
	}
	for _, n := range nodes {
		m.addresses[n.ID] = n.Address
		if n.State == catalog.NodeRemoved {
			m.refused[n.ID] = errRemoved
			continue
		}
		duty := m.duties[n.ID].Duty
		p := place.Node{
			ID: n.ID, Name: n.Name, Site: n.Site, Disk: n.Disk, Live: true,
			Cordoned: n.State == catalog.NodeCordoned || duty != catalog.DutyAll, Draining: duty > catalog.DutyCordoned,
			Paused: slices.ContainsFunc(m.pauses, func(p catalog.Pause) bool { return p.Site == n.Site }),
			Data:   n.Role == catalog.RoleData && duty != catalog.DutyDrained, // a drained one gets no second copies either
		}
		if t.alive != nil && n.ID != t.self.Node {
			p.Live = t.alive(n.ID)
		}
		if duty == catalog.DutyRevoked && !plant.Is(plant.RevocationIgnored) {
			m.refused[n.ID], p.Live = errRevoked, false
		}
		if t.free != nil {
			p.Free = t.free(n.ID)
		}
		t.addDisks(&p, disks)
		m.placed = append(m.placed, p)
	}
	for id := range m.refused {
		if t.spares != nil && !t.spares(id, m.placed) {
			delete(m.refused, id)
		}
	}
	before := t.current.Swap(m)
	for id := range m.refused {
		if before.refused[id] == nil && t.drop != nil {
			t.drop(id)
		}
	}
}

// addDisks gives a node its disks where it has several.
func (t *topology) addDisks(p *place.Node, disks []catalog.DiskRecord) {
	room := func(id place.DiskID) int64 {
		if t.room == nil {
			return 0
		}
		return t.room(p.ID, id)
	}
	for _, d := range disks {
		if d.Node != p.ID {
			continue
		}
		if p.Disks == nil {
			p.Disks = []place.Disk{{ID: p.Disk, Free: room(p.Disk)}}
		}
		one := place.Disk{ID: d.Disk, Leaving: d.State != catalog.DiskActive, Lost: d.State >= catalog.DiskFailed}
		if !one.Leaving {
			one.Free = room(d.Disk)
		}
		p.Disks = append(p.Disks, one)
	}
}

// readDuties reads what admins decided about nodes and sites; pauses whose time is over count no more.
func (t *topology) readDuties(ctx context.Context, m *members) (err error) {
	if m.duties, err = t.cat.Duties(ctx); err != nil {
		return err
	}
	if m.pauses, err = t.cat.Pauses(ctx); err != nil {
		return err
	}
	now := t.env.Now()
	m.pauses = slices.DeleteFunc(m.pauses, func(p catalog.Pause) bool { return !now.Before(p.Until) })
	return nil
}

// duty returns what a node is to do for now.
func (t *topology) duty(id place.NodeID) catalog.DutyRecord { return t.current.Load().duties[id] }

// pauses returns the sites under maintenance.
func (t *topology) pauses() []catalog.Pause { return t.current.Load().pauses }

// placed returns every member that was not removed, witnesses included, with its liveness.
func (t *topology) placed() []place.Node { return t.current.Load().placed }

func (t *topology) nodes() []catalog.Node { return t.current.Load().nodes }

func (t *topology) live(id place.NodeID) bool {
	for _, n := range t.current.Load().placed {
		if n.ID == id {
			return n.Live
		}
	}
	return false
}

// removed reports whether a node has left the ring for good.
func (t *topology) removed(id place.NodeID) bool {
	return slices.ContainsFunc(t.nodes(), func(n catalog.Node) bool { return n.ID == id && n.State == catalog.NodeRemoved })
}

func (t *topology) name(id place.NodeID) string {
	for _, n := range t.current.Load().nodes {
		if n.ID == id {
			return n.Name
		}
	}
	return ""
}

func (t *topology) resolve(id place.NodeID) (string, bool) {
	address, ok := t.current.Load().addresses[id]
	return address, ok && address != ""
}

var (
	errRemoved = errors.New("this node was removed from the ring; join again as a new node")
	errRevoked = errors.New("this node's certificate was revoked; osteon node uncordon at another node takes that back")
)

// allowed refuses members that were removed or whose certificate was revoked. A node that is not listed yet may have joined a moment ago:
// its certificate decides.
func (t *topology) allowed(p link.Peer) error {
	return t.current.Load().refused[p.Node]
}

// member finds a node by its name or ID. Errors: ErrNotFound, and ErrUsage for a name that two have, since they joined at the same moment.
func (n *Node) member(name string) (m catalog.Node, err error) {
	named := slices.DeleteFunc(slices.Clone(n.topo.nodes()), func(m catalog.Node) bool {
		return m.State == catalog.NodeRemoved || m.Name != name && m.ID.String() != name
	})
	switch len(named) {
	case 1:
		return named[0], nil
	case 0:
	default:
		return m, fmt.Errorf("%w: %d nodes are named %s: say which by its ID, %s or %s", ErrUsage, len(named), name, named[0].ID, named[1].ID)
	}
	for _, m := range n.topo.nodes() {
		if m.Name == name { // a removed one
			return m, fmt.Errorf("%w: node %s was removed from the ring; a new one joins with a token of osteon token create --site %s", ErrNotFound, name, m.Site)
		}
	}
	return m, fmt.Errorf("%w: no node %.80q is in the ring; osteon node list names them", ErrNotFound, name)
}

// label is a node's name, or its ID while the catalog does not list it.
func (n *Node) label(id place.NodeID) string {
	if name := n.topo.name(id); name != "" {
		return name
	}
	return id.String()
}
