package load

import (
	"context"
	"sync/atomic"
	"time"

	"osteon/erasure/flow"
)

// This file keeps the released pacers. Each is a flow.Pace with fixed rates.

const (
	sealShare, sealFloor = 8, 8 << 20
	// Yield pauses yieldRest times as long as the work took, and at most yieldPauseMax at once. Later
	// pauses make up for the rest, up to yieldOwedMax.
	yieldRest, yieldPauseMax, yieldOwedMax = 9, time.Second, 10 * time.Second
)

// A Pace limits how fast a background job reads. The job gets its full rate while no client stores
// or reads, and a fraction of it otherwise.
type Pace struct {
	pace *flow.Pace
	rate int64
}

// Pace returns a Pace of rate bytes a second.
func (m *Meter) Pace(rate int64) *Pace { return &Pace{m.Scheduler().Pace(nil), rate} }

// Wait blocks until n more bytes may be read or ctx ends.
func (p *Pace) Wait(ctx context.Context, n int64) error {
	return p.pace.Wait(ctx, n, func() flow.Rates { return flow.Yielding(max(1, p.rate)) })
}

// RateWhileBusy returns the rate that a Pace must have to reach least bytes a second while clients
// store or read.
func RateWhileBusy(least int64) int64 { return least * flow.BusyShare }

// A SealPace gives clients priority over sealing. It is safe for concurrent use.
type SealPace struct {
	pace         *flow.Pace
	now          func() time.Time
	urgent       atomic.Int32
	behind, busy atomic.Bool
}

// SealPace returns a SealPace that reads the time from now.
func (m *Meter) SealPace(now func() time.Time) *SealPace {
	return &SealPace{pace: m.Scheduler().Pace(now), now: now}
}

// Hurry lifts the limit until done is called. It is for a caller who waits for a seal.
func (p *SealPace) Hurry() (done func()) {
	p.urgent.Add(1)
	return func() { p.urgent.Add(-1) }
}

// SetBehind says whether the backlog is so large that sealing must no longer yield.
func (p *SealPace) SetBehind(behind bool) { p.behind.Store(behind) }

// SetBusy says whether senders are sending in bulk anywhere in the ring.
func (p *SealPace) SetBusy(busy bool) { p.busy.Store(busy) }

// IsPressed reports whether sealing is behind or the ring is busy.
func (p *SealPace) IsPressed() bool { return p.behind.Load() || p.busy.Load() }

func (p *SealPace) isHurried() bool { return p.urgent.Load() > 0 || p.behind.Load() }

// Wait blocks until n more bytes may be sealed or ctx ends.
func (p *SealPace) Wait(ctx context.Context, n int64) error {
	return p.pace.Wait(ctx, n, func() flow.Rates {
		if p.isHurried() {
			return flow.Rates{}
		}
		return flow.Rates{Busy: sealFloor, Share: sealShare, IsBusy: p.busy.Load()}
	})
}

// Yield returns a function that optional work calls between its steps. It pauses while there are
// clients, until the pauses add up to budget. Only one goroutine may call it at a time.
func (p *SealPace) Yield(budget time.Duration) func(context.Context) error {
	began, owed := p.now(), time.Duration(0)
	return func(ctx context.Context) (err error) {
		if owed = min(owed+yieldRest*p.now().Sub(began), yieldOwedMax, budget); !p.pace.IsBusy() && !p.busy.Load() || p.isHurried() {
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
