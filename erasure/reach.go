package erasure

import (
	"context"

	"osteon/erasure/dense"
	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// Reaches reports whether the holder of a shard can read its header, trailer and first block.
func (s *Store) Reaches(ctx context.Context, ref PackRef, index int) bool {
	node, at := ref.Placement[index].Node, shardAddress{ref.Pack, ref.Encode, index, ref.Generation}
	if node != s.cfg.Self && s.cfg.Mesh == nil {
		return false
	}
	source := s.sourceOf(node, at)
	if node == s.cfg.Self { // the caller repairs it, so no damage is reported
		var err error
		if source, err = s.openShard(at, ref.Placement[index].Disk); err != nil {
			return false
		}
	}
	defer source.Close()
	return source.ReadShard(ctx, make([]byte, 1), 0) == nil
}

// ReachesEnough reports whether as many shards answer as it takes to read all of a pack.
func (s *Store) ReachesEnough(ctx context.Context, ref PackRef) bool {
	found := 0
	for i := 0; i < len(ref.Placement) && found < ref.Geometry.K; i++ {
		if s.Reaches(ctx, ref, i) {
			found++
		}
	}
	return found == ref.Geometry.K
}

// Decodable reports whether the nodes that are up hold enough shards to read all of a pack.
func (ref PackRef) Decodable(up func(place.NodeID) bool) bool {
	found := 0
	for _, slot := range ref.Placement {
		if up(slot.Node) {
			found++
		}
	}
	return found >= ref.Geometry.K
}

// Supplies reports whether the nodes that are up hold n bytes at off of a pack's data sets. Too few
// shards for the whole pack still give the chunks that lie within their own cells.
func (ref PackRef) Supplies(up func(place.NodeID) bool, off, n int64) bool {
	if ref.Decodable(up) {
		return true
	}
	if off >= dense.Base { // the read also needs the directory and the manifest
		return false
	}
	shape := shard.Shape{Geometry: ref.Geometry, CellBytes: ref.CellBytes, StreamBytes: ref.StreamBytes}
	stripeBytes := int64(ref.Geometry.K) * int64(ref.CellBytes)
	data := region{bytes: ref.ManifestOffset}
	end := min(((off+n-1)/chunkBytes+1)*sealedBytes, data.cipherBytes(), ref.StreamBytes)
	for at := off / chunkBytes * sealedBytes; at < end; {
		cell, within := int64(shape.CellLen(at/stripeBytes)), at%stripeBytes
		if !up(ref.Placement[within/cell].Node) {
			return false
		}
		at += cell - within%cell
	}
	return true
}

// CanAcknowledge reports whether the nodes that are up could meet the store's acknowledgement rule.
func (s *Store) CanAcknowledge() bool {
	partners := s.partners(nil)
	for _, n := range partners {
		if n.Site != s.cfg.Site {
			return true
		}
	}
	r := replication{store: s, degraded: s.cfg.Ack.Degraded}
	_, err := r.decide(Acked{Holders: []place.NodeID{s.cfg.Self}}, len(partners) > 0)
	return err == nil
}
