package replica

import (
	"bytes"
	"context"
	"fmt"

	"osteon/dicomsvc/audit"
	"osteon/erasure/place"
)

// A machine that is rolled back with its memory goes on writing its log from an earlier entry. The
// other nodes never replace entries, so the origin gives way. It copies the entries of its branch
// into its current log, records a loss, and drops its branch.

// giveWay removes this node's version of a log, so that it can fetch the version that another node
// offers. It returns audit.ErrDiverged unless this store began the log and the node signed both
// versions. Entries that contradict their own checkpoint stay, as evidence for Verify.
func (k *Keeper) giveWay(ctx context.Context, id place.NodeID, o offer) error {
	k.givingWay.Lock()
	defer k.givingWay.Unlock()
	k.abandon(o.Log)
	if err := k.store.Sync(ctx); err != nil {
		return err
	}
	head, _ := k.store.Head(o.Log)
	if !head.Own || o.Log == k.store.Own() || k.shelf.differs(o.Log, k.shelf.seal(o.Log).tree) {
		return audit.ErrDiverged
	}
	fork, err := k.findFork(ctx, id, head, o.Size)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // a second attempt would copy the entries twice
	if err := k.copyEntries(ctx, head, fork); err != nil {
		return err
	}
	what := fmt.Sprintf("the entries from %d on differed from those at another node, as after a "+
		"rollback; the node moved its %d to log %s", fork, head.Size-fork, k.store.Own())
	if _, err := k.store.Append(k.lossRecord(o.Log, what)); err != nil {
		return err
	}
	if err := k.store.Sync(ctx); err != nil {
		return err
	}
	k.cfg.Log.Error("this node wrote two versions of an audit log and keeps the records of both; "+
		"run osteon audit verify", "log", o.Log, "from", fork)
	k.mu.Lock()
	k.lost[o.Log] = max(k.lost[o.Log], o.Size)
	k.mu.Unlock()
	return k.shelf.drop(ctx, o.Log)
}

// findFork returns the first entry of a log that differs at another node, which has size entries.
// It bisects, because a log can span months.
func (k *Keeper) findFork(ctx context.Context, id place.NodeID, head audit.Head, size int64) (int64, error) {
	low, high := head.First, min(head.Size, size)
	var first *audit.Run // the earliest run that ends after the fork
	for low < high {
		middle := low + (high-low)/2
		r, err := k.call(ctx, id, request{Fetch: head.Log, From: middle})
		if err != nil {
			return 0, err
		}
		p, err := decodePiece(r.Piece)
		if err == nil {
			err = p.seal.check(head.Log, k.cfg.CAs())
		}
		if err != nil {
			return 0, err
		}
		if root, err := k.store.Root(head.Log, p.seal.Size); err == nil && root == p.seal.Root && p.seal.Size > middle {
			low = middle + 1
		} else {
			high, first = middle, &p.run
		}
	}
	if first == nil || first.From != low {
		return 0, audit.ErrDiverged
	}
	for i, theirs := range first.Entries[:min(int64(len(first.Entries)), head.Size-low)] {
		ours, err := k.entry(head.Log, low+int64(i))
		if err != nil || !bytes.Equal(ours, theirs) {
			return low + int64(i), err
		}
	}
	return 0, audit.ErrDiverged
}

func (k *Keeper) entry(log string, index int64) ([]byte, error) {
	run, err := k.store.Export(log, index, index+1, 0)
	if err != nil {
		return nil, err
	}
	if len(run.Entries) == 0 {
		return nil, fmt.Errorf("audit log %q lacks entry %d: %w", log, index, audit.ErrNotFound)
	}
	return run.Entries[0], nil
}

func (k *Keeper) record(log string, index int64) (audit.Record, error) {
	entry, err := k.entry(log, index)
	if err != nil {
		return audit.Record{}, err
	}
	return audit.Decode(entry)
}

// copyEntries appends the entries of a log, from an index on, to the current log. An entry that adds
// counts becomes a record of its own, because it cannot point into another log.
func (k *Keeper) copyEntries(ctx context.Context, head audit.Head, from int64) error {
	for index := from; index < head.Size; index++ {
		r, err := k.record(head.Log, index)
		if adds := r; err == nil && adds.AddsTo != nil {
			r, err = k.record(head.Log, *adds.AddsTo)
			r.Last, r.Requests, r.Instances, r.Bytes = adds.Last, adds.Requests, adds.Instances, adds.Bytes
		}
		if err == nil {
			_, err = k.store.Append(r)
		}
		if err == nil && index%copiesQueuedMax == 0 {
			err = k.store.Sync(ctx)
		}
		if err != nil {
			return fmt.Errorf("copy entry %d: %w", index, err)
		}
	}
	return nil
}
