package erasure

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"osteon/erasure/journal"
	"osteon/erasure/room"
)

// ownCopy is an object on its way into this node's own journal. A goroutine of its own writes to the disk,
// so that a disk that stalls never holds a sender for longer than localCommitMax; an object of less than
// one parcel starts it at Commit. The methods belong to one goroutine.
type ownCopy struct {
	store  *Store
	writer *journal.Writer // of run, once there is a queue
	queue  chan ownOrder   // nil: run was not started
	state  atomic.Int32    // ownRunning and so on
	result chan error      // what became of it, unless it was given up
	broken chan struct{}   // closed by run when the journal refused a write
	err    error           // valid once broken is closed
	over   bool            // committed, aborted or given up
	slow   bool            // given up because of the disk; valid in state ownGivenUp
}

// ownOrder is a parcel or the commit. The commit carries the last parcel, if there is one.
type ownOrder struct {
	commit bool
	parcel *parcel
	ctx    context.Context
	key    journal.Key
	note   []byte
}

const (
	ownRunning int32 = iota
	ownEnded         // its result is or will be in the channel
	ownGivenUp       // nobody waits for it any more
)

func (s *Store) beginOwn() *ownCopy { return &ownCopy{store: s, writer: s.journal.Begin()} }

// write takes a share of p. It fails with the journal's error or ErrStalled.
func (o *ownCopy) write(p *parcel) error { return o.send(ownOrder{parcel: p.share()}) }

// send hands an order to run, which it starts when need be.
func (o *ownCopy) send(order ownOrder) error {
	if o.over {
		return journal.ErrClosed
	}
	if o.queue == nil {
		if !o.store.enter() {
			return journal.ErrClosed
		}
		o.queue, o.result, o.broken = make(chan ownOrder, parcelsQueuedMax), make(chan error, 1), make(chan struct{})
		go o.run() // ends when the queue is closed and the journal has answered; Store.Close waits for it
	}
	select {
	case o.queue <- order:
		return nil
	case <-o.broken:
		return o.err
	default:
	}
	patience := time.NewTimer(localCommitMax)
	defer patience.Stop()
	select {
	case o.queue <- order:
		return nil
	case <-o.broken:
		return o.err
	case <-patience.C:
		o.over = true
		close(o.queue)
		return cmp.Or(o.leave(ErrStalled), ErrStalled)
	}
}

// commit takes a share of last, which may be nil, and makes the object durable. When it gives up,
// because the disk stalls or ctx ends, the object may become durable all the same: Config.Held is
// told then.
func (o *ownCopy) commit(ctx context.Context, last *parcel, key journal.Key, note []byte) error {
	if last != nil {
		last.share()
	}
	if err := o.send(ownOrder{commit: true, parcel: last, ctx: context.WithoutCancel(ctx), key: key, note: note}); err != nil {
		return err
	}
	o.over = true
	close(o.queue)
	stalled := time.NewTimer(localCommitMax)
	defer stalled.Stop()
	select {
	case err := <-o.result:
		return err
	case <-stalled.C:
		return o.leave(ErrStalled)
	case <-ctx.Done():
		return o.leave(ctx.Err())
	}
}

// abort forgets the object; after commit it does nothing.
func (o *ownCopy) abort() {
	switch {
	case o.over:
		return
	case o.queue == nil:
		o.over = true
		o.writer.Abort()
	default:
		o.over = true
		close(o.queue)
	}
}

// leave lets run be at work with nobody waiting for it any more, and returns the cause; or the result when
// run has ended in this moment.
func (o *ownCopy) leave(cause error) error {
	if o.slow = errors.Is(cause, ErrStalled); o.slow {
		o.store.stalled.Add(1)
	}
	if o.state.CompareAndSwap(ownRunning, ownGivenUp) {
		return cause
	}
	if o.slow {
		o.store.stalled.Add(-1)
	}
	return <-o.result
}

// run does the orders until the queue is closed or the store is.
func (o *ownCopy) run() {
	defer o.store.running.Done()
	committed, err := o.work()
	o.writer.Abort()
	if o.state.CompareAndSwap(ownRunning, ownEnded) {
		o.result <- err
		return
	}
	if o.slow {
		o.store.stalled.Add(-1)
	}
	if committed != nil && err == nil {
		o.store.cfg.Held(committed.key, committed.note, o.store.cfg.Self)
	}
}

// work returns the order of the commit, when there was one, and the first error.
func (o *ownCopy) work() (committed *ownOrder, err error) {
	for {
		var order ownOrder
		var more bool
		select {
		case order, more = <-o.queue:
		case <-o.store.ctx.Done():
			if err == nil {
				err = o.refuse(journal.ErrClosed)
			}
			return nil, err
		}
		switch {
		case !more:
			return committed, err
		case order.commit && err == nil:
			err = o.writer.CommitAfter(order.ctx, order.parcel.bytes(), order.key, order.note)
			committed = &order
		case err == nil:
			if _, werr := o.writer.Write(order.parcel.data); werr != nil {
				err = o.refuse(werr)
			}
		}
		if order.parcel != nil {
			order.parcel.release()
		}
	}
}

// refuse makes later orders fail with err.
func (o *ownCopy) refuse(err error) error {
	o.err = err
	close(o.broken)
	return err
}

// Ready returns nil while this node can take instances, else what keeps it: ErrStalled while its disk does
// not answer, journal.ErrFull below the reserve of free space, journal.ErrFenced.
func (s *Store) Ready() error {
	if err := s.journal.Fenced(); err != nil {
		return err
	}
	if s.stalled.Load() > 0 {
		return ErrStalled
	}
	return s.home().room(s.cfg.Now())
}

// BelowReserve reports whether a disk has too few bytes free to take instances.
func BelowReserve(free, total int64) bool { return !room.Disk{Free: free, Total: total}.TakesImages() }
