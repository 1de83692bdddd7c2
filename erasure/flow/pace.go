package flow

import (
	"context"
	"sync"
	"time"
)

const (
	// busyFor is how long senders count as busy after their last byte. It is longer than any sync.
	busyFor = 100 * time.Millisecond
	// paceLook is how often a job that is held back looks whether its rate has changed.
	paceLook = 100 * time.Millisecond
	// BusyShare is the part of its rate that a job usually keeps while clients use the node.
	BusyShare = 16
)

// Rates say how many bytes a second a background job may handle. 0 is no limit.
type Rates struct {
	// Idle holds while no client stores or reads at this node, and Busy otherwise.
	Idle, Busy int64
	// Share, unless it is 0, adds one byte to Busy for so many that arrive for the journal.
	Share int64
	// IsBusy makes the node count as busy in any case.
	IsBusy bool
}

// Steady returns the Rates of a job that does not slow down for clients.
func Steady(rate int64) Rates { return Rates{Idle: rate, Busy: rate} }

// Yielding returns the Rates of a job that keeps a small part of its rate while there are clients.
func Yielding(rate int64) Rates { return Rates{Idle: rate, Busy: max(1, rate/BusyShare)} }

// A Pace holds one background job to its Rates. It is safe for concurrent use.
type Pace struct {
	s   *Scheduler
	now func() time.Time

	mu     sync.Mutex
	slept  time.Time // the zero time plus all pauses
	ahead  int64     // what Count has added since the last look
	seen   int64     // of Scheduler.arrived
	grew   time.Time // when that was seen to grow
	earned time.Time // when credit was last added to
	credit float64   // below 0: the bytes that the job is ahead
}

// Pace returns a Pace that reads the time from now. If now is nil, only its pauses count as time.
func (s *Scheduler) Pace(now func() time.Time) *Pace { return &Pace{s: s, now: now} }

// Wait blocks until the job has made up for its earlier bytes or ctx ends. Then it counts n more.
// So a caller who asks for much does not wait for ever behind one who asks for little.
func (p *Pace) Wait(ctx context.Context, n int64, rates func() Rates) error {
	for w := (pause{}); ; {
		if w = p.try(n, rates(), w); w.lasts == 0 || !sleep(ctx.Done(), w.lasts) {
			return ctx.Err()
		}
	}
}

// Count counts n bytes that the job has handled already. The next Wait makes up for them.
func (p *Pace) Count(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ahead += n
}

type pause struct {
	began time.Time
	lasts time.Duration
}

// try counts n bytes, or returns the next pause. w is the caller's last pause.
func (p *Pace) try(n int64, r Rates, w pause) pause {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slept = p.slept.Add(w.lasts)
	now := p.time()
	passed := max(0, now.Sub(p.earned)) // the clock may have been set back
	if now.Equal(w.began) {             // or it stands still
		passed = w.lasts
	}
	fresh, ahead := p.look(now), p.ahead
	p.ahead = 0
	rate := r.Idle
	if r.IsBusy || p.isBusy(now) {
		if rate = r.Busy; r.Share > 0 {
			p.credit += float64(fresh / r.Share)
		}
	}
	if rate == 0 {
		return pause{} // the debt stays for those who have a limit
	}
	// An idle job saves up for a short moment only, which makes up for late timers.
	p.credit = min(p.credit+passed.Seconds()*float64(rate), 2*paceLook.Seconds()*float64(rate))
	if p.earned.IsZero() {
		p.credit = 0
	}
	p.credit -= float64(ahead)
	p.earned = now
	if p.credit >= 0 {
		p.credit -= float64(n)
		return pause{}
	}
	return pause{now, time.Duration(min(-p.credit/float64(rate), paceLook.Seconds())*float64(time.Second)) + time.Microsecond}
}

func (p *Pace) time() time.Time {
	if p.now == nil {
		return p.slept.Add(time.Hour) // not the zero time
	}
	return p.now()
}

// look returns the bytes that have arrived since the last look.
func (p *Pace) look(now time.Time) int64 {
	fresh := p.s.arrived.Load() - p.seen
	if p.seen += fresh; fresh > 0 {
		p.grew = now
	}
	return fresh
}

func (p *Pace) isBusy(now time.Time) bool {
	return p.s.reading.Load() > 0 || now.Sub(p.grew).Abs() < busyFor
}

// IsBusy reports whether clients store or read at this node.
func (p *Pace) IsBusy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.time()
	p.look(now)
	return p.isBusy(now)
}
