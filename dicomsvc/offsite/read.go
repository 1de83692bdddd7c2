package offsite

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file finds and opens the packs in the copy.

// Fallback returns the copy's shards while the ring is being restored, and otherwise nil. Pass it to
// erasure.Store.SetFallback.
func (c *Copier) Fallback() erasure.Fallback {
	if c.policy.To == nil || !c.cfg.Ring.Restoring() {
		return nil
	}
	return c.recentSource
}

// recentSource lets the images of a study share one listing of a shard's versions.
func (c *Copier) recentSource(pack place.PackID, name shard.Name) erasure.ShardSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recent == nil || len(c.recent) >= recentShardsMax {
		c.recent = map[shard.Name]*copiedShard{}
	}
	if known := c.recent[name]; known == nil || known.pack != pack {
		c.recent[name] = &copiedShard{in: c.policy.To, pack: pack, name: name}
	}
	return c.recent[name]
}

// OpenPack opens a pack from the copy alone, also outside a restore. Reads fail with
// erasure.ErrUnavailable if the copy lacks a shard or cannot be reached. The caller closes the pack.
func (c *Copier) OpenPack(ctx context.Context, ref erasure.PackRef) (*erasure.SealedPack, error) {
	if c.policy.To == nil {
		return nil, fmt.Errorf("open pack %s: copy.to is not set: %w", ref.Pack, erasure.ErrUnavailable)
	}
	return c.cfg.Store.OpenFallback(ctx, ref, c.sources(0))
}

// HasPack reports whether the copy has a version of the right size of each data shard. It reads none
// of them. It fails if the copy cannot be reached or is not mounted.
func (c *Copier) HasPack(ctx context.Context, p *catalog.Pack) (bool, error) {
	if c.policy.To == nil {
		return false, nil
	}
	for i := range p.Geometry.K {
		all, err := c.policy.To.Versions(ctx, copiedName(p, i))
		if err != nil {
			return false, err
		}
		if !anyFits(all, p) {
			return false, c.mounted(ctx)
		}
	}
	return true, nil
}

// ShardHeader returns the header of an encode's first shard, and false if the copy has none. It fails
// if the copy cannot be reached or is not mounted.
func (c *Copier) ShardHeader(ctx context.Context, encode place.EncodeID) (h shard.Header, found bool, err error) {
	if c.policy.To == nil {
		return h, false, nil
	}
	name := shard.Name{Encode: encode}
	all, err := c.policy.To.Versions(ctx, objectName(name))
	if err != nil {
		return h, false, err
	}
	if len(all) == 0 {
		return h, false, c.mounted(ctx)
	}
	return c.identify(ctx, name, all)
}

// anyFits reports whether one of the versions has the size of p's shards.
func anyFits(all []bucket.Version, p *catalog.Pack) bool {
	return slices.ContainsFunc(all, func(v bucket.Version) bool { return v.Size == shardBytes(p) })
}

func shardBytes(p *catalog.Pack) int64 {
	return shard.Shape{Geometry: p.Geometry, CellBytes: p.CellBytes, BlockBytes: p.BlockBytes, StreamBytes: p.StreamBytes}.FileBytes()
}

// mounted fails if the ring has begun a copy in this place, and the place lacks its marker.
func (c *Copier) mounted(ctx context.Context) error {
	want, err := setting.CopyPlace.Key(c.placeID()).Get(c.cfg.Catalog)
	if status.IsNotFound(err) {
		return nil
	}
	if have, unread := c.marker(ctx, want); err != nil || unread != nil || have != want {
		return errors.Join(fmt.Errorf("this ring's copy is not in %s; see osteon copy", c.policy.To), err, unread)
	}
	return nil
}

// Unrecorded yields the header of each shard of this ring in the copy whose encode the catalog does
// not know, or knows only as begun. It leaves out what the ring had given up before the restored
// state, and logs objects that are no shards. The shards of an encode come one after another. An
// error ends the sequence.
func (c *Copier) Unrecorded(ctx context.Context) iter.Seq2[shard.Header, error] {
	return func(yield func(shard.Header, error) bool) {
		if c.policy.To == nil {
			return
		}
		if err := c.unrecorded(ctx, yield); err != nil {
			yield(shard.Header{}, fmt.Errorf("look for newer packs in the off-ring copy: %w", err))
		}
	}
}

func (c *Copier) unrecorded(ctx context.Context, yield func(shard.Header, error) bool) error {
	givenUp, err := c.givenUp(ctx)
	if err != nil {
		return err
	}
	empty := true
	for all, err := range c.policy.To.ListVersions(ctx, copiedShards+"/") {
		if empty = false; err != nil {
			return err
		}
		name, ok := shard.NameOf(path.Base(all[0].Name))
		if !ok || objectName(name) != all[0].Name || givenUp[name.Encode] {
			continue
		}
		if encode, err := c.cfg.Catalog.Encode(ctx, name.Encode); err == nil && encode.State != catalog.EncodeBegun {
			continue
		} else if err != nil && !status.IsNotFound(err) {
			return err
		}
		if h, own, err := c.identify(ctx, name, all); err != nil || own && !yield(h, nil) {
			return err
		}
	}
	if empty {
		return c.mounted(ctx)
	}
	return nil
}

// identify returns the header of the oldest version that is a shard of this ring.
func (c *Copier) identify(ctx context.Context, name shard.Name, all []bucket.Version) (h shard.Header, own bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, copyReadWait)
	defer cancel()
	for _, f := range oldestFirst(c.policy.To, all, 0) {
		h, err = shard.Identify(f.with(ctx), f.version.Size, name)
		if own = err == nil && h.Ring == c.cfg.RingID; own || err != nil && !isJunk(err) {
			return h, own, err
		}
	}
	c.cfg.Log.Warn("object in the off-ring copy is not a readable shard of this ring; skipped it", "object", all[0].Name, "err", err)
	return h, false, nil
}

// givenUp returns the encodes that the ring had given up before the restored state. The notes in the
// copy also cover those from before the catalog listed them.
func (c *Copier) givenUp(ctx context.Context) (map[place.EncodeID]bool, error) {
	restored, err := setting.Restoring.Get(c.cfg.Catalog)
	if err != nil && !status.IsNotFound(err) {
		return nil, err
	}
	left, err1 := c.cfg.Catalog.LeftInCopies(ctx)
	notes, err2 := c.gone(ctx)
	encodes := map[place.EncodeID]bool{}
	for _, l := range left {
		encodes[l.Encode] = true
	}
	for file, note := range notes {
		if name, ok := shard.NameOf(file); ok && (restored.Backup.IsZero() || !note.since.After(restored.Backup)) {
			encodes[name.Encode] = true
		}
	}
	return encodes, errors.Join(err1, err2)
}
