package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// Path is what lies between two sites. The zero value is loopback as it is.
type Path struct {
	RTT time.Duration `json:"rtt"`
	// Loss is the share of packets that are lost, 0 to 1. A relay ends TCP connections, so a lost segment costs their stream one
	// round trip, as a fast retransmission does, and does not slow their congestion control.
	Loss float64 `json:"loss"`
	// Rate bounds the bytes a second into each node, and out of it; 0: no bound.
	Rate float64 `json:"rate"`
}

func (p Path) String() string {
	text := fmt.Sprintf("RTT %d ms", p.RTT.Milliseconds())
	if p.Loss > 0 {
		text += fmt.Sprintf(", %.3g %% lost", 100*p.Loss)
	}
	if p.Rate > 0 {
		text += fmt.Sprintf(", %.0f Mbit/s", p.Rate*8/1e6)
	}
	return text
}

const (
	// wanStreamBytes is how much of a TCP stream may be under way in one direction: what Linux lets a socket grow to.
	wanStreamBytes = 4 << 20
	// wanQueuePackets is how many packets of a UDP flow wait before a router would drop more.
	wanQueuePackets = 4096
	wanSegmentBytes = 1448
	wanChunkBytes   = 64 << 10
	wanPacketBytes  = 2048 // more than any that QUIC sends
)

// WAN is a relay for UDP and TCP before each node of a ring: whoever calls a node comes through it. Its methods may be called
// while it is used.
type WAN struct {
	path atomic.Pointer[Path]
	ctx  context.Context // ends with Close
	stop context.CancelFunc
	wait sync.WaitGroup

	// shared, if set, is the one line that all traffic takes, in both directions.
	shared *lane

	mu     sync.Mutex
	closes []io.Closer
}

// NewWAN returns a WAN without nodes behind it yet. The caller closes it after the ring.
func NewWAN(path Path) *WAN {
	w := new(WAN)
	w.ctx, w.stop = context.WithCancel(context.Background())
	w.Set(path)
	return w
}

// Set changes what lies between the sites, for packets that come from now on.
func (w *WAN) Set(path Path) { w.path.Store(&path) }

// Close ends the relays and what goes through them.
func (w *WAN) Close() {
	w.stop()
	w.mu.Lock()
	for _, c := range w.closes {
		c.Close()
	}
	w.mu.Unlock()
	w.wait.Wait()
}

// own closes c with the WAN; it returns false, having closed it, when that was already.
func (w *WAN) own(c io.Closer) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		c.Close()
		return false
	}
	w.closes = append(w.closes, c)
	return true
}

// before opens the relay of one node. The node listens on another address of loopback at the same port, so that nobody else can take it.
func (w *WAN) before() (listen, advertise string, err error) {
	port, l, u, err := openPort()
	if err != nil {
		return "", "", err
	}
	if !w.own(l) || !w.own(u) {
		return "", "", net.ErrClosed
	}
	r := w.relayTo(fmt.Sprintf("127.0.0.2:%d", port))
	w.wait.Go(func() { r.streams(l) }) // Close ends both
	w.wait.Go(func() { r.packets(u) })
	return r.to, l.Addr().String(), nil
}

// beforeServer opens a relay of TCP before a server, and returns its address.
func (w *WAN) beforeServer(address string) (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	if !w.own(l) {
		return "", net.ErrClosed
	}
	w.wait.Go(func() { w.relayTo(address).streams(l) }) // Close ends it
	return l.Addr().String(), nil
}

func (w *WAN) relayTo(address string) *relay {
	return &relay{wan: w, to: address, in: cmp.Or(w.shared, new(lane)), out: cmp.Or(w.shared, new(lane))}
}

// relay stands before one node.
type relay struct {
	wan     *WAN
	to      string
	in, out *lane
}

// lane is one direction of a node's access line, which all its connections share.
type lane struct {
	mu   sync.Mutex
	free time.Time // when the line has sent what it was given

	// queue, unless it is 0, is how long the router's queue is. Streams wait in turn for room in it,
	// as their congestion control would make them.
	queue time.Duration
	turn  sync.Mutex
}

// chunk returns how many bytes a stream sends in one turn.
func (l *lane) chunk(p Path) int {
	if l.queue == 0 || p.Rate == 0 {
		return wanChunkBytes
	}
	return min(max(int(p.Rate/200), wanSegmentBytes), wanChunkBytes)
}

func (l *lane) awaitRoom(ctx context.Context) {
	if l.queue == 0 {
		return
	}
	l.turn.Lock()
	defer l.turn.Unlock()
	l.mu.Lock()
	room := l.free.Add(-l.queue)
	l.mu.Unlock()
	sleepUntil(ctx, room)
}

// arrival returns when n bytes that are sent now reach the other end, and whether they do.
func (l *lane) arrival(p Path, n int) (at time.Time, lost bool) {
	now := time.Now()
	if p.Rate > 0 {
		l.mu.Lock()
		if l.free.Before(now) {
			l.free = now
		}
		l.free = l.free.Add(time.Duration(float64(n) / p.Rate * float64(time.Second)))
		now = l.free
		l.mu.Unlock()
	}
	return now.Add(p.RTT / 2), p.Loss > 0 && rand.Float64() < p.Loss
}

// streams relays TCP connections.
func (r *relay) streams(l net.Listener) {
	for {
		caller, err := l.Accept()
		if err != nil {
			return
		}
		node, err := (&net.Dialer{}).DialContext(r.wan.ctx, "tcp", r.to)
		if err != nil {
			caller.Close()
			continue
		}
		r.wan.wait.Go(func() { // ends with either connection, or Close
			defer context.AfterFunc(r.wan.ctx, func() { caller.Close(); node.Close() })()
			var both sync.WaitGroup
			both.Go(func() { r.stream(r.in, caller, node) })
			both.Go(func() { r.stream(r.out, node, caller) })
			both.Wait()
			caller.Close()
			node.Close()
		})
	}
}

// parcel is what was sent and when it arrives.
type parcel struct {
	at   time.Time
	data []byte
}

// stream carries one direction of a TCP connection until its end.
func (r *relay) stream(l *lane, from, to net.Conn) {
	ctx, stop := context.WithCancel(r.wan.ctx)
	room := semaphore.NewWeighted(wanStreamBytes)
	under := make(chan parcel, wanStreamBytes/wanSegmentBytes)
	var delivered sync.WaitGroup
	delivered.Go(func() {
		defer stop()
		for p := range under {
			if !sleepUntil(ctx, p.at) {
				return
			}
			if _, err := to.Write(p.data); err != nil {
				from.Close()
				return
			}
			room.Release(int64(len(p.data)))
		}
		to.(*net.TCPConn).CloseWrite() // the other direction may go on
	})
	var latest time.Time
	for {
		b := make([]byte, l.chunk(*r.wan.path.Load()))
		n, err := from.Read(b)
		if n > 0 {
			if room.Acquire(ctx, int64(n)) != nil {
				break
			}
			path := *r.wan.path.Load()
			l.awaitRoom(ctx)
			at, _ := l.arrival(Path{RTT: path.RTT, Rate: path.Rate}, n)
			for range (n + wanSegmentBytes - 1) / wanSegmentBytes {
				if path.Loss > 0 && rand.Float64() < path.Loss {
					at = at.Add(path.RTT)
				}
			}
			if at.Before(latest) {
				at = latest // what follows a lost segment waits for it
			}
			latest = at
			select {
			case under <- parcel{at, b[:n]}:
			case <-ctx.Done():
			}
		}
		if err != nil || ctx.Err() != nil {
			break
		}
	}
	close(under)
	delivered.Wait()
	stop()
}

// packets relays UDP: each caller gets a socket of its own towards the node, so that answers find back.
func (r *relay) packets(u *net.UDPConn) {
	callers := map[netip.AddrPort]chan<- parcel{}
	defer func() {
		for _, c := range callers {
			close(c)
		}
	}()
	// Shards arrive in bursts. With the default buffer, the relay itself would lose packets.
	u.SetReadBuffer(wanStreamBytes)
	b := make([]byte, wanPacketBytes)
	for {
		n, from, err := u.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		to := callers[from]
		if to == nil {
			node, err := net.Dial("udp", r.to)
			if err != nil || !r.wan.own(node) {
				return
			}
			node.(*net.UDPConn).SetReadBuffer(wanStreamBytes)
			there, back := make(chan parcel, wanQueuePackets), make(chan parcel, wanQueuePackets)
			r.wan.wait.Go(func() { r.deliver(there, func(p []byte) { node.Write(p) }) }) // all end with Close
			r.wan.wait.Go(func() { r.deliver(back, func(p []byte) { u.WriteToUDPAddrPort(p, from) }) })
			r.wan.wait.Go(func() { r.answers(node, back) })
			callers[from], to = there, there
		}
		r.post(r.in, to, b[:n])
	}
}

// answers takes what the node sends back to one caller.
func (r *relay) answers(node net.Conn, back chan<- parcel) {
	defer close(back)
	b := make([]byte, wanPacketBytes)
	for r.wan.ctx.Err() == nil {
		n, err := node.Read(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err == nil { // else nobody listens there just now
			r.post(r.out, back, b[:n])
		}
	}
}

// post sends a packet on its way, unless it is lost or the queue is full.
func (r *relay) post(l *lane, to chan<- parcel, b []byte) {
	at, lost := l.arrival(*r.wan.path.Load(), len(b))
	if lost {
		return
	}
	select {
	case to <- parcel{at, append([]byte(nil), b...)}:
	default:
	}
}

// deliver hands packets on when they arrive.
func (r *relay) deliver(from <-chan parcel, send func([]byte)) {
	for p := range from {
		if !sleepUntil(r.wan.ctx, p.at) {
			return
		}
		send(p.data)
	}
}
