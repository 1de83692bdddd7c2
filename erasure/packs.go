package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/link"
	"osteon/raft/vault"
)

// PackRef is what the catalog keeps of a sealed pack and what reading it takes.
type PackRef struct {
	Pack                         place.PackID
	Encode                       place.EncodeID
	Geometry                     place.Geometry
	Placement                    place.Placement
	Generation                   uint64
	CellBytes, BlockBytes        int
	StreamBytes, PlainBytes      int64
	ManifestOffset, ManifestSize int64
	Key                          vault.Key
	// Away names nodes whose shards are left alone, as if they were lost; nil: none.
	Away func(place.NodeID) bool
}

// SealedPack is an open pack; it is an Object over the pack's plaintext. Close it.
type SealedPack struct {
	reader  *PackReader
	sources []io.Closer
	size    int64
	leave   func() error // not nil: the reader is a shared one, see OpenShared
}

// OpenSealed opens a pack through the shards of its placement: those here first, then those of this
// site, then the rest; see also SetFallback. Nothing is read yet. Errors are those of OpenPack.
func (s *Store) OpenSealed(ctx context.Context, ref PackRef) (*SealedPack, error) {
	var fallback Fallback
	if ref.Away == nil {
		fallback = s.fallback()
	}
	return s.openSealed(ctx, ref, fallback, link.ClassBulk, func(index int, err error) {
		s.cfg.BadShard(ref.Pack, index, err)
	})
}

func (s *Store) openSealed(ctx context.Context, ref PackRef, fallback Fallback, class link.Class, onBad func(index int, err error)) (*SealedPack, error) {
	p := &SealedPack{size: ref.PlainBytes}
	spec := PackSpec{
		Ring: s.cfg.Ring, Pack: ref.Pack, Encode: ref.Encode, Geometry: ref.Geometry,
		CellBytes: ref.CellBytes, BlockBytes: ref.BlockBytes, StreamBytes: ref.StreamBytes,
		Keys: []PackKey{PackKey(ref.Key)}, Sections: OneSection(ref.ManifestOffset, ref.ManifestSize),
		OnBad: onBad, Now: s.cfg.Now, Codec: &s.codec,
	}
	if ref.ManifestSize == 0 { // the catalog does not know the pack, so its directory is read
		spec.Sections = nil
	}
	live := map[place.NodeID]place.Node{}
	topology := s.cfg.Topology()
	for _, n := range topology {
		live[n.ID] = n
	}
	lost := place.Lost(topology)
	for i, slot := range ref.Placement {
		at := shardAddress{ref.Pack, ref.Encode, i, ref.Generation}
		source := Source{Cost: 2}
		switch node := live[slot.Node]; {
		case ref.Away != nil && ref.Away(slot.Node):
		case slot.Node == s.cfg.Self:
			own := &ownSource{store: s, at: at, disk: slot.Disk}
			source.Shard, source.Cost = own, 0
			p.sources = append(p.sources, own)
		case s.cfg.Mesh == nil || node.ID != slot.Node:
		default:
			remote := &remoteSource{store: s, node: slot.Node, at: at, disk: slot.Disk, class: class, flags: flagNoChecksum}
			source.Shard, source.Pace = remote, s.pace(slot.Node)
			source.Down = !node.Live // it may have come back a moment ago
			if slot.Site == s.cfg.Site {
				source.Cost = 1
			}
			p.sources = append(p.sources, remote)
		}
		if lost[slot.Disk] {
			source.Cost = 3 // it may still give something
		}
		spec.Sources = append(spec.Sources, source)
	}
	var further []Source
	if fallback != nil {
		further = withFallback(spec.Sources, ref, fallback)
	}
	reader, err := openPackOr(ctx, spec, further)
	if err != nil {
		return nil, errors.Join(s.packError(err), p.Close())
	}
	s.sites.order(&s.cfg, reader, ref.Placement)
	p.reader = reader
	return p, nil
}

func (s *Store) packError(err error) error {
	if errors.Is(err, ErrTooFewShards) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// Size is the length of the pack's plaintext.
func (p *SealedPack) Size() int64 { return p.size }

// CopyRange writes n bytes at off of the plaintext to w, decoding around shards that are missing, bad or
// slow. Errors: ErrUnavailable, ErrPackCorrupt, ErrRange.
func (p *SealedPack) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	err := p.reader.CopyRange(ctx, w, off, n)
	if errors.Is(err, ErrTooFewShards) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// Manifest returns the index of the pack's study.
func (p *SealedPack) Manifest(ctx context.Context) (*Manifest, error) {
	m, err := p.reader.Manifest(ctx, 0)
	if errors.Is(err, ErrTooFewShards) {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return m, err
}

// SeriesHeaders yields the kept headers of one series of the manifest, by ordinal, in one read.
func (p *SealedPack) SeriesHeaders(ctx context.Context, s ManifestSeries, yield func(ordinal int, header []byte) error) error {
	err := p.reader.SeriesHeaders(ctx, 0, s, yield)
	if errors.Is(err, ErrTooFewShards) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// Close ends the reads and closes the shards.
func (p *SealedPack) Close() error {
	if p.leave != nil {
		return p.leave()
	}
	var errs []error
	if p.reader != nil {
		errs = append(errs, p.reader.Close())
	}
	for _, c := range p.sources {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// paces keeps what is known of each peer's speed.
type paces struct {
	mu sync.Mutex

	of map[place.NodeID]*Pace
}

func (s *Store) pace(node place.NodeID) *Pace {
	s.paces.mu.Lock()
	defer s.paces.mu.Unlock()
	if s.paces.of == nil {
		s.paces.of = map[place.NodeID]*Pace{}
	}
	p := s.paces.of[node]
	if p == nil {
		p = new(Pace)
		s.paces.of[node] = p
	}
	return p
}

// OpenStoredHot opens the stored bytes of the journal copy of a sealed version, kept after sealing.
// It returns journal.ErrNotFound if the copy was evicted.
func (s *Store) OpenStoredHot(key journal.Key) (Object, error) {
	local, err := s.journal.OpenObject(key)
	if err != nil {
		return nil, err
	}
	return &held{store: s, key: key, size: local.Size(), local: local}, nil
}
