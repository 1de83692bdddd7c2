package link

import (
	"context"
	"io"
	"net"
	"time"
)

// Path MTU discovery lets the node that dialled a shard connection send packets of up to 1,452 bytes
// instead of packetBytes. quic-go raises the size but never lowers it, so a path that narrows would
// drop every full packet for ever. The link therefore probes the path while it sends, and closes the
// connection if a probe goes unanswered. Sealing and repair try again, and their new connection
// discovers the new size. No other class uses discovery, so between nodes of this release no sender
// or reader is interrupted. A node of release 33c290f files the shard connection as ClassBulk and may
// open streams for senders and readers on it. Those streams can carry enlarged packets, and they
// fail with ErrLost when the connection is closed.

// discovers reports whether the connections of a class that this node dials discover the path MTU.
// A simulated network has none, and neither has a tunnel.
func discovers(l *Link, class Class, r route) bool {
	_, socket := l.cfg.Conn.(*net.UDPConn)
	return socket && class == ClassShard && r.way == overUDP
}

// watchPath closes a connection whose full packets no longer arrive. It ends with the connection.
func watchPath(l *Link, c *conn) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	var sent uint64
	for {
		select {
		case <-tick.C:
		case <-c.context().Done():
			return
		}
		if c.q.ConnectionStats().BytesSent-sent > packetBytes && probeIsLost(c, l.probePatience) {
			l.log.Warn("shard packets go unanswered: the node is away or the path MTU has shrunk; the next transfer reconnects", "node", c.peer.Node)
			c.end(RefusalClosed, "full packets do not arrive")
			return
		}
		sent = c.q.ConnectionStats().BytesSent
	}
}

// probeIsLost sends full packets and reports whether the peer stays silent. An older release resets
// the stream, which is an answer too. If flow control holds the probe back, the peer is slow to read,
// and that says nothing about the path.
func probeIsLost(c *conn, patience time.Duration) bool {
	q, err := c.q.OpenStream()
	if err != nil {
		return false // the connection has ended, or has no stream to spare until the next tick
	}
	s := &stream{q: q}
	defer s.Abort()
	probe := make([]byte, 1+probeBytes)
	probe[0] = byte(KindProbe)
	if q.TryWriteAll(probe) != nil {
		return false
	}
	silence := time.AfterFunc(max(patience, probeRoundTrips*c.q.ConnectionStats().SmoothedRTT), s.Abort)
	_, _ = q.Read(probe) // any end of the stream but the timer's will do
	return !silence.Stop()
}

// serveProbe answers a probe by closing the stream once all of it has arrived.
func serveProbe(_ context.Context, s Stream) {
	defer s.Close()
	_, _ = io.CopyN(io.Discard, s, probeBytes) // if this fails, the prober has given up
}
