package seal

import (
	"context"
	"sync"

	"osteon/raft/catalog"
)

// A gatherer lets the seals that run side by side share entries of the log, because every node
// syncs every entry. Commands gather while the entry before them is under way, so one that comes
// alone does not wait.
type gatherer struct {
	// do proposes commands and waits until the local catalog has applied them.
	do   func(context.Context, ...catalog.Command) ([]catalog.Result, error)
	turn chan struct{} // full while an entry is under way

	mu   sync.Mutex
	open *gathering
}

// A gathering is the commands of one entry. The caller that brought the first one proposes it.
type gathering struct {
	commands []catalog.Command
	done     chan struct{} // closed when results and err are set
	results  []catalog.Result
	err      error
}

func newGatherer(do func(context.Context, ...catalog.Command) ([]catalog.Result, error)) *gatherer {
	return &gatherer{do: do, turn: make(chan struct{}, 1)}
}

// propose is cluster.View.Propose for a command that is safe to repeat. The riders follow it in the
// same entry, and their results do not count.
func (g *gatherer) propose(ctx context.Context, c catalog.Command, riders ...catalog.Command) error {
	g.mu.Lock()
	if g.open == nil {
		g.open = &gathering{done: make(chan struct{})}
	}
	entry, at := g.open, len(g.open.commands)
	entry.commands = append(append(entry.commands, c), riders...)
	g.mu.Unlock()
	if at == 0 {
		g.send(ctx, entry)
	} else {
		select {
		case <-entry.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	results, err := entry.results, entry.err
	if err != nil && len(entry.commands) > 1 && ctx.Err() == nil { // the fault may be that of another caller
		at = 0
		results, err = g.do(ctx, c)
	}
	if err != nil {
		return err
	}
	return results[at].Err()
}

// send waits for the entry's turn, and proposes all that has gathered by then.
func (g *gatherer) send(ctx context.Context, entry *gathering) {
	defer close(entry.done)
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		entry.err = ctx.Err()
	}
	g.mu.Lock()
	g.open = nil
	g.mu.Unlock()
	if entry.err == nil {
		entry.results, entry.err = g.do(ctx, entry.commands...)
	}
}

// do is gatherer.do for this node.
func (s *Sealer) do(ctx context.Context, commands ...catalog.Command) ([]catalog.Result, error) {
	results, index, err := s.cfg.Catalog.Do(ctx, s.cfg.Ring.AsNode(), commands...)
	if err != nil {
		return nil, err
	}
	return results, s.cfg.Catalog.WaitApplied(ctx, index)
}

// propose proposes the beginning or the end of a seal. Only a small seal takes the riders along.
func (t *attempt) propose(ctx context.Context, c catalog.Command, riders ...catalog.Command) error {
	if t.small {
		return t.sealer.gatherer.propose(ctx, c, riders...)
	}
	return t.sealer.cfg.Ring.Propose(ctx, c)
}
