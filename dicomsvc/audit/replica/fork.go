package replica

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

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
	if _, moved := k.shelf.fork(o.Log); !moved { // otherwise the drop was interrupted
		if err := k.moveBranch(ctx, id, head, o.Size); err != nil {
			return err
		}
	}
	k.mu.Lock()
	k.lost[o.Log] = max(k.lost[o.Log], o.Size)
	k.mu.Unlock()
	return k.shelf.drop(context.WithoutCancel(ctx), o.Log)
}

// A move is the progress of moveBranch, so that another attempt repeats nothing.
type move struct {
	fork
	refused     bool
	next        int64        // the entry to copy
	first, last audit.Record // of the copies
	recorded    bool         // the loss is in the log
}

// moveBranch copies this node's branch of a log, records the loss, and marks the log.
func (k *Keeper) moveBranch(ctx context.Context, id place.NodeID, head audit.Head, size int64) error {
	m := k.moves[head.Log]
	if m == nil {
		at, err := k.findFork(ctx, id, head, size)
		if err != nil {
			return err
		}
		if m, err = k.planMove(ctx, head, at); err != nil {
			return err
		}
		k.moves[head.Log] = m
	}
	if m.refused {
		return audit.ErrDiverged
	}
	ctx = context.WithoutCancel(ctx) // the next process would copy the entries again
	if err := k.copyEntries(ctx, head, m); err != nil {
		return fmt.Errorf("copy entry %d: %w", m.next, err)
	}
	if !m.recorded {
		what := fmt.Sprintf("the entries from %d on differed from those at node %s; this node's %d are now among "+
			"entries %d to %d of log %s", m.At, k.peerName(id), head.Size-m.At, m.first.Index, m.last.Index, m.last.Log)
		if _, err := k.store.Append(k.lossRecord(head.Log, what)); err != nil {
			return err
		}
		m.recorded = true
		k.cfg.Log.Error("this node wrote two versions of an audit log and keeps the records of both; "+
			"run osteon audit verify", "log", head.Log, "from", m.At)
	}
	if err := k.store.Sync(ctx); err != nil {
		return err
	}
	return k.shelf.keepFork(head.Log, m.fork)
}

func (k *Keeper) peerName(id place.NodeID) string {
	for _, n := range k.cfg.Nodes() {
		if n.ID == id {
			return n.Name
		}
	}
	return id.String()
}

// planMove writes nothing. It refuses a log that was altered, or whose branch cannot be copied whole.
func (k *Keeper) planMove(ctx context.Context, head audit.Head, at int64) (*move, error) {
	report, err := k.store.Verify(ctx)
	if err != nil {
		return nil, err
	}
	waiting, err := k.store.Cursor(queueCursor).Waiting()
	if err != nil {
		return nil, err
	}
	entry, err := k.entry(head.Log, at)
	if slices.ContainsFunc(report.Problems, func(p audit.Problem) bool { return p.Log == head.Log || p.Log == "" }) {
		err = errors.New("the stored entries are damaged or were changed")
	}
	for index := at; index < head.Size && err == nil; index++ {
		_, err = k.standalone(head.Log, index)
	}
	if err != nil {
		k.cfg.Log.Error("an audit log has two versions and cannot be mended; run osteon audit verify",
			"log", head.Log, "err", err)
		return &move{refused: true}, nil
	}
	sum := sha256.Sum256(entry)
	// The count is of all logs, so the queue may repeat entries, but it skips none.
	return &move{fork: fork{At: at, Dropped: sum[:], Unsent: max(0, min(at, head.Size-waiting))}, next: at}, nil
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

// standalone returns an entry for another log. An entry that adds counts becomes a record of its
// own, because it cannot point into another log.
func (k *Keeper) standalone(log string, index int64) (audit.Record, error) {
	r, err := k.record(log, index)
	if adds := r; err == nil && adds.AddsTo != nil {
		r, err = k.record(log, *adds.AddsTo)
		r.Last, r.Requests, r.Instances, r.Bytes = adds.Last, adds.Requests, adds.Instances, adds.Bytes
	}
	return r, err
}

// copyEntries appends the rest of a branch to the current log.
func (k *Keeper) copyEntries(ctx context.Context, head audit.Head, m *move) error {
	for ; m.next < head.Size; m.next++ {
		r, err := k.standalone(head.Log, m.next)
		if err == nil && m.next%copiesQueuedMax == 0 {
			err = k.store.Sync(ctx)
		}
		if err == nil {
			m.last, err = k.store.Append(r)
		}
		if err != nil {
			return err
		}
		if m.next == m.At {
			m.first = m.last
		}
	}
	return nil
}
