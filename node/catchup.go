package node

import (
	"context"
	"fmt"
	"time"
)

const (
	// quorumPatience is how long a call that changes something waits for the ring to answer: longer than
	// elections take, shorter than an admin at a terminal does.
	quorumPatience = 5 * time.Second
)

// awaitQuorum returns at once when the ring can decide something, else ring.ErrNoQuorum after a while.
func (n *Node) awaitQuorum(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	if _, err := n.ring.ReadIndex(ctx); err != nil {
		return fmt.Errorf("the ring cannot decide anything now: %w", err)
	}
	return nil
}

// seeAll waits until the catalog here has applied what the ring had decided, so that nothing is weighed by an old state.
func (n *Node) seeAll(ctx context.Context) error {
	if err := n.awaitQuorum(ctx); err != nil {
		return fmt.Errorf("%w; bring back nodes that vote, or, where most of them are lost for good, see osteon recover --help", err)
	}
	if err := n.applyCommitted(ctx); err != nil {
		return err
	}
	n.topo.refresh(ctx)
	return nil
}

// fresh waits until this node has applied what the ring had decided when it was asked, so that what is decided next is
// decided on what there is.
func (n *Node) fresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	index, err := n.ring.ReadIndex(ctx)
	if err != nil {
		return fmt.Errorf("the ring cannot decide anything now: %w", err)
	}
	return n.cat.WaitApplied(ctx, index)
}
