package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"osteon/erasure/place"
	"osteon/raft/link"
)

// Timing of the gossip. A node killed without a word is marked dead after, on the average, half a probe interval until
// somebody asks it, one interval until it is suspected, and three until nobody has heard from it: about 2 s.
const (
	gossipProbe       = 400 * time.Millisecond
	gossipSuspicion   = 3 // probe intervals in which a suspected node may speak up
	gossipUnconfirmed = 2 // times that, while no second node has confirmed the suspicion
	gossipSilence     = 2 // probe intervals without a packet before a node that memberlist gave up is down
	gossipStreamTime  = 3 * time.Second
	gossipPushPull    = 15 * time.Second
	gossipTick        = time.Second
	gossipRejoin      = 3 * time.Second // between two attempts to reach a member that is not alive
	gossipAnnounce    = 5 * time.Second // between two announcements of changed facts
	gossipLeave       = time.Second
	gossipPort        = 7400                   // memberlist wants one; the link does the addressing
	gossipPackets     = 256                    // received datagrams waiting; more are dropped, as a network would
	gossipEventsMax   = 4096                   // events waiting for a slow receiver; the oldest are dropped
	gossipMembersMax  = 1024                   // far above any ring; a bound on what a broken peer can make us hold
	gossipStreamBytes = gossipMembersMax << 10 // of one exchange: memberlist's 512 of metadata a node, its name, address and state
	gossipInfoVersion = 1
	gossipTextMax     = 80 // bytes of a name or an address in the metadata
)

// GossipInfo is Info under the field name that programs use for it in Member.
type GossipInfo = Info

// Member is a node as gossip sees it.
type Member struct {
	GossipInfo
	Alive bool
	Since time.Time // of Alive's last change, by this node's clock

	doubted bool // memberlist gave the node up, but its packets still arrive
	packets uint64
	heard   time.Time // when packets changed last
}

// EventKind says what happened to a node.
type EventKind int

// The kinds of event.
const (
	Up EventKind = iota + 1
	Down
	// Changed: a node that is up tells new facts about itself.
	Changed
)

// Event is a change of one node.
type Event struct {
	Kind EventKind
	Info Info
}

// Config is what Open needs.
type Config struct {
	Link *link.Link
	// Self is told to the others; Node and Site must be the link's.
	Self Info
	// Peers lists the nodes that should be members; those not alive are contacted again and again, so that the
	// halves of a ring find each other after a partition. nil: only Join makes contact.
	Peers func() []place.NodeID
	// Allowed, when set, keeps removed nodes out even if others still speak of them.
	Allowed func(link.Peer) error
	// Events receives changes of other nodes in order, from one goroutine. It may block and may call Gossip, but not Close.
	Events func(Event)
	// Probe is the time between two probes, 400 ms if zero. Raise it where round trips take longer than 100 ms.
	Probe time.Duration
	Log   *slog.Logger
}

// Gossip tells which nodes are alive. It rides on the link: packets are its datagrams, state exchanges its streams, so
// everybody who gossips has a certificate of the ring. memberlist's verdict is checked against the link's: a node whose packets still
// arrive is slow, not dead. When a node is found dead its connections are closed (link.MarkDown), so
// that nothing waits for it. Everything it says is a hint about liveness, never a decision about membership. All
// methods are safe for concurrent use.
type Gossip struct {
	cfg  Config
	log  *slog.Logger
	list *memberlist.Memberlist
	net  *gossipNet
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup
	wake chan struct{} // cap 1: events are waiting

	mu        sync.Mutex
	self      Info
	announced Info
	at        time.Time // of the last announcement
	members   map[place.NodeID]*Member
	tried     map[place.NodeID]time.Time
	trying    map[place.NodeID]bool
	events    []Event
	closed    bool
}

// Open starts to gossip; Join or Config.Peers make contact. It registers itself with the link for link.KindGossip and
// datagrams, so a link carries one Gossip. Close it before the link.
func Open(cfg Config) (*Gossip, error) {
	if cfg.Link == nil {
		return nil, errors.New("gossip: a link is needed")
	}
	if self := cfg.Link.Self(); self.Node != cfg.Self.Node || self.Site != cfg.Self.Site {
		return nil, fmt.Errorf("gossip: self is node %s at %q, the link's certificate is for %s at %q",
			cfg.Self.Node, cfg.Self.Site, self.Node, self.Site)
	}
	if _, err := cfg.Self.encode(); err != nil {
		return nil, err
	}
	if cfg.Probe == 0 {
		cfg.Probe = gossipProbe
	}
	g := &Gossip{
		cfg: cfg, log: cfg.Log, self: cfg.Self, announced: cfg.Self, wake: make(chan struct{}, 1),
		members: make(map[place.NodeID]*Member), tried: make(map[place.NodeID]time.Time), trying: make(map[place.NodeID]bool),
	}
	if g.log == nil {
		g.log = slog.New(slog.DiscardHandler)
	}
	g.ctx, g.stop = context.WithCancel(context.Background())
	g.net = newGossipNet(cfg.Link)
	list, err := memberlist.Create(g.listConfig())
	if err != nil {
		g.stop()
		return nil, fmt.Errorf("gossip: %w", err)
	}
	g.list = list
	g.net.listen()
	g.wg.Go(g.deliver)  // all three end with g.ctx
	g.wg.Go(g.maintain) //
	g.wg.Go(g.listen)   //
	return g, nil
}

func (g *Gossip) listConfig() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = g.cfg.Self.Node.String()
	c.Transport = g.net
	c.Delegate, c.Events, c.Alive = gossipDelegate{g}, gossipDelegate{g}, gossipDelegate{g}
	c.Logger = log.New(gossipLog{g.log}, "", 0)
	c.ProbeInterval = g.cfg.Probe
	c.ProbeTimeout = g.cfg.Probe / 2
	c.SuspicionMult = gossipSuspicion
	c.SuspicionMaxTimeoutMult = gossipUnconfirmed
	c.AwarenessMaxMultiplier = 4
	c.TCPTimeout = gossipStreamTime
	c.PushPullInterval = gossipPushPull
	c.GossipInterval = g.cfg.Probe / 4
	c.UDPBufferSize = link.DatagramBytesMax
	c.EnableCompression = false
	c.DeadNodeReclaimTime = time.Second
	c.RequireNodeNames = true
	return c
}

// Join exchanges states with the given nodes, all at once, and returns how many answered. The error, when none did, is one of
// theirs. It returns at the latest when ctx ends.
func (g *Gossip) Join(ctx context.Context, seeds []place.NodeID) (int, error) {
	results := make(chan error, len(seeds))
	for _, seed := range seeds {
		if !g.spawn(func() { results <- g.contact(seed) }) { // bounded by gossipStreamTime
			return 0, errors.New("gossip: closed")
		}
	}
	joined, last := 0, error(nil)
	for range seeds {
		select {
		case err := <-results:
			if err != nil {
				last = err
				continue
			}
			joined++
		case <-ctx.Done():
			if joined > 0 {
				return joined, nil
			}
			return 0, fmt.Errorf("gossip: join: %w", ctx.Err())
		}
	}
	if joined == 0 && last != nil {
		return 0, fmt.Errorf("gossip: join: %w", last)
	}
	return joined, nil
}

// contact exchanges states with one node.
func (g *Gossip) contact(node place.NodeID) error {
	if node == g.cfg.Self.Node {
		return nil
	}
	_, err := g.list.Join([]string{node.String() + "/" + net.JoinHostPort(gossipAddr(node).String(), fmt.Sprint(gossipPort))})
	return err
}

func (g *Gossip) spawn(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.wg.Go(f)
	return true
}

// Alive reports whether a node is believed to be up. This node always is.
func (g *Gossip) Alive(node place.NodeID) bool {
	if node == g.cfg.Self.Node {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.members[node]
	return m != nil && m.Alive
}

// trusts reports whether a node is alive beyond doubt.
func (g *Gossip) trusts(node place.NodeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.members[node]
	return m != nil && m.Alive && !m.doubted
}

// Free returns what a node last said about its free bytes; 0 when not known.
func (g *Gossip) Free(node place.NodeID) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if node == g.cfg.Self.Node {
		return g.self.Free
	}
	if m := g.members[node]; m != nil {
		return m.Free
	}
	return 0
}

// FreeOn returns what a node last said about the free bytes of one of its disks; 0 when not known.
func (g *Gossip) FreeOn(node place.NodeID, disk place.DiskID) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m := g.members[node]; m != nil {
		return m.roomOn(disk)
	}
	return 0
}

// Members returns every other node that gossip has heard of since it started, in order of node ID, dead ones too.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := make([]Member, 0, len(g.members))
	for _, m := range g.members {
		all = append(all, *m)
	}
	slices.SortFunc(all, func(a, b Member) int { return slices.Compare(a.Node[:], b.Node[:]) })
	return all
}

// Update changes what this node tells about itself. Node and Site stay. The others hear of it within a few seconds; calling it
// often costs nothing.
func (g *Gossip) Update(info Info) error {
	info.Node, info.Site = g.cfg.Self.Node, g.cfg.Self.Site
	if _, err := info.encode(); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	info.leaving = g.self.leaving
	g.self = info
	return nil
}

// Leave tells the others that this node goes away on purpose, so that nobody suspects it first. Close afterwards.
func (g *Gossip) Leave() error {
	g.mu.Lock()
	closed := g.closed
	g.self.leaving = true
	g.mu.Unlock()
	if closed {
		return nil
	}
	_ = g.list.UpdateNode(gossipLeave) // the word itself; what follows is memberlist's
	if err := g.list.Leave(gossipLeave); err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	return nil
}

// Close stops the gossip and waits for it; a probe that is under way ends by itself within four probe intervals.
// Without Leave the others take this node for dead.
func (g *Gossip) Close() error {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		return nil
	}
	g.closed = true
	g.mu.Unlock()
	g.stop()
	err := g.list.Shutdown()
	g.wg.Wait()
	return err
}

// maintain contacts members that are not alive and announces changed facts.
func (g *Gossip) maintain() {
	tick := time.NewTicker(gossipTick)
	defer tick.Stop()
	for {
		g.rejoin()
		select {
		case <-tick.C:
		case <-g.ctx.Done():
			return
		}
		if g.mustAnnounce() {
			_ = g.list.UpdateNode(gossipLeave) // a timeout means that it is still on its way
		}
	}
}

func (g *Gossip) mustAnnounce() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.self.leaving { // Leave has said so, and memberlist panics once it has forgotten this node
		return false
	}
	before, _ := g.announced.encode()
	now, _ := g.self.encode()
	if string(before) == string(now) || time.Since(g.at) < gossipAnnounce {
		return false
	}
	g.at = time.Now()
	return true
}

// rejoin starts an attempt for every wanted node that is not alive and has not been tried lately.
func (g *Gossip) rejoin() {
	if g.cfg.Peers == nil {
		return
	}
	for _, node := range g.cfg.Peers() {
		if node == g.cfg.Self.Node || g.trusts(node) || !g.mayTry(node) {
			continue
		}
		g.spawn(func() { // bounded by gossipStreamTime; one at a time for each node
			if err := g.contact(node); err != nil {
				g.log.Debug("member not reached", "node", node, "err", err)
			}
			g.mu.Lock()
			delete(g.trying, node)
			g.mu.Unlock()
		})
	}
}

func (g *Gossip) mayTry(node place.NodeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.trying[node] || time.Since(g.tried[node]) < gossipRejoin || len(g.tried) > gossipMembersMax {
		return false
	}
	g.tried[node], g.trying[node] = time.Now(), true
	return true
}

// deliver hands events to the link and the caller, outside memberlist's locks.
func (g *Gossip) deliver() {
	for {
		select {
		case <-g.wake:
		case <-g.ctx.Done():
			return
		}
		g.mu.Lock()
		events := g.events
		g.events = nil
		g.mu.Unlock()
		for _, e := range events {
			switch alive := g.Alive(e.Info.Node); {
			case e.Kind == Up && alive:
				g.log.Info("node is up", "node", e.Info.Node, "name", e.Info.Name, "site", e.Info.Site)
				g.cfg.Link.MarkUp(e.Info.Node)
			case e.Kind == Down && !alive: // it may have come back in the meantime
				g.log.Warn("node is down", "node", e.Info.Node, "name", e.Info.Name, "site", e.Info.Site)
				g.cfg.Link.MarkDown(e.Info.Node)
			}
			if g.cfg.Events != nil {
				g.cfg.Events(e)
			}
		}
	}
}

// listen notes from whom packets arrive, and gives up doubted nodes that have fallen silent.
func (g *Gossip) listen() {
	tick := time.NewTicker(g.cfg.Probe / 4)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-tick.C:
		}
		g.mu.Lock()
		for node, m := range g.members {
			if n := g.cfg.Link.PacketsReceived(node); n != m.packets {
				m.packets = n
				if n != 0 {
					m.heard = time.Now()
				}
			}
			if m.doubted && time.Since(m.heard) >= gossipSilence*g.cfg.Probe {
				g.turn(m, Down)
			}
		}
		g.mu.Unlock()
	}
}

// note enters what memberlist says about a node. It runs under memberlist's lock: no call back into it.
func (g *Gossip) note(n *memberlist.Node, kind EventKind) {
	info, err := decodeGossipInfo(n.Meta)
	if err != nil || info.Node == g.cfg.Self.Node || info.Node.String() != n.Name {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.members[info.Node]
	if m == nil {
		m = &Member{}
		g.members[info.Node] = m
	}
	m.GossipInfo = info
	switch {
	case info.leaving || kind == Down && !m.Alive:
		if m.Alive {
			g.turn(m, Down)
		}
		return
	case kind == Down && time.Since(m.heard) < gossipSilence*g.cfg.Probe:
		m.doubted = true // listen decides
		return
	case kind == Up && m.doubted:
		kind = Changed // nobody was told that it was down
	}
	g.turn(m, kind)
}

// turn enters a change and queues its event. mu is held.
func (g *Gossip) turn(m *Member, kind EventKind) {
	m.doubted = false
	if alive := kind != Down; alive != m.Alive {
		m.Alive, m.Since = alive, time.Now()
	}
	if len(g.events) == gossipEventsMax {
		g.events = slices.Delete(g.events, 0, 1)
	}
	g.events = append(g.events, Event{Kind: kind, Info: m.GossipInfo})
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// gossipDelegate is what memberlist calls. None of it blocks.
type gossipDelegate struct{ g *Gossip }

func (d gossipDelegate) NodeMeta(limit int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.g.announced = d.g.self
	meta, err := d.g.self.encode()
	if err != nil || len(meta) > limit { // Update and Open have checked it
		return nil
	}
	return meta
}

func (gossipDelegate) NotifyMsg([]byte)                {}
func (gossipDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (gossipDelegate) LocalState(bool) []byte          { return nil }
func (gossipDelegate) MergeRemoteState([]byte, bool)   {}

func (d gossipDelegate) NotifyJoin(n *memberlist.Node)   { d.g.note(n, Up) }
func (d gossipDelegate) NotifyLeave(n *memberlist.Node)  { d.g.note(n, Down) }
func (d gossipDelegate) NotifyUpdate(n *memberlist.Node) { d.g.note(n, Changed) }

// NotifyAlive keeps out what is no node of this ring.
func (d gossipDelegate) NotifyAlive(n *memberlist.Node) error {
	info, err := decodeGossipInfo(n.Meta)
	switch {
	case err != nil:
		return err
	case info.Node.String() != n.Name || !n.Addr.Equal(gossipAddr(info.Node)) || n.Port != gossipPort:
		return errors.New("name and facts differ")
	case info.Node == d.g.cfg.Self.Node:
		return nil
	}
	d.g.mu.Lock()
	full := d.g.members[info.Node] == nil && len(d.g.members) >= gossipMembersMax
	d.g.mu.Unlock()
	if full {
		return errors.New("too many members")
	}
	if d.g.cfg.Allowed != nil {
		return d.g.cfg.Allowed(link.Peer{Node: info.Node, Site: info.Site})
	}
	return nil
}

// gossipLog turns memberlist's log lines into debug events: what matters is logged as an event of ours.
type gossipLog struct{ log *slog.Logger }

func (w gossipLog) Write(p []byte) (int, error) {
	w.log.Debug("memberlist", "line", strings.TrimSpace(string(p)))
	return len(p), nil
}

var _ io.Writer = gossipLog{}
