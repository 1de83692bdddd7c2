package link

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// relay is the path from one link to another: what each sends passes through arrive, which says what comes out of it.
func (r *ringTest) relay(to *Link, arrive func(packet []byte) (out [][]byte)) {
	r.t.Helper()
	near := udp(r.t, 0)
	far, err := net.DialUDP("udp4", nil, to.Addr().(*net.UDPAddr))
	must(r.t, err)
	r.set(to.Self().Node, near.LocalAddr().String())
	var caller atomic.Pointer[net.UDPAddr]
	var wait sync.WaitGroup
	carry := func(read func([]byte) (int, error), write func([]byte) error) {
		b := make([]byte, 1<<16)
		for {
			n, err := read(b)
			if err != nil {
				return // closed below
			}
			for _, p := range arrive(bytes.Clone(b[:n])) {
				_ = write(p) // lost, as on any path
			}
		}
	}
	wait.Go(func() {
		carry(func(b []byte) (int, error) {
			n, from, err := near.ReadFromUDP(b)
			caller.Store(from)
			return n, err
		}, func(p []byte) error { _, err := far.Write(p); return err })
	})
	wait.Go(func() {
		carry(far.Read, func(p []byte) error { _, err := near.WriteToUDP(p, caller.Load()); return err })
	})
	r.t.Cleanup(func() { _ = near.Close(); _ = far.Close(); wait.Wait() })
}

// Packets are damaged, doubled and overtaken on their way: what arrives is what was sent.
func TestF31PacketsDamagedDoubledAndOvertaken(t *testing.T) {
	r := newRing(t)
	ctx := testContext(t)
	a, b := r.open(newNode(t), nil), r.open(newNode(t), nil)
	b.Handle(KindAdmin, echo)
	rng := rand.New(rand.NewPCG(31, 0))
	var mu sync.Mutex // guards what follows
	var held []byte
	count := map[string]int{}
	r.relay(b, func(p []byte) [][]byte {
		mu.Lock()
		defer mu.Unlock()
		out := [][]byte{p}
		switch rng.IntN(60) {
		case 0:
			p[rng.IntN(len(p))] ^= 1 << rng.IntN(8)
			count["damaged"]++
		case 1:
			out = append(out, p)
			count["doubled"]++
		case 2:
			if held == nil {
				held = p
				return nil
			}
		}
		if held != nil {
			out, held = append(out, held), nil
			count["overtaken"]++
		}
		return out
	})
	sent := make([]byte, 2<<20)
	for i := range sent {
		sent[i] = byte(rng.Uint32())
	}
	for _, class := range []Class{ClassControl, ClassBulk} {
		got, err := roundTrip(ctx, a, b.Self().Node, class, KindAdmin, string(sent))
		if err != nil || got != string(sent) {
			t.Errorf("class %v: %d bytes of %d, the same: %t, %v", class, len(got), len(sent), got == string(sent), err)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	for _, fate := range []string{"damaged", "doubled", "overtaken"} {
		if count[fate] == 0 {
			t.Errorf("no packet was %s", fate)
		}
	}
}

// A path carries smaller packets all of a sudden and tells nobody, as when a VPN takes over for a line: what is under way arrives all the same.
func TestF31PathGetsNarrower(t *testing.T) {
	r := newRing(t)
	ctx := testContext(t)
	a, b := r.open(newNode(t), nil), r.open(newNode(t), nil)
	b.HandleCall(KindForward, func(_ context.Context, _ Peer, request []byte) ([]byte, error) { return request, nil })
	var widest, dropped atomic.Int64
	widest.Store(1500 - 28) // less the heads of IPv4 and UDP
	r.relay(b, func(p []byte) [][]byte {
		if int64(len(p)) > widest.Load() {
			dropped.Add(1)
			return nil
		}
		return [][]byte{p}
	})
	call := func() {
		t.Helper()
		began := time.Now()
		if _, err := a.Call(ctx, b.Self().Node, KindForward, make([]byte, 20_000)); err != nil {
			t.Fatalf("packets of up to %d bytes pass, %d did not: %v", widest.Load(), dropped.Load(), err)
		}
		if took := time.Since(began); judgeTime && took > 5*time.Second {
			t.Errorf("a call with packets of up to %d bytes took %v", widest.Load(), took)
		}
	}
	for range 200 { // until QUIC knows what the path carries
		call()
	}
	for _, mtu := range []int64{1400, 1280} {
		widest.Store(mtu - 28)
		call()
	}
}

// Shards use larger packets than other traffic. If the path narrows in silence, their connection is
// replaced by one whose packets fit. A stream of a sender or a reader continues.
func TestF31ShardsFollowThePathMTU(t *testing.T) {
	t.Parallel()
	r := newRing(t)
	ctx := testContext(t)
	a, b := r.open(newNode(t), nil), r.open(newNode(t), nil)
	a.probePatience = 300 * time.Millisecond
	b.Handle(KindAdmin, echo)
	var limit, large atomic.Int64
	r.relay(b, func(p []byte) [][]byte {
		size := int64(len(p))
		if size > limit.Load() {
			return nil
		}
		if size > max(limit.Load()-50, packetBytes) {
			large.Add(1)
		}
		return [][]byte{p}
	})
	limit.Store(1500 - 28)
	bulk, err := a.OpenStream(ctx, b.Self().Node, ClassBulk, KindAdmin)
	must(t, err)
	defer bulk.Close()
	defer context.AfterFunc(ctx, func() { Abort(bulk) })()
	defer context.AfterFunc(ctx, func() { a.MarkDown(b.Self().Node) })()
	sent, got := noise(31, 50_000), make([]byte, 50_000)
	for _, mtu := range []int64{1500, 1380, 1280} {
		limit.Store(mtu - 28)
		large.Store(0)
		for large.Load() < 200 { // until the packets have grown to what the path carries
			echoed, err := roundTrip(ctx, a, b.Self().Node, ClassShard, KindAdmin, string(sent))
			if ctx.Err() != nil || err == nil && echoed != string(sent) {
				t.Fatalf("MTU %d: %d packets filled it, %d bytes came back: %v", mtu, large.Load(), len(echoed), err)
			}
			if _, err = bulk.Write(sent); err == nil {
				_, err = io.ReadFull(bulk, got)
			}
			if err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("MTU %d: the bulk stream broke: %v", mtu, err)
			}
		}
	}
}

// Only the node that dialled can send large packets, so each node sends shards on its own connection.
func TestShardsTakeTheSendersConnection(t *testing.T) {
	_, a, b := bulkPair(t, BulkQUIC)
	ctx := testContext(t)
	_, err := roundTrip(ctx, a, b.Self().Node, ClassShard, KindAdmin, "x")
	must(t, err)
	for own := 0; own < 3; runtime.Gosched() {
		c, err := b.connect(ctx, a.Self().Node, ClassShard)
		must(t, errors.Join(err, ctx.Err()))
		if c.dialed {
			own++
		} else if own > 0 {
			t.Fatal("the node went back to the peer's connection")
		}
	}
}

// A peer of an older release does not know probes. Its refusal proves that the packet arrived.
func TestProbesAreAnswered(t *testing.T) {
	_, a, b := bulkPair(t, BulkQUIC)
	ctx := testContext(t)
	c, err := a.connect(ctx, b.Self().Node, ClassShard)
	must(t, err)
	b.handlers.close() // the time of grace is over
	for _, handler := range []func(context.Context, Stream){serveProbe, nil} {
		b.Handle(KindProbe, handler)
		if probeIsLost(c, time.Minute) {
			t.Errorf("no answer; the peer knows probes: %t", handler != nil)
		}
	}
	if !c.alive() {
		t.Error("a probe ended the connection")
	}
}

// A receiver that has stopped reading has not lost its path.
func TestFlowControlIsNotALostProbe(t *testing.T) {
	r := newRing(t)
	ctx := testContext(t)
	const window = 64 << 10
	a, b := r.open(newNode(t), nil), r.open(newNode(t), func(c *Config) { c.Windows.ConnMax = window })
	b.Handle(KindShardWrite, func(ctx context.Context, s Stream) { <-ctx.Done(); Abort(s) })
	c, err := a.connect(ctx, b.Self().Node, ClassBulk) // no other probe uses up its window
	must(t, err)
	s, err := a.OpenStream(ctx, b.Self().Node, ClassBulk, KindShardWrite)
	must(t, err)
	defer Abort(s)
	_, err = s.Write(make([]byte, window-probeBytes/2))
	must(t, err)
	if probeIsLost(c, time.Millisecond) {
		t.Error("a probe that could not be sent counts as lost")
	}
}

// The doctor tells of a path that carries small packets only.
func TestPathMTU(t *testing.T) {
	r := newRing(t)
	a, b := r.open(newNode(t), nil), r.open(newNode(t), nil)
	if mtu := a.PathMTU(testContext(t), b.Self().Node); mtu < 1280 {
		t.Errorf("%d bytes on the loopback interface", mtu)
	}
}
