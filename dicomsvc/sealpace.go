package dicomsvc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// sealPace leaves the machine to senders while there are any, here or at the nodes that this one keeps second copies for: sealing costs
// as much as storing and can be done later. While bytes arrive, sealing gets one for every sealShare of them and sealFloor a second, whatever is
// more than nothing; it runs at full speed when no sender has sent for sealIdle, here or, in bulk, anywhere in the ring, when somebody waits for a seal
// and when more than sealBehindMax or sealBehindVersions wait. So a node under a steady load keeps a bounded backlog and makes it
// up in the first pause.
//
// It is safe for concurrent use.
type sealPace struct {
	arrived atomic.Int64 // bytes that senders have sent, and other nodes for this one's journal
	urgent  atomic.Int32 // callers that wait for a seal
	behind  atomic.Bool  // more than these wait
	busy    atomic.Bool  // more than sealBusyBytes a look reach the ring

	now    func() time.Time
	mu     sync.Mutex
	seen   int64     // of arrived
	last   time.Time // when arrived was seen to grow
	asked  time.Time // when credit was last added to
	credit int64     // bytes that may be sealed; below 0: that were sealed ahead
}

// wait returns once n more bytes may be sealed, or ctx ends.
func (p *sealPace) wait(ctx context.Context, n int64) error {
	for !p.granted(n) {
		if err := pause(ctx, sealPause); err != nil {
			return err
		}
	}
	return nil
}

func (p *sealPace) granted(n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.earn()
	rest := p.asked.Sub(p.last) >= sealIdle && !p.busy.Load()
	switch {
	case p.urgent.Load() > 0 || p.behind.Load() || rest:
		p.credit = max(0, p.credit-n)
	case p.credit > 0: // into debt, or who asks for much would wait as long as another asks for little
		p.credit -= n
	default:
		return false
	}
	return true
}

// earn adds what came to be allowed since the last time.
func (p *sealPace) earn() {
	now, arrived := p.now(), p.arrived.Load()
	fresh := arrived - p.seen
	p.seen = arrived
	if fresh > 0 {
		p.last = now
	}
	passed := min(max(0, now.Sub(p.asked)), sealIdle)
	p.asked = now
	p.credit = min(p.credit+fresh/sealShare+int64(passed)*sealFloor/int64(time.Second), sealBurst)
}

// pause waits for d or the end of ctx.
func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
