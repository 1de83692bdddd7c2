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
