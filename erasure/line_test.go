package erasure

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/erasure/place"
)

// A testLine carries all streams of a mesh in both directions. As under TCP, the streams take turns
// at a queue of 100 ms, and the rest waits in large buffers.
type testLine struct {
	rate  int64
	delay time.Duration // one way
	turn  chan struct{}
	free  time.Time
}

func newTestLine(mbit int64, rtt time.Duration) *testLine {
	return &testLine{rate: mbit * 125_000, delay: rtt / 2, turn: make(chan struct{}, 1), free: time.Now()}
}

type packet struct {
	bytes []byte
	due   time.Time
}

// carry moves one direction of a stream until its end.
func (l *testLine) carry(wait *sync.WaitGroup, from, to net.Conn) {
	buffered, flying := make(chan []byte, 4096), make(chan packet, 4096)
	wait.Go(func() {
		defer close(buffered)
		for room := make([]byte, max(1400, l.rate/1000)); ; {
			n, err := from.Read(room)
			if err != nil {
				return
			}
			buffered <- bytes.Clone(room[:n])
		}
	})
	wait.Go(func() {
		defer close(flying)
		for b := range buffered {
			l.turn <- struct{}{}
			time.Sleep(time.Until(l.free) - 100*time.Millisecond)
			l.free = time.Now().Add(max(0, time.Until(l.free)) + time.Duration(len(b))*time.Second/time.Duration(l.rate))
			due := l.free.Add(l.delay)
			<-l.turn
			flying <- packet{b, due}
		}
	})
	wait.Go(func() {
		defer to.Close()
		for p := range flying {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.bytes)
		}
	})
}

const testSlice = 160_000

// A lineTest has packs of 100 slices at three sites, which node 0 reads.
type lineTest struct {
	*testing.T
	*testMesh
	packs byte
}

func (l *lineTest) pack() PackRef {
	line := l.line
	l.line, l.packs = nil, l.packs+1
	l.packID = l.packs
	ref, _ := l.sealPack(place.Geometry{K: 2, M: 1}, 100*testSlice)
	l.line = line
	time.Sleep(2 * time.Minute) // the nodes forget the round trip of the seal
	return ref
}

// read reads slices in the order in which a pack has them if their UIDs end in 0 to 99.
func (l *lineTest) read(ctx context.Context, who string, ref PackRef, slices, atOnce int) time.Duration {
	s, began := l.nodes[0].Store, time.Now()
	ctx = WithIntent(s.cfg.Scheduler.ForReader(ctx, who, time.Now), Intent{Ahead: true, Keep: true})
	next := make(chan int64, slices)
	for i := range int64(slices) {
		if who == "research" {
			next <- i
		} else if i < 10 {
			next <- max(0, 11*i-10)
		} else {
			next <- 11*(i/10) - 9 + i%10
		}
	}
	close(next)
	var readers sync.WaitGroup
	for range atOnce {
		readers.Go(func() {
			for i := range next {
				p, err := s.OpenShared(ctx, ref)
				if err == nil {
					err = p.CopyRange(ctx, io.Discard, i*testSlice, testSlice)
					p.Close()
				}
				if err != nil && ctx.Err() == nil {
					l.Errorf("%s, slice %d: %v", who, i, err)
				}
			}
		})
	}
	readers.Wait()
	return time.Since(began)
}

func (l *lineTest) store(count int) time.Duration {
	began := time.Now()
	for i := range count {
		if _, err := l.put(nil, make([]byte, testSlice), journal.Key{l.packs, byte(i), byte(time.Now().Unix())}, nil); err != nil {
			l.Errorf("store %d: %v", i, err)
		}
	}
	return time.Since(began)
}

func onALine(t *testing.T, mbit int64, rtt time.Duration, test func(*lineTest)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lineTest{T: t, testMesh: openStores(t, "abc", Ack{})}
		l.line = newTestLine(mbit, rtt)
		test(l)
	})
}

// The time depends on which of the five readers runs first, and the Go scheduler decides that. The
// worst orders need 12, 8 and 10 more round trips. Without reading ahead, they are 145, 20 and 28.
func TestAColdPackFillsTheLine(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		mbit  int64
		rtt   time.Duration
		trips time.Duration // beyond the time that the bytes need
	}{{20, 25 * time.Millisecond, 20}, {100, 25 * time.Millisecond, 12}, {10_000, 225 * time.Millisecond, 15}} {
		onALine(t, row.mbit, row.rtt, func(l *lineTest) {
			limit := 50 * testSlice * time.Second / time.Duration(l.line.rate)
			for _, when := range []string{"first", "second", "third"} { // the reader becomes heavy
				took := l.read(l.Context(), "ann", l.pack(), 100, 5)
				if l.Logf("%+v, %s pack: %s, or %.1f round trips more than the line needs", row, when, took, float64(took-limit)/float64(row.rtt)); took > limit+row.trips*row.rtt && when == "first" {
					l.Fail()
				}
				time.Sleep(3 * time.Second)
			}
		})
	}
}

// At 5 Mbit/s, no store is refused and no read fails.
func TestStoresAndPeopleComeBeforeBulkReads(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		mbit     int64
		studies  int
		isMarked bool
	}{{20, 4, false}, {20, 4, true}, {5, 4, false}, {5, 8, false}} {
		onALine(t, row.mbit, 25*time.Millisecond, func(l *lineTest) {
			var packs []PackRef
			for range 2 + row.studies {
				packs = append(packs, l.pack())
			}
			rest := 60 * testSlice * time.Second / time.Duration(l.line.rate)
			lookAlone := l.read(l.Context(), "ann", packs[0], 12, 1)
			time.Sleep(rest)
			storeAlone := l.store(12)
			bulk, stop := context.WithCancel(l.Context())
			var readers sync.WaitGroup
			for _, ref := range packs[2:] {
				readers.Go(func() {
					if row.isMarked {
						p, _ := l.nodes[0].OpenShared(bulk, ref)
						defer p.Close()
						_ = p.CopyRange(WithIntent(flow.InBackground(bulk), Intent{Ahead: true}), io.Discard, 0, 100*testSlice)
						return
					}
					l.read(bulk, "research", ref, 100, 4)
				})
			}
			time.Sleep(time.Second)
			look := l.read(l.Context(), "bob", packs[1], 12, 1)
			time.Sleep(rest - look)
			store := l.store(12)
			stop()
			readers.Wait()
			if l.Logf("%+v: frames %s, alone %s; stores %s, alone %s", row, look, lookAlone, store, storeAlone); row.mbit >= 20 && (2*look > 3*lookAlone || 2*store > 3*storeAlone) {
				l.Fail()
			}
		})
	}
}

// A person's read does not hold up a scanner either.
func TestStoresComeBeforeAPersonsRead(t *testing.T) {
	t.Parallel()
	onALine(t, 20, 25*time.Millisecond, func(l *lineTest) {
		ref, alone := l.pack(), l.store(12)
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { l.read(l.Context(), "ann", ref, 100, 5) })
		time.Sleep(time.Second)
		if took := l.store(12); 2*took > 3*alone {
			l.Errorf("the stores took %s, and %s alone", took, alone)
		}
	})
}
