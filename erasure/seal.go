package erasure

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/vault"
)

// SealSpec says what to encode and where its shards go.
type SealSpec struct {
	Pack       place.PackID
	Encode     place.EncodeID
	Geometry   place.Geometry
	Placement  place.Placement
	Generation uint64
	Key        vault.Key
	Lineage    Lineage
	// Cutters are nodes whose journals have every record that PackWriter.FromJournal will name. They
	// cut their shards themselves, unless the pack has a Lineage. They must know edition 6.
	Cutters []place.NodeID
}

// Cells returns the cell and block size that a seal of this release uses, in bytes.
func Cells() (cell, block int) {
	spec := EncodeSpec{}
	spec.setDefaults()
	return spec.CellBytes, spec.BlockBytes
}

// Seal encodes what src writes into one shard a slot of the placement, each fsynced and read back by its
// holder. On error nothing of the attempt may be used; shards that were committed wait to be collected. A
// [SinkError] names the slot that failed.
func (s *Store) Seal(ctx context.Context, spec SealSpec, src func(w *PackWriter) error) (PackInfo, error) {
	espec := EncodeSpec{
		Ring: s.cfg.Ring, Pack: spec.Pack, Encode: spec.Encode, Geometry: spec.Geometry,
		Keys: []PackKey{PackKey(spec.Key)}, Lineage: spec.Lineage, Codec: &s.codec,
	}
	sinks := make([]ShardSink, 0, len(spec.Placement))
	for i, slot := range spec.Placement {
		sink, err := s.openSink(ctx, slot, espec.Header(i), spec.Generation)
		if err != nil {
			s.suspect(slot.Node)
			for _, open := range sinks {
				open.Abort()
			}
			return PackInfo{}, fmt.Errorf("open shard at node %s: %w", slot.Node, &SinkError{i, err})
		}
		if remote, ok := sink.(*remoteSink); ok && len(spec.Lineage) == 0 && slices.Contains(spec.Cutters, slot.Node) {
			sink = newCutSink(remote, i, PackKey(spec.Key))
		}
		sinks = append(sinks, sink)
	}
	return Encode(ctx, espec, src, sinks)
}

func (s *Store) openSink(ctx context.Context, slot place.Slot, h shard.Header, generation uint64) (ShardSink, error) {
	switch {
	case slot.Node == s.cfg.Self:
		return s.newLocalSink(slot.Disk, h, generation)
	case s.cfg.Mesh == nil:
		return nil, errors.New("this node has no link")
	default:
		return s.newRemoteSink(ctx, slot, h, generation)
	}
}

// RemoveShards deletes the shards of encode that this node holds for the given indexes, on whichever disk. A shard that is
// not here is fine; what a disk has that failed stays there. ErrBeingMade when one is being written, and may get its name after this call.
func (s *Store) RemoveShards(pack place.PackID, encode place.EncodeID, indexes []int) error {
	var errs []error
	for _, i := range indexes {
		at := shardAddress{pack: pack, encode: encode, index: i}
		if !s.make(at, true) {
			errs = append(errs, fmt.Errorf("remove shard %d of encode %s: %w", i, encode, ErrBeingMade))
			continue
		}
		errs = append(errs, s.removeShard(pack, encode, i))
		s.make(at, false)
	}
	return errors.Join(errs...)
}

// removeShard deletes a shard that the caller has noted as being made, and its entry in the holder index.
func (s *Store) removeShard(pack place.PackID, encode place.EncodeID, index int) error {
	if err := s.removeExcept(nil, encode, index); err != nil || s.cfg.Shards == nil {
		return err
	}
	return s.cfg.Shards.Forget(pack, encode, index)
}

// removeExcept deletes the files of a shard on all disks but one.
func (s *Store) removeExcept(keep *disk, encode place.EncodeID, index int) error {
	var errs []error
	for _, d := range s.all() {
		if d == keep || d.usable() != nil {
			continue
		}
		if has, err := shard.Exists(d.fs, d.shards, encode, index); keep != nil && !has && err == nil {
			continue // and nobody asks whether that is durable
		}
		err := d.change(func() error { return shard.Remove(d.fs, d.shards, encode, index) })
		if err != nil && !errors.Is(err, shard.ErrNotFound) && !errors.Is(err, ErrDiskFailed) {
			errs = append(errs, fmt.Errorf("remove shard %d of encode %s: %w", index, encode, err))
		}
	}
	return errors.Join(errs...)
}

// KeepOn deletes the files of a shard on other disks than the one that has to have it, if that has it.
func (s *Store) KeepOn(id place.DiskID, encode place.EncodeID, index int) error {
	d, err := s.writable(id)
	if err != nil {
		return err
	}
	if has, err := shard.Exists(d.fs, d.shards, encode, index); !has || err != nil {
		return err
	}
	return s.removeExcept(d, encode, index)
}
