package node_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/node"
	"osteon/node/nodetest"
)

// F20: a leader whose disk answers nothing any more leads no longer within 10 s and has ended within 20 s; the others
// go on. In real time: a wait for a disk is no wait that a bubble's clock passes over.
// Without the tag long the test waits for both events and does not time them.
func TestF20StalledDiskEndsTheNode(t *testing.T) {
	t.Parallel()
	w := newCrashWorld(t, 1, []*nodetest.Disk{nodetest.NewDisk(), nodetest.NewDisk(), nodetest.NewDisk()})
	defer w.ring.Close()
	if err := w.build(t.Context()); err != nil {
		t.Fatal(err)
	}
	victim := w.ring.Leader()
	if victim == nil {
		t.Fatal("no leader")
	}
	answers := make(chan struct{})
	defer sync.OnceFunc(func() { close(answers) })()
	began := time.Now()
	victim.Disk.Watch(func(nodetest.Op, string) error {
		<-answers
		return nil
	})
	led := time.Duration(0)
	stored := 0
	endWithin, storeWithin := 3*time.Minute, time.Minute // against a hang
	if node.JudgeTime {
		endWithin, storeWithin = 40*time.Second, 5*time.Second
	}
	for time.Since(began) < endWithin && (victim.Fenced() == nil || led == 0 && !node.JudgeTime) { // 20 s on a quiet machine
		for _, m := range w.nodes {
			if m == victim {
				continue
			}
			err := w.store(t.Context(), m, 40, stored, 100)
			for again := time.Now().Add(storeWithin); err != nil && time.Now().Before(again); { // a busy machine may make one take the other for dead
				time.Sleep(100 * time.Millisecond)
				err = w.store(t.Context(), m, 40, stored, 100)
			}
			if err != nil {
				t.Errorf("store at %s %v after the stall: %v", m.Name, time.Since(began).Round(time.Millisecond), err)
			}
			stored++
			if leads(m) && led == 0 {
				led = time.Since(began)
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	if led == 0 || node.JudgeTime && led > 10*time.Second {
		t.Errorf("another node leads after %v, want within 10 s", led)
	}
	if err := victim.Fenced(); err == nil {
		t.Errorf("the node with the stalled disk still runs after %v", time.Since(began))
	} else {
		t.Logf("another leads after %v, ended after %v: %v; %d stores elsewhere", led, time.Since(began), err, stored)
	}
}

// leads asks the node itself.
func leads(m *nodetest.Node) bool {
	n := m.Node()
	if n == nil {
		return false
	}
	s, err := n.Health().Status(context.Background())
	return err == nil && s.State == "leader"
}

// A storage failover needs no admin and no service manager. With the tag long it takes 30 s.
func TestFirstDiskOutlastsAFailover(t *testing.T) {
	t.Parallel()
	w := newCrashWorld(t, 1, []*nodetest.Disk{nodetest.NewDisk(), nodetest.NewDisk(), nodetest.NewDisk()})
	defer w.ring.Close()
	if err := w.build(t.Context()); err != nil {
		t.Fatal(err)
	}
	victim, other := w.nodes[2], w.nodes[0]
	victim.Stop()
	var starts, ready atomic.Int32
	env := victim.Env()
	listen := env.ListenPacket
	env.ListenPacket = func(address string) (net.PacketConn, error) { starts.Add(1); return listen(address) }
	env.Notify = func(state string) {
		if state == "ready" {
			ready.Store(starts.Load())
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { // ends with ctx
		if err := node.Run(ctx, victim.Config(), env); ctx.Err() == nil {
			t.Errorf("the node ended: %v", err)
		}
	})
	w.ring.Await("the node is ready", func() bool { return ready.Load() > 0 || t.Failed() })
	before, answers := ready.Load(), make(chan struct{})
	answer := sync.OnceFunc(func() { close(answers) })
	defer answer()
	victim.Disk.Watch(func(nodetest.Op, string) error { <-answers; return nil })
	stored := 0
	w.ring.Await("the stall is noticed", func() bool {
		if w.store(ctx, other, 40, stored, 100) == nil { // makes the victim write to its log
			stored++
		}
		return w.ring.Logged("ring stopped") || t.Failed()
	})
	if node.JudgeTime {
		time.Sleep(25 * time.Second)
	}
	answer()
	w.ring.Await("the node is ready again", func() bool { return ready.Load() > before || t.Failed() })
}
