package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"osteon/erasure/place"
)

// A wall is a firewall for what one node sends.
type wall struct {
	net.PacketConn
	noUDP, rejects atomic.Bool
	cut            atomic.Value // an address that gets neither packets nor new TCP connections
}

func (w *wall) WriteTo(p []byte, to net.Addr) (int, error) {
	switch {
	case w.rejects.Load():
		return 0, syscall.EPERM
	case w.noUDP.Load(), w.cut.Load() == to.String():
		return len(p), nil
	}
	return w.PacketConn.WriteTo(p, to)
}

func (*wall) SetReadBuffer(int) error  { return nil }
func (*wall) SetWriteBuffer(int) error { return nil }

func (w *wall) dial(ctx context.Context, address string) (net.Conn, error) {
	if w.cut.Load() == address {
		return nil, syscall.EHOSTUNREACH
	}
	return dialOut(ctx, address)
}

func (r *ringTest) walled(change func(*Config)) (*Link, *wall) {
	w := &wall{}
	l := r.open(newNode(r.t), func(c *Config) {
		w.PacketConn, c.Listener, _ = udpAndTCP(r.t)
		if c.Conn, c.Dial, c.Bulk = w, w.dial, BulkAuto; change != nil {
			change(c)
		}
	})
	l.Handle(KindAdmin, echo)
	return l, w
}

// awaitRoute sends datagrams, as gossip does, until both nodes use a route.
func awaitRoute(t *testing.T, a, b *Link, want route) {
	t.Helper()
	uses := func(from, to *Link) bool {
		_ = from.SendDatagram(to.Self().Node, []byte("ping"))
		from.mu.Lock()
		defer from.mu.Unlock()
		p := from.peer(to.Self().Node)
		return p.route == want && p.works(want)
	}
	for ctx := testContext(t); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if there, back := uses(a, b), uses(b, a); there && back {
			return
		}
	}
	t.Fatalf("got %+v and %+v, want route %+v", a.Stats().Peers, b.Stats().Peers, want)
}

func wantAllClasses(t *testing.T, a, b *Link) {
	t.Helper()
	sent := string(noise(5, 300_000))
	for class := range Class(connClasses) {
		for _, pair := range [][2]*Link{{a, b}, {b, a}} {
			if got, err := roundTrip(testContext(t), pair[0], pair[1].Self().Node, class, KindAdmin, sent); got != sent || err != nil {
				t.Fatalf("class %v: got %d of %d bytes, %v", class, len(got), len(sent), err)
			}
		}
	}
}

func wantEcho(t *testing.T, s Stream) {
	t.Helper()
	_, err := s.Write([]byte("x"))
	must(t, err)
	_, err = s.Read(make([]byte, 1))
	must(t, err)
}

func TestBlockedUDPFallsBackToTCPAndReturns(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]func(a, b *wall, on bool){
		"both ways":    func(a, b *wall, on bool) { a.noUDP.Store(on); b.noUDP.Store(on) },
		"one way":      func(a, _ *wall, on bool) { a.noUDP.Store(on) },
		"own firewall": func(a, b *wall, on bool) { a.rejects.Store(on); b.rejects.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRing(t)
			a, wallA := r.walled(nil)
			b, wallB := r.walled(nil)
			wantAllClasses(t, a, b)
			var store *lineStream
			for ctx := testContext(t); store == nil; must(t, ctx.Err()) { // a busy machine outlasts linePatience
				store, _ = a.openLine(ctx, b.Self().Node, KindAdmin)
			}
			defer store.Close()
			wantEcho(t, store)

			block(wallA, wallB, true)
			awaitRoute(t, a, b, route{way: overTCP})
			wantAllClasses(t, a, b)
			if s := a.Stats().Peers[0]; !s.OverTCP {
				t.Errorf("got %+v, want OverTCP", s)
			}
			call, err := a.OpenStream(testContext(t), b.Self().Node, ClassControl, KindAdmin)
			must(t, err)
			defer call.Close()
			if !Worn(call) {
				t.Error("a stream in a tunnel may be pooled")
			}

			block(wallA, wallB, false)
			awaitRoute(t, a, b, route{})
			wantEcho(t, call)

			a.mu.Lock()
			if s := a.peer(b.Self().Node).routes[route{way: overTCP}]; s != nil {
				s.spare = routeDrain
			}
			a.mu.Unlock()
			if _, err := call.Read(make([]byte, 1)); !errors.Is(err, ErrLost) {
				t.Errorf("got %v, want the unused tunnel to close", err)
			}
			wantEcho(t, store)
		})
	}
}

func TestTCPInOneDirectionIsEnough(t *testing.T) {
	t.Parallel()
	r, ctx := newRing(t), testContext(t)
	a, w := r.walled(nil)
	b, _ := r.walled(nil)
	w.cut.Store(b.Addr().String())
	awaitRoute(t, a, b, route{way: overTCP})
	for class := range Class(connClasses) {
		for got := ""; got != "x"; time.Sleep(20 * time.Millisecond) {
			must(t, ctx.Err())
			got, _ = roundTrip(ctx, a, b.Self().Node, class, KindAdmin, "x")
		}
	}
}

func TestARelayReplacesTCPThatCarriesOnlyTheGreeting(t *testing.T) {
	t.Parallel()
	r := newRing(t)
	a, _ := r.walled(nil)
	b, w := r.walled(func(c *Config) {
		c.Resolve = nil // so only a searches
		c.Listener = stolen(t, c.Listener, func(c net.Conn) { _, _ = io.CopyN(c, c, int64(len(tunnelGreeting))) })
	})
	c, _ := r.walled(nil)
	w.cut.Store(a.Addr().String())
	awaitRoute(t, a, c, route{})
	awaitRoute(t, b, c, route{})
	awaitRoute(t, a, b, route{byRelay, c.Self().Node})
}

func TestARouteThatKeepsFailingIsTriedLessOften(t *testing.T) {
	udp, tcp := route{}, route{way: overTCP}
	p := &peer{routing: routing{routes: map[route]*routeState{udp: {}, tcp: {}}}}
	p.conns[ClassControl] = []*conn{{route: udp}, {route: tcp}}
	failAfter := func(used time.Duration) {
		for _, stalled := range []bool{false, true} {
			p.used, p.routes[udp].stalled = used, stalled
			p.choose()
		}
	}
	for range 6 {
		failAfter(time.Second)
	}
	if p.hold != routeHoldMax {
		t.Errorf("got a delay of %v, want %v", p.hold, routeHoldMax)
	}
	if failAfter(time.Hour); p.hold != 0 {
		t.Errorf("got a delay of %v after an hour of use", p.hold)
	}
}

// One hop of the relay has no UDP either.
func TestAThirdNodeRelays(t *testing.T) {
	t.Parallel()
	r := newRing(t)
	a, wallA := r.walled(nil)
	b, wallB := r.walled(nil)
	c, _ := r.walled(nil)
	wallA.noUDP.Store(true)
	wallA.cut.Store(b.Addr().String())
	wallB.cut.Store(a.Addr().String())
	awaitRoute(t, a, c, route{way: overTCP})
	awaitRoute(t, b, c, route{})
	awaitRoute(t, a, b, route{byRelay, c.Self().Node})
	wantAllClasses(t, a, b)
	for name, tt := range map[string]struct {
		node  place.NodeID
		class Class
	}{
		"a second relay":   {b.Self().Node, ClassControl},
		"an unknown node":  {newNode(t), ClassControl},
		"an unknown class": {c.Self().Node, connClasses},
	} {
		request := string(append([]byte{byte(tt.class)}, tt.node[:]...)) + tunnelGreeting
		s, err := c.OpenStream(testContext(t), a.Self().Node, ClassControl, kindRelay)
		must(t, err)
		if _, _ = io.WriteString(s, request); readsGreeting(s) {
			t.Errorf("got a tunnel for %s", name)
		}
		must(t, s.Close())
	}
	wallA.cut.Store("")
	awaitRoute(t, a, b, route{way: overTCP})
}

func TestATunnelChecksBothSides(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*ringTest, *Config)
		want   error
	}{
		"expired":     {func(r *ringTest, c *Config) { c.Identity = r.identity(c.Identity.Node, "south", -time.Minute) }, ErrRefused},
		"other ring":  {func(r *ringTest, c *Config) { c.Identity = newRing(r.t).identity(c.Identity.Node, "south", time.Hour) }, ErrIdentity},
		"revoked":     {func(r *ringTest, c *Config) { c.Identity = r.identity(c.Identity.Node, "revoked", time.Hour) }, ErrRefused},
		"other epoch": {func(_ *ringTest, c *Config) { c.RingEpoch = 7 }, ErrRefused},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, ctx := newRing(t), testContext(t)
			a, w := r.walled(func(c *Config) { tt.change(r, c) })
			b, _ := r.walled(func(c *Config) {
				c.Allowed = func(p Peer) error { return map[place.SiteID]error{"revoked": errors.New("revoked")}[p.Site] }
			})
			w.noUDP.Store(true)
			for err := error(nil); !errors.Is(err, tt.want); time.Sleep(20 * time.Millisecond) {
				if _, err = roundTrip(ctx, a, b.Self().Node, ClassControl, KindAdmin, "x"); err == nil || ctx.Err() != nil {
					t.Fatalf("got %v, want %v", err, tt.want)
				}
			}
		})
	}
}

func TestJoinOverTCP(t *testing.T) {
	r, ctx := newRing(t), testContext(t)
	member, _ := r.walled(func(c *Config) {
		c.Join = func(_ context.Context, request []byte) ([]byte, error) { return request, nil }
	})
	other, _ := r.walled(func(c *Config) { c.Listener = strange(t, c.Listener) })
	ca := Fingerprint(r.ca.Certificate())
	for _, tt := range []struct {
		at   *Link
		ca   [32]byte
		want error
	}{{member, ca, nil}, {member, [32]byte{1}, ErrIdentity}, {other, ca, ErrUnreachable}} {
		conn, err := dialOut(ctx, tt.at.Addr().String())
		must(t, err)
		if got, err := JoinOverTCP(ctx, conn, tt.ca, []byte("token")); !errors.Is(err, tt.want) || err == nil && string(got) != "token" {
			t.Errorf("got %q, %v, want %v", got, err, tt.want)
		}
	}
}

func TestGoldenTunnel(t *testing.T) {
	if got, want := tunnelGreeting+string(framePacket([]byte("abc"))), "OSLT\x01\x03\x00abc"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzTunnel(f *testing.F) {
	for _, packets := range []string{"\x03\x00abc\x01\x00d", "\x00\x00", "\xff\xffabc"} {
		f.Add([]byte(tunnelGreeting + packets))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		r, p, again := bytes.NewReader(in), make([]byte, packetBytes), []byte(tunnelGreeting)
		if !readsGreeting(r) {
			return
		}
		for n, err := readPacket(r, p); err == nil; n, err = readPacket(r, p) {
			again = append(again, framePacket(p[:n])...)
		}
		if !bytes.HasPrefix(in, again) {
			t.Errorf("read %x from %x", again, in)
		}
	})
}
