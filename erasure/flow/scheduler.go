package flow

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/place"
)

// activeFor is how long a class or a reader counts as active after its last bytes.
const activeFor = time.Second

func isActive(last, now time.Time) bool { return !last.IsZero() && now.Sub(last).Abs() < activeFor }

// A Scheduler knows what a node is doing. The zero value is ready, and it is safe for concurrent use.
type Scheduler struct {
	arrived  atomic.Int64
	reading  atomic.Int64
	accounts accounts
	budgets  [2]budget // by Direction

	mu     sync.Mutex
	now    func() time.Time // nil until Wrap
	seen   [classes]time.Time
	routes map[place.SiteID]*route
}

// Arrive counts n bytes that a sender, or another node, sent for this node's journal.
func (s *Scheduler) Arrive(n int) { s.arrived.Add(int64(n)) }

// Arrived returns the total of the bytes that Arrive counted.
func (s *Scheduler) Arrived() int64 { return s.arrived.Load() }

// BeginRead counts an object as open for a client until the matching EndRead.
func (s *Scheduler) BeginRead() { s.reading.Add(1) }

// EndRead counts an object as closed.
func (s *Scheduler) EndRead() { s.reading.Add(-1) }

// Note says that work of a class is using the lines. Paced streams do that by themselves.
func (s *Scheduler) Note(c Class) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now != nil {
		s.seen[c] = s.now()
	}
}

// A set has the bit 1 << c for each class c in it.
type set uint8

func (s set) hasAbove(c Class) bool { return s&(1<<c-1) != 0 }

// active returns the classes that are using the lines. The caller holds mu.
func (s *Scheduler) active(now time.Time) (all set) {
	for c, last := range s.seen {
		if isActive(last, now) {
			all |= 1 << c
		}
	}
	return all
}

// A Direction is one half of a site's line.
type Direction int

// The directions, as seen from this node.
const (
	Out Direction = iota
	In
)

// A budget holds the background traffic of one direction to a rate.
type budget struct {
	rate    atomic.Int64 // bytes a second, or 0 for no limit
	total   atomic.Int64
	waiting atomic.Int64

	mu   sync.Mutex
	free time.Time // when the next byte may go
}

const (
	// budgetBurst is how much unused time a budget keeps, which makes up for late timers.
	budgetBurst = 20 * time.Millisecond
	// budgetWaitMax bounds one wait, because the clock may have been set back.
	budgetWaitMax = 10 * time.Second
)

// SetLimit holds this node's background traffic with other sites to a rate in bytes a second. 0 is
// no limit.
func (s *Scheduler) SetLimit(d Direction, rate int64) { s.budgets[d].rate.Store(rate) }

// Spent returns the bytes of background traffic with other sites so far.
func (s *Scheduler) Spent(d Direction) int64 { return s.budgets[d].total.Load() }

// Spend blocks until the limit allows n bytes of background traffic, or ctx ends. Paced streams do
// that by themselves.
func (s *Scheduler) Spend(ctx context.Context, d Direction, n int, now func() time.Time) error {
	for ; n > 0; n -= frameMax / 16 { // small steps let the streams go on in between
		if !s.budgets[d].spend(ctx.Done(), min(n, frameMax/16), now) {
			return ctx.Err()
		}
	}
	return nil
}

// spend returns false if done is closed first.
func (b *budget) spend(done <-chan struct{}, n int, clock func() time.Time) bool {
	b.total.Add(int64(n))
	rate := b.rate.Load()
	if rate == 0 {
		return true
	}
	now := clock()
	b.mu.Lock()
	wait := min(max(-budgetBurst, b.free.Sub(now)), budgetWaitMax)
	b.free = now.Add(wait + time.Duration(n)*time.Second/time.Duration(rate))
	b.mu.Unlock()
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	return sleep(done, wait)
}

// step returns how many bytes a stream may send at once, so that each has several turns a second.
func (b *budget) step() int {
	if rate := b.rate.Load(); rate > 0 {
		return int(min(rate/16/(b.waiting.Load()+1), frameMax))
	}
	return frameMax
}

// sleep returns false if done is closed first.
func sleep(done <-chan struct{}, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-done:
		return false
	}
}
