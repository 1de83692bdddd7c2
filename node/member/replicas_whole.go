package member

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/load"
	"osteon/raft/catalog"
)

// A node of an older release can only hash its whole catalog, and only as of its newest log entry.
const (
	// wholeTries is how often the leader asks, because a busy node may just have passed the entry.
	wholeTries = 50
	wholeRetry = replicaWait / 10
	// wholeTimeout bounds all these attempts. The next ones come after wholeBackoff at the earliest.
	wholeTimeout = time.Hour
	wholeBackoff = 6 * time.Hour
)

var errPassed = errors.New("the catalogs change too fast to be compared as a whole")

// hasOlderPeer reports whether a node that is up runs an older release.
func (c *comparer) hasOlderPeer(ctx context.Context) bool {
	if c.m.cat.Reached(catalog.EditionBackup) {
		return false
	}
	u := c.m.CheckUpgrade(ctx)
	return slices.ContainsFunc(u.Nodes, func(r Release) bool { return r.Edition > 0 && r.Edition < catalog.EditionBackup })
}

// askWhole returns the hashes of the whole catalogs at an index, this node's first.
func (c *comparer) askWhole(ctx context.Context, index uint64) ([]replicaHash, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	others := make(chan []replicaHash)
	go func() { others <- c.askPeers(ctx, Request{Replica: index}, func() { stop(errPassed) }) }() // ends with ctx
	own, err := c.replicaAt(ctx, index)
	if err != nil {
		stop(err)
	} else if own.Hash == nil {
		stop(errPassed)
	}
	all := append([]replicaHash{own}, <-others...)
	return all, context.Cause(ctx)
}

// runWhole is run for a ring with older nodes. ask is comparer.askWhole.
func (c *comparison) runWhole(ctx context.Context, ask func(context.Context, uint64) ([]replicaHash, error)) (Replicas, error) {
	ctx, cancel := context.WithTimeout(ctx, wholeTimeout)
	defer cancel()
	for range wholeTries {
		index := c.cat.Applied()
		hashes, err := ask(ctx, index)
		switch {
		case errors.Is(err, errPassed):
			err = load.Pause(ctx, wholeRetry)
		case err == nil && len(hashes) < 2:
			err = errNoAnswer
		case err == nil:
			progress := comparisonProgress{Nodes: len(hashes)}
			progress.add(hashes, c.members)
			return c.finish(ctx, progress, index)
		}
		if err != nil {
			return Replicas{}, err
		}
	}
	return Replicas{}, errPassed
}
