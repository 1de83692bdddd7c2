package node

import (
	"context"
	"fmt"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/bucket"
	"osteon/node/keys"
)

func openCopy(c *CopyConfig, env Env) (*bucket.Bucket, error) {
	if c.To == "" {
		return nil, nil
	}
	b, err := bucket.Open(bucket.Config{To: c.To, Endpoint: c.Endpoint, Region: c.Region, Credentials: c.Credentials, FS: env.FS})
	if err != nil {
		return nil, fmt.Errorf("copy.to: %w", err)
	}
	return b, nil
}

func (n *Node) copyPolicy() dicomsvc.CopyPolicy {
	c := &n.cfg.Copy
	return dicomsvc.CopyPolicy{
		To: n.copyTo, Keep: time.Duration(c.Keep), Lock: c.Lock, Rate: c.Rate,
		Keys: func(ctx context.Context, until time.Time) (bool, error) {
			return n.keys.CopyEscrow(ctx, n.copyTo, until)
		},
		KeysName: keys.EscrowFile, KeysWritten: n.keys.EscrowWritten,
	}
}

func (n *Node) copyMetrics(counter, gauge func(name, help string, value func() float64)) {
	if n.copyTo == nil {
		return
	}
	of := func(f func(dicomsvc.CopyStatus) float64) func() float64 {
		return func() float64 {
			s, _ := n.archive.Copied()
			return f(s)
		}
	}
	counter("osteon_copy_bytes_total", "Bytes of shards that this node put into the off-ring copy.", of(func(s dicomsvc.CopyStatus) float64 { return float64(s.CopiedBytes) }))
	gauge("osteon_copy_waiting_bytes", "Bytes of shards of this node that are not in the off-ring copy yet.", of(func(s dicomsvc.CopyStatus) float64 { return float64(s.WaitingBytes) }))
	gauge("osteon_copy_lag_seconds", "Age of the oldest pack that this node has yet to copy, or how long the copy has been failing if that is longer; 0: up to date.", of(func(s dicomsvc.CopyStatus) float64 {
		return copyLag(s, n.env.Now()).Seconds()
	}))
}

// CopyReport is how far the off-ring copy is, as one node sees it.
type CopyReport struct {
	dicomsvc.CopyStatus
	// Keys are in the copy too, where the ring keeps them in escrow.
	Keys bool `json:"keys"`
}
