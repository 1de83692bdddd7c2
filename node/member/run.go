package member

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"
)

func fingerprint(der []byte) [32]byte { return sha256.Sum256(der) }

const (
	handOverTimeout = 5 * time.Second
	closeTimeout    = 10 * time.Second
)

// Run runs the member's loops until ctx ends, and returns when they have ended. Call it once.
// catchUpKeys is called after the catalog has caught up. It reports whether the node has the keys
// that the ring uses; until then the member does not count as caught up.
func (m *Member) Run(ctx context.Context, catchUpKeys func(context.Context) bool) {
	m.catchUpKeys = catchUpKeys
	var loops sync.WaitGroup
	loops.Go(func() { m.refused <- m.standing.standingLoop(ctx) })
	for _, loop := range []func(context.Context){
		m.votes.membersLoop, m.topologyLoop, m.catchUpLoop, m.renewer.renewLoop, m.returns.returnLoop,
		m.lagLoop, m.comparer.replicasLoop, m.clocks.clockLoop, m.moveRootKey, m.trust.trustLoop,
		m.votes.leadLoop,
	} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
}

// CaughtUp reports whether the node has caught up with the ring once since its start, and was not
// left behind.
func (m *Member) CaughtUp() bool { return m.caughtUp.Load() && m.tenure.next.Load() == nil }

// CheckStanding returns nil if the node takes part in Raft and knows a leader. Otherwise the error
// says why not, and what to do.
func (m *Member) CheckStanding() error {
	if err := m.LeftBehind(); err != nil {
		return err
	}
	if err := m.ring.Err(); err != nil {
		return fmt.Errorf("fenced: %w", err)
	}
	if why := m.standing.inDoubt(); why != "" {
		return fmt.Errorf("%w: %s", ErrRolledBack, why)
	}
	if !m.ring.Released() {
		return errors.New("waiting for a majority of voters to confirm that the data directory was not rolled back; check that the other nodes are reachable")
	}
	if _, ok := m.ring.Leader(); !ok {
		return errors.New("no quorum: no leader is known; reads still work, and so do stores while two data nodes can reach each other; start or reconnect the nodes that are down")
	}
	return nil
}

// HandOver makes another voter lead, if this node does.
func (m *Member) HandOver(ctx context.Context) {
	if !m.ring.IsLeader() || len(m.Voters()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handOverTimeout)
	defer cancel()
	if err := m.ring.Transfer(ctx); err != nil {
		m.env.Log.Warn("leadership not handed over", "err", err)
	}
}

// catchUpLoop decides when the node is ready: it follows a leader and has applied what was committed when
// it first heard of it.
func (m *Member) catchUpLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if m.catchUpWithKeys(ctx) {
			m.clocks.compareAtStart(ctx)
			m.enrolled()
			m.lookLag() // or answers say until the next look that they may be old
			m.caughtUp.Store(true)
			m.env.Log.Info("node caught up", "applied", m.cat.Applied())
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// enrolled records that this incarnation has the ring's log now, and lets go of what it had before.
func (m *Member) enrolled() {
	err := m.ChangeIdentity(func(id *Identity) { id.Enrolled = true })
	if err == nil {
		err = m.dropAside()
	}
	if err != nil {
		m.env.Log.Error("writing the node identity failed", "err", err)
	}
}

// catchUpWithKeys reports whether the node has applied all committed entries and has the ring's keys.
func (m *Member) catchUpWithKeys(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return m.CatchUpIfLed(ctx) == nil && m.catchUpKeys(ctx)
}
