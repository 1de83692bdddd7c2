package member

import (
	"context"
	"fmt"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/raft/ring"
)

const (
	// QuorumTimeout is how long a call that changes something waits for the ring to answer: longer than
	// elections take, shorter than an admin at a terminal does.
	QuorumTimeout = 5 * time.Second
)

// CheckQuorum returns nil at once if the ring can commit entries. Otherwise it returns an error that
// wraps ring.ErrNoQuorum after QuorumTimeout. It does not wait for the local catalog.
func (m *Member) CheckQuorum(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, QuorumTimeout)
	defer cancel()
	_, err := m.readIndex(ctx)
	return err
}

func (m *Member) readIndex(ctx context.Context) (uint64, error) {
	if err := m.tenure.mayDecide(); err != nil {
		return 0, err
	}
	index, err := m.ring.ReadIndex(ctx)
	if err != nil {
		return 0, fmt.Errorf("the ring cannot accept changes now: %w", err)
	}
	return index, nil
}

// CatchUp waits until the local catalog has applied every entry committed before the call. It waits
// through an election, and fails after QuorumTimeout.
func (m *Member) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, QuorumTimeout)
	defer cancel()
	return cluster.WaitCommitted(ctx, m.readIndex, m.cat)
}

// CatchUpIfLed is like CatchUp, but returns ring.ErrNoQuorum at once if no leader is known. Only ctx
// bounds the wait.
func (m *Member) CatchUpIfLed(ctx context.Context) error {
	if err := m.tenure.mayDecide(); err != nil {
		return err
	}
	if _, ok := m.ring.Leader(); !ok {
		return ring.ErrNoQuorum
	}
	return cluster.WaitCommitted(ctx, m.ring.ReadIndex, m.cat)
}

// TryCatchUp is CatchUpIfLed for a caller that can work with an older catalog. It gives up silently
// after QuorumTimeout.
func (m *Member) TryCatchUp(ctx context.Context) {
	cluster.Barrier(m.CatchUpIfLed).TryCatchUp(ctx, QuorumTimeout)
}

// CatchUpTopology catches up and then refreshes the topology. Call it before changing the ring's
// members. Without a quorum, its error tells the admin how to get one back.
func (m *Member) CatchUpTopology(ctx context.Context) error {
	if err := m.CheckQuorum(ctx); err != nil && m.LeftBehind() == nil {
		return fmt.Errorf("%w; start the voting nodes that are down; if most of them are permanently lost, see osteon recover --help", err)
	}
	if err := m.CatchUpIfLed(ctx); err != nil {
		return err
	}
	m.topo.Refresh(ctx)
	return nil
}
