package node

import (
	"context"
	"fmt"
)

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
