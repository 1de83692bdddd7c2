package seal

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// collectEncodes removes this node's shards of dead encodes and says so. It also aborts what this node began
// and is not at work on, for an encode is never resumed; and, at the ring's leader, encodes whose sealer went
// away. It reports whether there are encodes that are neither sealed nor forgotten.
func (s *Sealer) collectEncodes(ctx context.Context) (open bool, err error) {
	encodes, err := s.cfg.Catalog.Encodes(ctx)
	if err != nil || len(encodes) > 0 && (s.cfg.Ring.Restoring() || s.cfg.Ring.Following()) {
		return true, err
	}
	var errs []error
	for _, e := range encodes {
		switch e.State {
		case catalog.EncodeAborted, catalog.EncodeSuperseded:
			errs = append(errs, s.forgetEncode(ctx, e))
		case catalog.EncodeBegun:
			if plant.Is(plant.EncodeCollectedEarly) {
				errs = append(errs, s.forgetEncode(ctx, e))
			}
			if e.Sealer == s.self && !s.encoding.is(e.Encode) {
				errs = append(errs, s.abortEncode(ctx, e, "its sealer gave it up"))
				continue
			}
			errs = append(errs, s.abortStale(ctx, e, s.cfg.Now().Sub(e.BegunAt)))
		}
	}
	return len(encodes) > 0, errors.Join(errs...)
}

func (s *Sealer) forgetEncode(ctx context.Context, e catalog.EncodeRecord) error {
	var mine []int
	for i, slot := range e.Placement {
		if slot.Node == s.self {
			mine = append(mine, i)
		}
	}
	if len(mine) == 0 || slices.Contains(e.Forgotten, s.self) || s.pin.is(e.Pack) {
		return nil
	}
	err := s.cfg.Store.RemoveShards(e.Pack, e.Encode, mine)
	if errors.Is(err, erasure.ErrBeingMade) { // one may still be written, for a sealer that is out of reach
		return nil
	}
	if err != nil {
		return err
	}
	return s.cfg.Ring.Propose(ctx, catalog.ForgetEncode{Encode: e.Encode, Node: s.self})
}

func (s *Sealer) abortStale(ctx context.Context, e catalog.EncodeRecord, age time.Duration) error {
	if !s.cfg.Ring.Leads() || age < staleEncode {
		return nil
	}
	for _, n := range s.cfg.Ring.Nodes() {
		if n.ID == e.Sealer && n.Live && age < sealAgeMax {
			return nil
		}
	}
	return s.abortEncode(ctx, e, "its sealer is gone")
}

func (s *Sealer) abortEncode(ctx context.Context, e catalog.EncodeRecord, why string) error {
	err := s.cfg.Ring.Propose(ctx, catalog.SealAbort{Encode: e.Encode, Why: why})
	if errors.Is(err, catalog.ErrRaced) {
		return nil
	}
	return err
}

// Pin keeps the local shards of a pack from being collected until the next call. The zero ID pins
// nothing.
func (s *Sealer) Pin(id place.PackID) { s.pin.set(id) }

// pinned is the pack whose shards must not be collected now.
type pinned struct {
	mu sync.Mutex
	id place.PackID
}

func (p *pinned) set(id place.PackID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id = id
}

func (p *pinned) is(id place.PackID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.id == id
}

// encoding holds the encodes that this node is at work on.
type encoding struct {
	mu  sync.Mutex
	now map[place.EncodeID]bool
}

func (e *encoding) begin(id place.EncodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.now == nil {
		e.now = map[place.EncodeID]bool{}
	}
	e.now[id] = true
}

func (e *encoding) end(id place.EncodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.now, id)
}

func (e *encoding) is(id place.EncodeID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.now[id]
}
