package link

import (
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"osteon/erasure/place"
)

// counters are the totals behind Stats.
type counters struct {
	dials, dialsFailed, refused, streams, calls, datagramsDropped, panics atomic.Uint64
}

// Stats are totals since Open, and the peers connected now.
type Stats struct {
	Dials, DialsFailed, Refused uint64
	StreamsServed, CallsMade    uint64
	DatagramsDropped, Panics    uint64
	Peers                       []PeerStats
}

// PeerStats describes the live connections to one peer.
type PeerStats struct {
	Peer                     Peer
	Conns                    [classes]int // by Class, over QUIC; ClassShard counts as ClassBulk
	Lines                    int          // TCP connections for bulk
	RTT                      time.Duration
	BytesSent, BytesReceived uint64
	PacketsLost              uint64
	RingEpoch                uint64
	// Address is the far end of one QUIC connection. Accepted counts those that the peer dialled.
	Address  netip.AddrPort
	Accepted int
	// OverTCP is set if QUIC travels inside TCP, because UDP gets no answer.
	OverTCP bool
	// Relay is the node that passes the traffic on, or zero if the peer is reached directly.
	Relay place.NodeID
}

// Stats returns a copy of the counters, in no order of peers.
func (l *Link) Stats() Stats {
	c := &l.counters
	s := Stats{Dials: c.dials.Load(), DialsFailed: c.dialsFailed.Load(), Refused: c.refused.Load(),
		StreamsServed: c.streams.Load(), CallsMade: c.calls.Load(),
		DatagramsDropped: c.datagramsDropped.Load(), Panics: c.panics.Load()}
	byNode := make(map[place.NodeID]*PeerStats)
	for _, conn := range l.conns() {
		if !conn.alive() {
			continue
		}
		p := byNode[conn.peer.Node]
		if p == nil {
			r := router{l}.routeTo(conn.peer.Node)
			p = &PeerStats{Peer: conn.peer, RingEpoch: conn.hello.Epoch, OverTCP: r.way == overTCP, Relay: r.relay}
			byNode[conn.peer.Node] = p
		}
		sent, received := conn.moved()
		p.BytesSent += sent
		p.BytesReceived += received
		if conn.line != nil {
			p.Lines++
			continue
		}
		if far, ok := conn.q.RemoteAddr().(*net.UDPAddr); ok {
			p.Address = netip.AddrPortFrom(far.AddrPort().Addr().Unmap(), uint16(far.Port))
		}
		if !conn.dialed && conn.route.way != byRelay {
			p.Accepted++
		}
		q := conn.q.ConnectionStats()
		p.Conns[min(conn.class, ClassBulk)]++
		p.PacketsLost += q.PacketsLost
		if p.RTT == 0 || q.SmoothedRTT < p.RTT {
			p.RTT = q.SmoothedRTT
		}
	}
	for _, p := range byNode {
		s.Peers = append(s.Peers, *p)
	}
	return s
}

// Traffic is how many bytes went to and came from one node since Open, over connections that are open and over. Headers of UDP,
// TCP and IP are not counted.
type Traffic struct {
	Peer           Peer
	Sent, Received uint64
}

func (t *Traffic) add(c *conn) {
	if c.route.way == byRelay {
		return // its bytes count as traffic with the relay
	}
	sent, received := c.moved()
	t.Peer = c.peer
	t.Sent += sent
	t.Received += received
}

// moved returns the bytes that a connection has sent and received.
func (c *conn) moved() (sent, received uint64) {
	if c.line != nil {
		return c.line.out.sent.Load(), c.line.out.received.Load()
	}
	q := c.q.ConnectionStats()
	return q.BytesSent, q.BytesReceived
}

// Traffic returns the totals of every node that was ever connected, in no order. They never shrink.
func (l *Link) Traffic() (all []Traffic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.peers {
		t := p.ended
		for _, c := range p.all() {
			t.add(c)
		}
		if t.Sent+t.Received > 0 {
			all = append(all, t)
		}
	}
	return all
}

// PacketsReceived returns a number that changes whenever a packet of a node has come in over a live connection: proof that
// it runs. It is 0 without a connection.
func (l *Link) PacketsReceived(node place.NodeID) uint64 {
	l.mu.Lock()
	var all []*conn
	if p := l.peers[node]; p != nil {
		all = p.all()
	}
	l.mu.Unlock()
	var sum uint64
	for _, c := range all {
		if c.line != nil && c.alive() {
			sum += c.line.frames.Load()
		} else if c.alive() {
			sum += c.q.ConnectionStats().PacketsReceived
		}
	}
	return sum
}

// RTT returns the smoothed round-trip time to a node, false when no connection to it is open.
func (l *Link) RTT(node place.NodeID) (time.Duration, bool) {
	l.mu.Lock()
	p := l.peers[node]
	var c *conn
	for class := Class(0); p != nil && c == nil && class < connClasses; class++ {
		c = p.pick(class)
	}
	l.mu.Unlock()
	if c == nil {
		return 0, false
	}
	return c.q.ConnectionStats().SmoothedRTT, true
}
