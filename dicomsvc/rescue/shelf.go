package rescue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/shard"
)

// This file finds shard files, and opens packs from them.

// shelf is a place with shard files.
type shelf struct {
	name   string
	open   func(e PackEntry, index int) (*shard.Reader, error)
	names  iter.Seq2[shard.Name, error]
	header func(shard.Name) (shard.Header, error)
}

// findShards looks where the shards are.
func (r *run) findShards(ctx context.Context) error {
	for _, dir := range r.cfg.Shards {
		if _, err := r.cfg.FS.Stat(dir); err != nil {
			return fmt.Errorf("look for shards: %w", err)
		}
		if sub := r.cfg.FS.PathJoin(dir, "shards"); exists(r.cfg.FS, sub) {
			dir = sub
		}
		n, err := shard.Count(r.cfg.FS, dir)
		if err != nil {
			return fmt.Errorf("look for shards in %s: %w", dir, err)
		}
		r.files += n
		r.places = append(r.places, dirShelf(r.cfg.FS, dir))
	}
	for _, from := range r.cfg.Copies {
		for _, err := range from.ListVersions(ctx, "shards/") {
			if err != nil {
				return fmt.Errorf("look for shards: %w", err)
			}
			r.files++
		}
		r.places = append(r.places, copyShelf(ctx, from))
	}
	return nil
}

func (r *run) errNoShards() error {
	var names []string
	for _, at := range r.places {
		names = append(names, at.name)
	}
	return fmt.Errorf("no shard file in %s: name the directories of nodes, or their shards directories", strings.Join(names, ", "))
}

// dirShelf returns the shelf of a shards directory.
func dirShelf(fs vfs.FS, dir string) shelf {
	return shelf{
		name: dir,
		open: func(e PackEntry, i int) (*shard.Reader, error) { return shard.Open(fs, dir, e.Pack, e.Encode, i) },
		names: func(yield func(shard.Name, error) bool) {
			for first := range 256 {
				names, err := shard.Names(fs, dir, byte(first))
				if err != nil {
					yield(shard.Name{}, err)
					return
				}
				for _, name := range names {
					if !yield(name, nil) {
						return
					}
				}
			}
		},
		header: func(name shard.Name) (shard.Header, error) {
			f, err := fs.Open(shard.Path(fs, dir, name.Encode, name.Index))
			if err != nil {
				return shard.Header{}, err
			}
			defer f.Close()
			info, err := f.Stat()
			if err != nil {
				return shard.Header{}, err
			}
			return shard.Identify(f, info.Size(), name)
		},
	}
}

// copyShelf returns the shelf of an off-ring copy.
func copyShelf(ctx context.Context, from *bucket.Bucket) shelf {
	return shelf{
		name:  from.String(),
		open:  func(e PackEntry, i int) (*shard.Reader, error) { return openCopied(ctx, from, e, i) },
		names: copiedNames(ctx, from),
		header: func(name shard.Name) (shard.Header, error) {
			f, err := from.OpenOriginal(ctx, shard.Path(vfs.Default, "shards", name.Encode, name.Index), func(f bucket.File) error {
				_, err := shard.Identify(f, f.Size(), name)
				return err
			})
			if err != nil {
				return shard.Header{}, err
			}
			defer f.Close()
			return shard.Identify(f, f.Size(), name)
		},
	}
}

func copiedNames(ctx context.Context, from *bucket.Bucket) iter.Seq2[shard.Name, error] {
	return func(yield func(shard.Name, error) bool) {
		for versions, err := range from.ListVersions(ctx, "shards/") {
			if err != nil {
				yield(shard.Name{}, err)
				return
			}
			if name, ok := shard.NameOf(path.Base(versions[0].Name)); ok && !yield(name, nil) {
				return
			}
		}
	}
}

// openCopied opens a shard of an off-ring copy, which has the first K of each pack.
func openCopied(ctx context.Context, from *bucket.Bucket, e PackEntry, i int) (*shard.Reader, error) {
	if i >= e.Geometry.K {
		return nil, shard.ErrNotFound
	}
	f, err := from.OpenOriginal(ctx, shard.Path(vfs.Default, "shards", e.Encode, i), func(f bucket.File) error {
		s, err := shard.OpenFrom(f, f.Size(), e.Pack, e.Encode, i)
		if err == nil {
			_, err = s.Verify(ctx)
		}
		return err
	})
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, shard.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	s, err := shard.OpenFrom(f, f.Size(), e.Pack, e.Encode, i)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

// A shardSet is the open shards of a pack, by number.
type shardSet struct {
	found   map[int]*shard.Reader
	files   int // with duplicates and damaged ones
	damaged atomic.Int32
}

func (s *shardSet) close() {
	for _, each := range s.found {
		_ = each.Close() // only read
	}
}

// openShards opens what there is of the pack's shards. Those that do not fit the others are left out.
func (r *run) openShards(e PackEntry) *shardSet {
	set := &shardSet{found: map[int]*shard.Reader{}}
	found, damaged := set.found, &set.damaged
	shapes := map[shard.Shape]int{}
	for _, from := range r.places {
		for i := range e.Geometry.N() {
			s, err := from.open(e, i)
			if errors.Is(err, shard.ErrNotFound) {
				continue
			}
			set.files++
			h := shard.Header{}
			if err == nil {
				h = s.Header()
			}
			if err != nil || h.Ring != r.table.Head.Ring || h.Geometry != e.Geometry {
				damaged.Add(1)
				r.cfg.Log.Error("shard file left out", "dir", from.name, "encode", e.Encode, "shard", i, "err", err)
			}
			if err != nil {
				continue
			}
			if found[i] != nil || h.Ring != r.table.Head.Ring || h.Geometry != e.Geometry {
				_ = s.Close()
				continue
			}
			found[i] = s
			shapes[h.Shape()]++
		}
	}
	var most shard.Shape
	for shape, n := range shapes {
		if n > shapes[most] {
			most = shape
		}
	}
	for i, s := range found {
		if s.Header().Shape() != most {
			damaged.Add(1)
			_ = s.Close()
			delete(found, i)
		}
	}
	return set
}

// openPack opens a pack from its shards. The caller closes the pack before the shards.
func (r *run) openPack(ctx context.Context, e PackEntry, set *shardSet) (*erasure.PackReader, error) {
	if len(set.found) < e.Geometry.K {
		return nil, fmt.Errorf("%d of %d shards found: %w", len(set.found), e.Geometry.K, erasure.ErrTooFewShards)
	}
	spec := erasure.PackSpec{
		Ring: r.table.Head.Ring, Pack: e.Pack, Encode: e.Encode, Geometry: e.Geometry,
		Keys: []erasure.PackKey{erasure.PackKey(e.Key)}, Sources: make([]erasure.Source, e.Geometry.N()), Codec: &r.codec,
		OnBad: func(int, error) { set.damaged.Add(1) },
	}
	for i, s := range set.found {
		h := s.Header()
		spec.CellBytes, spec.BlockBytes, spec.StreamBytes = h.CellBytes, h.BlockBytes, h.StreamBytes
		spec.Sources[i].Shard = erasure.LocalSource(s)
	}
	return erasure.OpenPack(ctx, spec)
}
