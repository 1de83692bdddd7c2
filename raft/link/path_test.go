package link

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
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

// The doctor tells of a path that carries small packets only.
func TestPathMTU(t *testing.T) {
	r := newRing(t)
	a, b := r.open(newNode(t), nil), r.open(newNode(t), nil)
	if mtu := a.PathMTU(testContext(t), b.Self().Node); mtu < 1280 {
		t.Errorf("%d bytes on the loopback interface", mtu)
	}
}
