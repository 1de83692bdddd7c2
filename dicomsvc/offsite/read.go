package offsite

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file finds and opens the packs in the copy.

// Fallback returns the copy's shards, or nil without a copy. Pass it to erasure.Store.SetFallback.
func (c *Copier) Fallback() erasure.Fallback {
	if c.to() == nil {
		return nil
	}
	return c.recentSource
}

// An answer is one attempt to reach the copy.
type answer struct {
	asked     time.Time
	decided   <-chan struct{}
	ok, ended atomic.Bool
}

// Answers reports whether this node can read from the copy now. Callers share one request.
func (c *Copier) Answers(ctx context.Context) bool {
	if c.to() == nil {
		return false
	}
	c.mu.Lock()
	a, now := c.answer, c.cfg.Now()
	if a == nil || a.ended.Load() && now.Sub(a.asked).Abs() >= answerFor {
		soon, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerWait)
		a = &answer{asked: now, decided: soon.Done()}
		c.answer = a
		go func() { // ends with soon, unless a share hangs; no other one starts until then
			defer cancel()
			all, _ := c.to().Versions(soon, copiedMarker) // Run reports a failure
			a.ok.Store(len(all) > 0)
			a.ended.Store(true)
		}()
	}
	c.mu.Unlock()
	select {
	case <-a.decided:
	case <-ctx.Done():
	}
	return a.ok.Load()
}

// recentSource lets the images of a study share one listing of a shard's versions.
func (c *Copier) recentSource(pack place.PackID, name shard.Name) erasure.ShardSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recent == nil || len(c.recent) >= recentShardsMax {
		c.recent = map[shard.Name]*copiedShard{}
	}
	if known := c.recent[name]; known == nil || known.pack != pack {
		c.recent[name] = &copiedShard{in: c.to(), pack: pack, name: name, listedIn: c}
	}
	return c.recent[name]
}

// OpenPack opens a pack from the copy alone. Reads fail with
// erasure.ErrUnavailable if the copy lacks a shard or cannot be reached. The caller closes the pack.
func (c *Copier) OpenPack(ctx context.Context, ref erasure.PackRef) (*erasure.SealedPack, error) {
	if c.to() == nil {
		return nil, fmt.Errorf("open pack %s: copy.to is not set: %w", ref.Pack, erasure.ErrUnavailable)
	}
	return c.cfg.Store.OpenFallback(ctx, ref, c.sources(0))
}

// HasPack reports whether the copy has a version of the right size of each data shard. It fails if
// the copy cannot be reached or is not mounted, and with bucket.ErrCold if it cannot serve a shard.
func (c *Copier) HasPack(ctx context.Context, p *catalog.Pack) (bool, error) {
	if c.to() == nil {
		return false, nil
	}
	for i := range p.Geometry.K {
		all, err := c.to().Versions(ctx, copiedName(p, i))
		if err != nil {
			return false, err
		}
		if !anyFits(all, p) {
			return false, c.mounted(ctx)
		}
		if v := oldestFirst(c.to(), all, 0)[0].version; v.Cold != "" { // a restored object keeps its class
			if err := c.to().ReadVersion(ctx, v, make([]byte, 1), 0); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// WholePacks lists the copy once, and returns the catalog's packs of which it has every data shard.
func (c *Copier) WholePacks(ctx context.Context) (map[place.PackID]bool, error) {
	whole, found := map[place.PackID]bool{}, map[place.PackID]int{}
	if c.to() == nil {
		return whole, nil
	}
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
		if err != nil {
			return nil, err
		}
		p, _, err := c.packOfCopied(ctx, all[0].Name)
		if err != nil && !status.IsNotFound(err) {
			return nil, err
		}
		if p == nil || !anyFits(all, p) {
			continue
		}
		if found[p.ID]++; found[p.ID] == p.Geometry.K {
			whole[p.ID] = true
			delete(found, p.ID)
		}
	}
	return whole, nil
}

// ShardHeader returns the header of an encode's first shard, and false if the copy has none. It fails
// if the copy cannot be reached or is not mounted.
func (c *Copier) ShardHeader(ctx context.Context, encode place.EncodeID) (h shard.Header, found bool, err error) {
	if c.to() == nil {
		return h, false, nil
	}
	name := shard.Name{Encode: encode}
	all, err := c.to().Versions(ctx, objectName(name))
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
		return errors.Join(fmt.Errorf("this ring's copy is not in %s; see osteon copy", c.to()), err, unread)
	}
	return nil
}

// Unrecorded yields the header of each shard of this ring in the copy whose encode the catalog does
// not know, or knows only as begun. It leaves out what the ring had given up before the restored
// state, and logs objects that are no shards. The shards of an encode come one after another. An
// error ends the sequence.
func (c *Copier) Unrecorded(ctx context.Context) iter.Seq2[shard.Header, error] {
	return func(yield func(shard.Header, error) bool) {
		if c.to() == nil {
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
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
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
	for _, f := range oldestFirst(c.to(), all, 0) {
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
