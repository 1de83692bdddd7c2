package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// A Topology is the ring as this node sees it: the members in the local catalog, and which of them
// gossip believes to be alive. Reads take no lock. Callers must not change the slices that it
// returns.
type Topology struct {
	cat  *catalog.Catalog
	self Identity
	env  config.Env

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
	places    []place.Node // see Places
	addresses map[place.NodeID]string
	refused   map[place.NodeID]error // why the link lets a node in no more
	duties    map[place.NodeID]catalog.DutyRecord
	pauses    []catalog.Pause // in force

	vacancies map[place.NodeID]int            // Vacancy.Joined of the removed nodes
	lastUp    map[place.NodeID][]catalog.Node // the members when this node last saw each one up
}

func newTopology(cat *catalog.Catalog, self Identity, env config.Env) *Topology {
	t := &Topology{cat: cat, self: self, env: env}
	t.current.Store(&members{})
	t.Refresh(context.Background())
	return t
}

// observe tells how to ask for liveness and free bytes.
func (t *Topology) observe(alive func(place.NodeID) bool, free func(place.NodeID) int64, room func(place.NodeID, place.DiskID) int64) {
	t.mu.Lock()
	t.alive, t.free, t.room = alive, free, room
	t.mu.Unlock()
	t.Refresh(context.Background())
}

// guard tells how to cut off a node that the ring refuses from now on, and whether Raft can do without it already: where its vote is
// needed to take that vote away, it is heard until then.
func (t *Topology) guard(drop func(place.NodeID), spares func(place.NodeID, []place.Node) bool) {
	t.mu.Lock()
	t.drop, t.spares = drop, spares
	t.mu.Unlock()
	t.Refresh(context.Background())
}

// replace takes another catalog and identity, after the old ones were given up.
func (t *Topology) replace(cat *catalog.Catalog, self Identity) {
	t.mu.Lock()
	t.cat, t.self = cat, self
	t.mu.Unlock()
	t.Refresh(context.Background())
}

// Refresh reads the members from the catalog now. Run also does that several times a second.
func (t *Topology) Refresh(ctx context.Context) {
	if err := t.refresh(ctx); err != nil {
		t.env.Log.Error("list of nodes not refreshed", "err", err)
	}
}

func (t *Topology) refresh(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes, err := t.cat.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("read members from the catalog: %w", err)
	}
	m := &members{nodes: nodes, addresses: map[place.NodeID]string{}, refused: map[place.NodeID]error{}}
	if err := t.readDuties(ctx, m); err != nil {
		return fmt.Errorf("read duties of nodes from the catalog: %w", err)
	}
	disks, err := t.cat.Disks(ctx)
	if err != nil {
		return fmt.Errorf("read disks from the catalog: %w", err)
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
	if err := t.readPlaces(m); err != nil {
		return fmt.Errorf("read vacant places from the catalog: %w", err)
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
	return nil
}

// addDisks gives a node its disks where it has several.
func (t *Topology) addDisks(p *place.Node, disks []catalog.DiskRecord) {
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
		one.Awaited = d.State == catalog.DiskFailed && room(d.Disk) != 0 // see disks.Manager.Rooms
		if !one.Leaving {
			one.Free = room(d.Disk)
		}
		p.Disks = append(p.Disks, one)
	}
}

// readDuties reads what admins decided about nodes and sites; pauses whose time is over count no more.
func (t *Topology) readDuties(ctx context.Context, m *members) (err error) {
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

// Duty returns a node's duty: whether it is cordoned, draining, revoked and so on.
func (t *Topology) Duty(id place.NodeID) catalog.DutyRecord { return t.current.Load().duties[id] }

// Pauses returns the sites under maintenance.
func (t *Topology) Pauses() []catalog.Pause { return t.current.Load().pauses }

// Placed returns every member that was not removed, witnesses included, with its liveness.
func (t *Topology) Placed() []place.Node { return t.current.Load().placed }

// Nodes returns the members as the catalog lists them, including removed ones.
func (t *Topology) Nodes() []catalog.Node { return t.current.Load().nodes }

// Live reports whether a member is believed to be up.
func (t *Topology) Live(id place.NodeID) bool {
	for _, n := range t.current.Load().placed {
		if n.ID == id {
			return n.Live
		}
	}
	return false
}

// Removed reports whether a node has left the ring for good.
func (t *Topology) Removed(id place.NodeID) bool {
	return slices.ContainsFunc(t.Nodes(), func(n catalog.Node) bool { return n.ID == id && n.State == catalog.NodeRemoved })
}

// Name returns the name of a member, or "" if the catalog does not list it.
func (t *Topology) Name(id place.NodeID) string {
	for _, n := range t.current.Load().nodes {
		if n.ID == id {
			return n.Name
		}
	}
	return ""
}

func (t *Topology) resolve(id place.NodeID) (string, bool) {
	address, ok := t.current.Load().addresses[id]
	return address, ok && address != ""
}

var (
	errRemoved = errors.New("this node was removed from the ring; join again as a new node")
	errRevoked = errors.New("this node's certificate was revoked; osteon node uncordon at another node takes that back, unless the keys were rotated since")
)

// allowed refuses members that were removed or whose certificate was revoked. A node that is not listed yet may have joined a moment ago:
// its certificate decides.
func (t *Topology) allowed(p link.Peer) error {
	return t.current.Load().refused[p.Node]
}

// Find returns the member with the given name or ID. Errors: config.ErrNotFound, and
// config.ErrUsage if two members have the name because they joined at the same moment.
func (t *Topology) Find(name string) (m catalog.Node, err error) {
	named := slices.DeleteFunc(slices.Clone(t.Nodes()), func(m catalog.Node) bool {
		return m.State == catalog.NodeRemoved || m.Name != name && m.ID.String() != name
	})
	switch len(named) {
	case 1:
		return named[0], nil
	case 0:
	default:
		return m, fmt.Errorf("%w: %d nodes are named %s: give the node's ID, %s or %s", config.ErrUsage, len(named), name, named[0].ID, named[1].ID)
	}
	for _, m := range t.Nodes() {
		if m.Name == name { // a removed one
			return m, fmt.Errorf("%w: node %s was removed from the ring; to add a new node, run osteon token create --site %s", config.ErrNotFound, name, m.Site)
		}
	}
	return m, fmt.Errorf("%w: no node %.80q is in the ring; osteon node list shows them", config.ErrNotFound, name)
}

// Label returns the name of a node, or its ID while the catalog does not list it.
func (t *Topology) Label(id place.NodeID) string {
	if name := t.Name(id); name != "" {
		return name
	}
	return id.String()
}
