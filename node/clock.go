package node

import (
	"context"
	"time"

	"osteon/raft/catalog"
)

// clockLook is how often a node looks whether a delay waits for its clock.
const clockLook = 10 * time.Second

// clockLoop tells the ring this node's time while a delay waits for it.
func (n *Node) clockLoop(ctx context.Context) {
	for range ticks(ctx, clockLook) {
		if !n.caughtUp.Load() {
			continue
		}
		if err := n.tellClock(ctx); err != nil && ctx.Err() == nil {
			n.env.Log.Debug("the ring has not heard this node's time", "err", err)
		}
	}
}

// clockIsBehind reports whether this node's clock shows a time before its certificate was made, as after a start without a battery: once it is set,
// every delay would seem to be over.
func (n *Node) clockIsBehind() bool {
	return n.env.Now().Before(n.link.CertificateExpiry().Add(-certificateValidity - 24*time.Hour))
}

// tellClock tells the ring this node's time if anything waits for it.
func (n *Node) tellClock(ctx context.Context) error {
	if n.clockIsBehind() {
		return nil
	}
	if wanted, err := n.cat.ClockWanted(ctx, n.id.Node, n.env.Now()); !wanted || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clockLook)
	defer cancel()
	return n.do(ctx, catalog.ReportNode{Node: n.id.Node, At: n.env.Now()})
}
