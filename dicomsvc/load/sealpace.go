package load

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A SealPace gives senders priority over sealing, which costs as much as storing and can wait.
//
// While bytes arrive, sealing gets one byte for every sealShare of them, plus sealFloor a second.
// It runs at full speed when no sender has sent for sealIdle, when a caller waits for a seal, and
// when the backlog is too large. So a node under steady load keeps a bounded backlog and clears it
// in the first pause.
//
// It is safe for concurrent use.
type SealPace struct {
	meter  *Meter
	urgent atomic.Int32 // callers that wait for a seal
	behind atomic.Bool  // the backlog is too large to yield
	busy   atomic.Bool  // senders are sending to other nodes

	now    func() time.Time
	mu     sync.Mutex
	seen   int64     // of arrived
	last   time.Time // when arrived was seen to grow
	asked  time.Time // when credit was last added to
	credit int64     // bytes that may be sealed; below 0: that were sealed ahead
}

// SealPace returns a SealPace that reads the time from now.
func (m *Meter) SealPace(now func() time.Time) *SealPace { return &SealPace{meter: m, now: now} }

// Hurry lifts the limit until done is called. It is for a caller who waits for a seal.
func (p *SealPace) Hurry() (done func()) {
	p.urgent.Add(1)
	return func() { p.urgent.Add(-1) }
}

// SetBehind says whether the backlog is so large that sealing must no longer yield.
func (p *SealPace) SetBehind(behind bool) { p.behind.Store(behind) }

// SetBusy says whether senders are sending in bulk anywhere in the ring. Sealing then yields even
// if nothing arrives here, because its shards go to the busy nodes.
func (p *SealPace) SetBusy(busy bool) { p.busy.Store(busy) }

// IsPressed reports whether sealing is behind or the ring is busy. Optional work should then wait.
func (p *SealPace) IsPressed() bool { return p.behind.Load() || p.busy.Load() }

// Wait blocks until n more bytes may be sealed or ctx ends.
func (p *SealPace) Wait(ctx context.Context, n int64) error {
	for !p.granted(n) {
		if err := Pause(ctx, sealPause); err != nil {
			return err
		}
	}
	return nil
}

func (p *SealPace) granted(n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.earn()
	switch {
	case p.urgent.Load() > 0 || p.behind.Load() || p.isIdle():
		p.credit = max(0, p.credit-n)
	case p.credit > 0: // into debt, or who asks for much would wait as long as another asks for little
		p.credit -= n
	default:
		return false
	}
	return true
}

// earn adds what came to be allowed since the last time.
func (p *SealPace) earn() {
	now, arrived := p.now(), p.meter.arrived.Load()
	fresh := arrived - p.seen
	p.seen = arrived
	if fresh > 0 {
		p.last = now
	}
	passed := min(max(0, now.Sub(p.asked)), sealIdle)
	p.asked = now
	p.credit = min(p.credit+fresh/sealShare+int64(passed)*sealFloor/int64(time.Second), sealBurst)
}

// Yield returns a function that optional work calls between its steps. While senders send, that
// function pauses yieldRest times as long as the step took. The pauses end when they add up to budget,
// so that the work keeps its deadline. Only one goroutine may call the function at a time.
func (p *SealPace) Yield(budget time.Duration) func(context.Context) error {
	began, owed := p.now(), time.Duration(0)
	return func(ctx context.Context) (err error) {
		if owed = min(owed+yieldRest*p.now().Sub(began), yieldOwedMax, budget); !p.mayYield() {
			owed = 0
		}
		if pause := min(owed, yieldPauseMax); pause > 0 {
			owed, budget = owed-pause, budget-pause
			err = Pause(ctx, pause)
		}
		began = p.now()
		return err
	}
}

// mayYield reports whether senders send, and no seal is urgent or far behind.
func (p *SealPace) mayYield() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.earn()
	return !p.isIdle() && p.urgent.Load() == 0 && !p.behind.Load()
}

func (p *SealPace) isIdle() bool { return p.asked.Sub(p.last) >= sealIdle && !p.busy.Load() }
