package erasure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// This file reads a pack from a copy outside the ring when the ring has too few of its shards.

// fallbackHedge is longer than a read of the copy may take. A hedged read would only ask the same
// bucket for more bytes.
const fallbackHedge = time.Hour

// A Fallback returns the source of a data shard in a copy outside the ring. It must not block. The
// source is never closed. If it has a method Bulk() ShardSource, Rebuild reads through the result.
type Fallback func(pack place.PackID, name shard.Name) ShardSource

// SetFallback makes OpenSealed and OpenShared use the Fallback that current returns, unless that is
// nil or PackRef.Away is set. See also RebuildSpec.UseFallback.
func (s *Store) SetFallback(current func() Fallback) { s.currentFallback.Store(&current) }

func (s *Store) fallback() Fallback {
	if current := s.currentFallback.Load(); current != nil {
		return (*current)()
	}
	return nil
}

func everyNode(place.NodeID) bool { return true }

// OpenFallback is OpenSealed without any shard of the ring. It ignores the placement.
func (s *Store) OpenFallback(ctx context.Context, ref PackRef, from Fallback) (*SealedPack, error) {
	if err := ref.Geometry.Check(); err != nil {
		return nil, err
	}
	ref.Placement, ref.Away = make(place.Placement, ref.Geometry.N()), everyNode
	return s.openSealed(ctx, ref, from, link.ClassBulk, nil)
}

// Refill is Rebuild with UseFallback and the given fallback. It ignores spec.Pace.
func (s *Store) Refill(ctx context.Context, spec RebuildSpec, from Fallback) error {
	spec.Pace, spec.fallback = nil, from
	return s.Rebuild(ctx, spec)
}

// inBulk returns the sources for reading whole shards.
func (f Fallback) inBulk(pack place.PackID, name shard.Name) ShardSource {
	source := f(pack, name)
	if s, ok := source.(interface{ Bulk() ShardSource }); ok {
		return s.Bulk()
	}
	return source
}

// withFallback moves the nodes that seem down out of ring, so that no read waits for them first. It
// returns the sources to use when the rest is too few: data shards from the ring or else from the
// copy, and the ring's parity for a data shard that neither has.
func withFallback(ring []Source, ref PackRef, from Fallback) []Source {
	all := make([]Source, len(ring))
	for i, source := range ring {
		all[i] = Source{Shard: source.Shard, Down: true}
		if i < ref.Geometry.K {
			both := &eitherSource{sources: [2]ShardSource{source.Shard, from(ref.Pack, shard.Name{Encode: ref.Encode, Index: i})}}
			both.ringFailed.Store(source.Down)
			all[i] = Source{Shard: both}
		}
		if source.Down {
			ring[i].Shard = nil
		}
	}
	return all
}

// An eitherSource reads a shard in the ring or in the copy. It prefers the ring until that fails.
type eitherSource struct {
	sources    [2]ShardSource // the ring's, which may be nil, and the copy's
	ringFailed atomic.Bool
}

func (e *eitherSource) ReadShard(ctx context.Context, dst []byte, off int64) (failed error) {
	order := [2]int{0, 1}
	if e.ringFailed.Load() {
		slices.Reverse(order[:])
	}
	for _, i := range order {
		source := e.sources[i]
		if source == nil {
			continue
		}
		err := source.ReadShard(ctx, dst, off)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if i == 1 {
			err = &copyError{err}
		}
		failed = errors.Join(failed, err)
		e.ringFailed.Store(true)
	}
	return failed
}

// A copyError leaves the text of its cause to fetch.run, which gives it once for all shards.
type copyError struct{ cause error }

func (*copyError) Error() string   { return "the off-ring copy failed too" }
func (e *copyError) Unwrap() error { return e.cause }

// newFallbackReader returns a reader of the same pack that only serves fetches.
func (r *PackReader) newFallbackReader(sources []Source) *PackReader {
	spec := r.spec
	spec.Sources, spec.Hedge, spec.OnBad = sources, fallbackHedge, nil
	return newFetcher(spec, r.shape, r.coder)
}

// run gets every piece, or fails with ErrTooFewShards. Once the ring's shards were too few, the
// reader stays with its fallback.
func (f *fetch) run(ctx context.Context) error {
	r := f.r
	if !r.fellBack.Load() {
		err := f.gather(ctx)
		if r.fallback == nil || !errors.Is(err, ErrTooFewShards) {
			return err
		}
		r.fellBack.Store(true)
	}
	f.r, f.pieces = r.fallback, slices.DeleteFunc(f.pieces, func(p *piece) bool { return p.done })
	err := f.gather(ctx)
	if last, ok := errors.AsType[*copyError](err); ok { // a shortened message keeps its end
		return fmt.Errorf("%w\n%w", err, last.cause)
	}
	return err
}
