package migrate

import (
	"context"
	"sync"
	"time"
)

// A pacer keeps the transfers of one job within a rate. It is safe for concurrent use.
type pacer struct {
	now func() time.Time

	mu   sync.Mutex
	rate int64 // bytes per second, or 0 for no limit
	// arrived counts the bytes, and allowed is how many the rate has permitted by the time at.
	arrived, allowed float64
	at               time.Time
}

func (p *pacer) setRate(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = rate
}

// wait returns how long the rate takes to permit a count of bytes. The caller holds mu.
func (p *pacer) wait(count float64) time.Duration {
	now := p.now()
	if p.rate == 0 {
		p.allowed, p.at = p.arrived, now
		return 0
	}
	// An idle job saves up for a short moment only, which makes up for late timers.
	rate := float64(p.rate)
	p.allowed, p.at = min(p.allowed+rate*max(now.Sub(p.at).Seconds(), 0), p.arrived+rate*look.Seconds()), now
	return time.Duration(min((count-p.allowed)/rate, look.Seconds()) * float64(time.Second))
}

// take counts bytes, and blocks until the rate permits them or exempt returns true.
func (p *pacer) take(ctx context.Context, bytes int64, exempt func() bool) {
	p.mu.Lock()
	p.wait(0)
	p.arrived += float64(bytes)
	count := p.arrived
	for {
		d := p.wait(count)
		p.mu.Unlock()
		if d <= 0 || exempt() || !pause(ctx, d, nil) {
			return
		}
		p.mu.Lock()
	}
}
