package node

import (
	"context"
	"time"
)

// safeguardFigures are what the metrics say of a freeze and of requests; -1 when the catalog cannot tell.
func (n *Node) safeguardFigures() (frozen, open float64) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	g, err := n.cat.Safeguard(ctx)
	waiting := 0
	if err == nil {
		waiting, err = n.cat.OpenRequests(ctx)
	}
	if err != nil {
		return -1, -1
	}
	return flag(!g.Frozen.IsZero()), float64(waiting)
}
