package link

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"osteon/erasure/place"
)

// tunnelGreeting is exactly as long as the head of a TLS record, so crypto/tls reports all of it.
const tunnelGreeting = "OSLT\x01"

// A tunnel is a net.PacketConn that carries the packets of one QUIC connection over a byte stream.
// The package comment draws its format.
type tunnel struct {
	net.Conn
	in      *bufio.Reader
	out     chan []byte // framed packets
	closing chan struct{}
	sending sync.WaitGroup
}

// newTunnel takes over a stream on which the greetings were exchanged. Close the tunnel once.
func newTunnel(carrier net.Conn) *tunnel {
	t := &tunnel{
		Conn: carrier, in: bufio.NewReaderSize(carrier, tunnelBufferBytes),
		out: make(chan []byte, tunnelQueue), closing: make(chan struct{}),
	}
	t.sending.Go(t.send) // ends with Close
	return t
}

// greetTunnel asks the far end of carrier for a tunnel. It closes carrier if that fails.
func greetTunnel(ctx context.Context, carrier net.Conn) (*tunnel, error) {
	limitSilence(carrier)
	stop := context.AfterFunc(ctx, func() { _ = carrier.Close() })
	_, err := io.WriteString(carrier, tunnelGreeting)
	greeted := err == nil && readsGreeting(carrier)
	if !stop() || !greeted {
		_ = carrier.Close()
		return nil, errors.New("the node opens no tunnel: it is away or runs an earlier release")
	}
	return newTunnel(carrier), nil
}

func readsGreeting(r io.Reader) bool {
	var b [len(tunnelGreeting)]byte
	_, err := io.ReadFull(r, b[:])
	return err == nil && string(b[:]) == tunnelGreeting
}

func framePacket(p []byte) []byte {
	return append(binary.LittleEndian.AppendUint16(make([]byte, 0, 2+len(p)), uint16(len(p))), p...)
}

// readPacket reads one framed packet into p.
func readPacket(r io.Reader, p []byte) (int, error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, err
	}
	n := int(binary.LittleEndian.Uint16(head[:]))
	if n == 0 || n > len(p) {
		return 0, fmt.Errorf("%w: packet of %d bytes", ErrMalformed, n)
	}
	return io.ReadFull(r, p[:n])
}

// ReadFrom returns the next packet. Any error ends the tunnel.
func (t *tunnel) ReadFrom(p []byte) (int, net.Addr, error) {
	n, err := readPacket(t.in, p)
	if err != nil {
		// quic-go drops its unread packets at an error, and the last one may explain a refusal.
		time.Sleep(tunnelLinger)
		// The cause goes in as text, or a relay's refusal would pass for the peer's.
		return 0, nil, fmt.Errorf("read tunnel: %v", err)
	}
	return n, t.RemoteAddr(), nil
}

// WriteTo never blocks. Like a router, it drops a packet if the queue is full.
func (t *tunnel) WriteTo(p []byte, _ net.Addr) (int, error) {
	select {
	case t.out <- framePacket(p):
	default:
	}
	return len(p), nil
}

// send writes the queued packets. It ignores errors, because ReadFrom reports a broken stream.
func (t *tunnel) send() {
	w := bufio.NewWriterSize(t.Conn, tunnelBufferBytes)
	for closed := false; !closed || len(t.out) > 0; {
		select {
		case p := <-t.out:
			if _, _ = w.Write(p); len(t.out) == 0 {
				_ = w.Flush()
			}
		case <-t.closing:
			closed = true
		}
	}
}

// Close gives the queued packets a moment to leave, and closes the stream.
func (t *tunnel) Close() error {
	close(t.closing)
	defer time.AfterFunc(tunnelLinger, func() { _ = t.Conn.Close() }).Stop()
	t.sending.Wait()
	return t.Conn.Close()
}

// SetReadBuffer and SetWriteBuffer keep quic-go from warning about UDP buffers.
func (*tunnel) SetReadBuffer(int) error  { return nil }
func (*tunnel) SetWriteBuffer(int) error { return nil }

// openTunnel opens a tunnel to a node on a route other than UDP.
func (rt router) openTunnel(ctx context.Context, node place.NodeID, class Class, r route) (*tunnel, error) {
	if r.way == byRelay {
		s, err := rt.openHop(ctx, r.relay, class, kindRelay)
		if err != nil {
			return nil, err
		}
		defer context.AfterFunc(ctx, s.Abort)()
		_, _ = s.Write(append([]byte{byte(class)}, node[:]...)) // if this fails, so does the greeting
		return greetTunnel(ctx, NetConn(s, rt.Self().Node))
	}
	address, err := rt.address(node)
	if err != nil {
		return nil, err
	}
	if rt.cfg.Dial == nil {
		return nil, errNoLines
	}
	raw, err := rt.cfg.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return greetTunnel(ctx, raw)
}

// openHop opens a stream to a neighbour. A hop is never relayed itself, so relays form no loop.
func (rt router) openHop(ctx context.Context, node place.NodeID, class Class, kind Kind) (*stream, error) {
	rt.mu.Lock()
	near := rt.peers[node].isNeighbour()
	rt.mu.Unlock()
	if near {
		if c, err := rt.connect(ctx, node, class); err == nil && c.route.way != byRelay {
			if q, err := c.q.OpenStreamSync(ctx); err == nil {
				return &stream{q: q, peer: c.peer, kind: kind}, nil
			}
		}
	}
	return nil, fmt.Errorf("no direct connection to node %s for a relay", node)
}

// serveRelay joins a peer's stream with one to the node that it names.
func (rt router) serveRelay(ctx context.Context, from Stream) {
	defer from.Close()
	ctx, cancel := context.WithTimeout(ctx, helloTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { Abort(from) })
	var head [1 + len(place.NodeID{})]byte
	if _, err := io.ReadFull(from, head[:]); !stop() || err != nil || head[0] >= connClasses {
		return
	}
	to, err := rt.openHop(ctx, place.NodeID(head[1:]), Class(head[0]), kindTunnel)
	if err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() { pass(from, to) }) // each direction ends the other
	pass(to, from)
	back.Wait()
}

func pass(to, from Stream) {
	_, _ = io.Copy(to, from) // the tunnel's ends notice that it broke
	_ = to.Close()
}

// serveRelayed serves a tunnel that a relay has passed on.
func (rt router) serveRelayed(_ context.Context, s Stream) {
	defer s.Close()
	slow := time.AfterFunc(helloTime, func() { Abort(s) })
	if greeted := readsGreeting(s); slow.Stop() && greeted {
		rt.serveTunnel(NetConn(s, rt.Self().Node), route{byRelay, s.Peer().Node}, func() {})
	}
}

// serveTunnel answers a greeting, and serves one QUIC connection as if it had come over UDP. It
// calls accepted when the handshake has succeeded.
func (rt router) serveTunnel(carrier net.Conn, r route, accepted func()) {
	t := newTunnel(carrier)
	defer t.Close()
	t.out <- []byte(tunnelGreeting)
	var used atomic.Bool
	tr := &quic.Transport{Conn: t, ConnContext: func(ctx context.Context, _ *quicClientInfo) (context.Context, error) {
		if used.Swap(true) {
			return nil, errors.New("a tunnel carries one connection")
		}
		return ctx, nil
	}}
	defer tr.Close()
	ln, err := tr.Listen(rt.serverTLS(), rt.quicConfig(ClassBulk))
	if err != nil {
		return // the caller has gone already
	}
	ctx, cancel := context.WithTimeout(rt.ctx, helloTime)
	defer cancel()
	if q, err := ln.Accept(ctx); err == nil {
		accepted()
		rt.serveInbound(q, r)
	}
}

// dialTunnel makes the QUIC handshake in a tunnel, which is closed together with the connection.
func (rt router) dialTunnel(ctx context.Context, d *dial, node place.NodeID, class Class, verdict *error) (*quic.Conn, error) {
	t := d.tunnel
	if t == nil {
		var err error
		if t, err = rt.openTunnel(ctx, node, class, d.route); err != nil {
			return nil, err
		}
	}
	tr := &quic.Transport{Conn: t}
	q, err := tr.Dial(ctx, t.RemoteAddr(), rt.clientTLS(protocolMesh, node, verdict), rt.quicConfig(class))
	rt.wg.Go(func() { // ends with the connection
		if err == nil {
			<-q.Context().Done()
		}
		_, _ = t.Close(), tr.Close()
	})
	return q, err
}
