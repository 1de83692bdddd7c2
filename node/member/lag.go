package member

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// lag knows how far this node's catalog is behind the ring: when all that it has applied was all that there was. It is safe for
// concurrent use.
type lag struct {
	mu sync.Mutex

	fresh  time.Time // everything committed by then is applied
	mark   uint64    // the last committed index that was heard of at markAt
	markAt time.Time
	// elsewhere is the highest index that a live node has announced as applied. The library's commit
	// index never exceeds the local log, so it hides a log that arrives too slowly.
	elsewhere atomic.Uint64
}

const (
	// lagLook is how often a node compares what it has applied with what is committed.
	lagLook = 2 * time.Second
	// silenceMax bounds the silence of a leader that was never heard.
	silenceMax = 365 * 24 * time.Hour
)

// look takes what is applied and committed here, and how long ago the leader was heard: what was committed since then is not known.
func (l *lag) look(now time.Time, applied, committed uint64, silence time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if applied >= l.mark && l.markAt.After(l.fresh) {
		l.fresh = l.markAt
	}
	if heard := now.Add(-min(silence, silenceMax)); applied >= l.mark {
		l.mark, l.markAt = committed, heard
	}
	if applied >= l.mark && l.markAt.After(l.fresh) {
		l.fresh = l.markAt
	}
}

// behind returns how old the answers from the catalog may be.
func (l *lag) behind(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, now.Sub(l.fresh))
}

// Lag returns for how long this node may have missed the ring's decisions. It returns the longest
// duration until the node has caught up after its start.
func (m *Member) Lag() time.Duration {
	if !m.CaughtUp() {
		return math.MaxInt64
	}
	return m.lag.behind(m.env.Now())
}

func (m *Member) lookLag() {
	m.lag.look(m.env.Now(), m.cat.Applied(), max(m.ring.CommitIndex(), m.lag.elsewhere.Load()), m.ring.LastContact())
}

// lagLoop keeps the lag and the times of contact up to date.
func (m *Member) lagLoop(ctx context.Context) {
	look := time.NewTicker(lagLook)
	defer look.Stop()
	for {
		m.lookLag()
		if err := m.gatherer.contacts.note(m.Local(), m.gatherer.others(), m.env.Now()); err != nil {
			m.env.Log.Warn("time of contact not saved", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
	}
}
