package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// A peer is the state of the exchange with one other node. Keeper.mu guards it.
type peer struct {
	log     string // the log of this node that sent refers to
	sent    int64  // entries of that log that the peer has
	pushing bool
	pushIn  int // ticks until a failed push is repeated

	compareIn int  // ticks until the next comparison
	greeted   bool // the peer knows that this node has started

	pushErr, pullErr error // of the last attempts
}

func (k *Keeper) update(id place.NodeID, change func(*peer)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.peers[id] == nil {
		k.peers[id] = &peer{}
	}
	change(k.peers[id])
}

// live returns the other nodes that are believed to be up.
func (k *Keeper) live() (ids []place.NodeID) {
	for _, n := range k.cfg.Nodes() {
		if n.Live && n.ID != k.cfg.Self {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// Run exchanges logs with the other nodes. It returns when ctx has ended.
func (k *Keeper) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { k.pullLoop(ctx) })
	k.pushLoop(ctx, &loops)
	loops.Wait()
}

// Flush sends the last records of a node that stops. Call it after Run has returned. Records that
// reach no other node are sent after the next start.
func (k *Keeper) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if err := k.settle(ctx); err != nil {
		k.cfg.Log.Warn("last audit records not signed", "err", err)
	}
	var pushes sync.WaitGroup
	k.pushAll(ctx, &pushes)
	pushes.Wait()
}

func (k *Keeper) pushLoop(ctx context.Context, pushes *sync.WaitGroup) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	credit, ticks := checkpointBurst, 0
	var signErr error
	for {
		changed := k.store.Changed()
		err := k.start()
		if err == nil {
			if head, _ := k.store.Head(k.store.Own()); credit > 0 && head.Size > k.shelf.seal(head.Log).Size {
				credit--
				signErr = k.sign(head.Log) // a later round tries again
			} else if credit > 0 {
				signErr = nil
			}
			k.pushAll(ctx, pushes)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
			k.cfg.Jobs.Report(ctx, "sign audit records", cmp.Or(err, signErr))
			k.reportPeers(ctx)
			if ticks++; ticks%checkpointTicks == 0 {
				credit = min(credit+1, checkpointBurst)
			}
			for _, id := range k.live() {
				k.update(id, func(p *peer) { p.pushIn = max(0, p.pushIn-1) })
			}
		}
	}
}

// pushAll starts a push to each live node that lacks entries of the current log. Each push has its
// own goroutine, so a silent node delays no other.
func (k *Keeper) pushAll(ctx context.Context, pushes *sync.WaitGroup) {
	log := k.store.Own()
	size := k.shelf.size(log)
	for _, id := range k.live() {
		k.update(id, func(p *peer) {
			if p.pushing || p.pushIn > 0 {
				return
			}
			if p.log != log {
				p.log, p.sent = log, 0
			}
			if from := p.sent; from < size {
				p.pushing = true
				pushes.Go(func() { k.push(ctx, id, log, from, size) })
			} else {
				p.pushErr = nil
			}
		})
	}
}

func (k *Keeper) push(ctx context.Context, id place.NodeID, log string, from, to int64) {
	sent, err := k.send(ctx, id, log, from, to)
	if errors.Is(err, audit.ErrDiverged) || sent > k.shelf.size(log) {
		k.abandon(log)
		k.update(id, func(p *peer) { p.compareIn = 0 })
		if log != k.store.Own() { // the new log need not wait
			err = nil
		}
	}
	k.update(id, func(p *peer) {
		p.pushing, p.sent = false, sent
		if err != nil && ctx.Err() == nil {
			p.pushIn = retryIn(err)
		}
		p.pushErr = failureAt(id, err)
	})
}

// send pushes the entries of a log up to a size, and returns how many the node has.
func (k *Keeper) send(ctx context.Context, id place.NodeID, log string, from, to int64) (int64, error) {
	for from < to {
		p, err := k.shelf.read(log, from)
		if err != nil {
			return from, err
		}
		encoded, err := p.encode()
		if err != nil {
			return from, err
		}
		r, err := k.call(ctx, id, request{Push: encoded})
		if err != nil {
			return from, err
		}
		if r.Size < p.seal.Size {
			return max(0, r.Size), fmt.Errorf("the node has only %d entries of audit log %s", r.Size, log)
		}
		from = r.Size
	}
	return from, nil
}

// pullLoop asks one node at a time, so that a new node fetches each entry once.
func (k *Keeper) pullLoop(ctx context.Context) {
	var before []place.NodeID
	for range cluster.Ticks(ctx, tick) {
		live := k.live()
		moved := !slices.Equal(live, before)
		before = live
		for _, id := range live {
			var due bool
			k.update(id, func(p *peer) {
				p.compareIn--
				if due = moved || p.compareIn <= 0; due {
					p.compareIn = compareTicks
				}
			})
			if !due || k.start() != nil {
				continue
			}
			err := k.pull(ctx, id)
			k.update(id, func(p *peer) {
				if err != nil {
					p.compareIn = min(p.compareIn, retryIn(err))
				}
				p.pullErr = failureAt(id, err)
			})
		}
	}
}

// pull fetches the entries that another node has and this one lacks. A bad log stops no other.
func (k *Keeper) pull(ctx context.Context, id place.NodeID) error {
	req := request{Compare: digest(k.shelf.offers())}
	k.update(id, func(p *peer) { req.Started = !p.greeted })
	r, err := k.call(ctx, id, req)
	if err != nil {
		return err
	}
	k.update(id, func(p *peer) { p.greeted = true })
	var first error
	for _, o := range r.Offers {
		err := k.fetch(ctx, id, o)
		if errors.Is(err, audit.ErrDiverged) && writes(k.cfg.Self, o.Log) {
			// A pull from another node may have given way meanwhile.
			if err = k.giveWay(ctx, id, o); err == nil || errors.Is(err, audit.ErrDiverged) {
				err = k.fetch(ctx, id, o)
			}
		}
		if isAway(err) || errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if first == nil && err != nil {
			first = fmt.Errorf("audit log %q: %w", o.Log, err)
		}
	}
	return first
}

func (k *Keeper) fetch(ctx context.Context, id place.NodeID, o offer) error {
	for from := k.shelf.size(o.Log); from < o.Size; {
		r, err := k.call(ctx, id, request{Fetch: o.Log, From: from})
		if err != nil {
			return err
		}
		if _, err := k.accept(ctx, r.Piece); err != nil {
			return err
		}
		last := from
		if from = k.shelf.size(o.Log); from <= last {
			return errors.New("the node sent entries that were not requested")
		}
	}
	if k.shelf.differs(o.Log, o.tree) {
		return audit.ErrDiverged
	}
	return nil
}

// retryIn returns the ticks to wait after an error. An upgraded node announces itself.
func retryIn(err error) int {
	if errors.Is(err, link.ErrUnknownKind) || errors.Is(err, audit.ErrDiverged) || errors.Is(err, errForged) {
		return compareTicks
	}
	return retryTicks
}

// failureAt names the peer in an error. It returns nil if the peer is down, which gossip reports.
func failureAt(id place.NodeID, err error) error {
	if err == nil || isAway(err) {
		return nil
	}
	return fmt.Errorf("node %s: %w; if this lasts, run osteon audit verify", id, err)
}

// reportPeers reports the first failure of each direction among the live peers.
func (k *Keeper) reportPeers(ctx context.Context) {
	var push, pull error
	for _, id := range k.live() {
		k.update(id, func(p *peer) { push, pull = cmp.Or(push, p.pushErr), cmp.Or(pull, p.pullErr) })
	}
	k.cfg.Jobs.Report(ctx, "send audit records to other nodes", push)
	k.cfg.Jobs.Report(ctx, "fetch audit records from other nodes", pull)
}
