package offsite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// This file reads ranges of a shard in the copy.

// A copiedShard is an erasure.ShardSource. It keeps nothing open.
type copiedShard struct {
	in    *bucket.Bucket
	pack  place.PackID
	name  shard.Name
	ahead int64 // the least bytes that a request fetches
	// listedIn is the Copier whose catalog must list the pack, or nil.
	listedIn *Copier
	versions atomic.Pointer[[]*versionFile]
}

func objectName(name shard.Name) string {
	return shard.Path(vfs.Default, copiedShards, name.Encode, name.Index)
}

// sources returns the copy's shards, for requests of at least ahead bytes.
func (c *Copier) sources(ahead int64) erasure.Fallback {
	return func(pack place.PackID, name shard.Name) erasure.ShardSource {
		return &copiedShard{in: c.to(), pack: pack, name: name, ahead: ahead}
	}
}

// Bulk returns a source that reads ahead. Repair calls it after it has caught up with the ring.
func (s *copiedShard) Bulk() erasure.ShardSource {
	return &copiedShard{in: s.in, pack: s.pack, name: s.name, ahead: bulkAheadBytes}
}

// checkListed refuses a pack that the ring has given up. Its shards may be gone because of an erasure
// that this node has yet to apply, while a lock keeps them in the copy.
func (s *copiedShard) checkListed(ctx context.Context) error {
	c := s.listedIn
	if c == nil || c.cfg.Ring.Restoring() {
		return nil
	}
	isCurrent := s.versions.Load() == nil && c.cfg.Ring.TryCatchUp(ctx, copyBehindWait)
	p, err := c.cfg.Catalog.Pack(ctx, s.pack)
	if err != nil {
		return fmt.Errorf("look up pack %s: %v", s.pack, err)
	}
	awaits, err := c.cfg.Catalog.AwaitsErasure(ctx, p.Study)
	if awaits && !isCurrent && !c.cfg.Ring.TryCatchUp(ctx, copyBehindWait) {
		return errMayBeErased
	}
	return err
}

var errMayBeErased = errors.New("the study's erasure is approved, and this node cannot ask the ring whether it is done")

// ReadShard reads the oldest version whose checksums are right.
func (s *copiedShard) ReadShard(ctx context.Context, dst []byte, off int64) error {
	ctx, cancel := context.WithTimeout(ctx, copyReadWait)
	defer cancel()
	if err := s.checkListed(ctx); err != nil {
		return err
	}
	files := s.versions.Load()
	if files == nil {
		soon, cancel := context.WithTimeout(ctx, copyListWait)
		defer cancel()
		all, err := s.in.Versions(soon, objectName(s.name))
		if err != nil {
			return err
		}
		listed := oldestFirst(s.in, all, s.ahead)
		files = &listed
		s.versions.Store(files)
	}
	err := shard.ErrNotFound
	for _, f := range *files {
		var r *shard.Reader
		if r, err = shard.OpenFrom(f.with(ctx), f.version.Size, s.pack, s.name.Encode, s.name.Index); err == nil {
			err = erasure.LocalSource(r).ReadShard(ctx, dst, off)
		}
		if err == nil || errors.Is(err, context.Canceled) {
			return err
		}
		if !isJunk(err) {
			break
		}
	}
	s.versions.Store(nil)
	return fmt.Errorf("read %s in the off-ring copy: %w", objectName(s.name), err)
}

// isJunk reports whether a version is no good shard. Other errors say nothing about the version.
func isJunk(err error) bool {
	return errors.Is(err, shard.ErrCorrupt) || errors.Is(err, shard.ErrVersion) || errors.Is(err, bucket.ErrNotFound)
}

// A versionFile reads one version of an object, and saves requests.
type versionFile struct {
	in      *bucket.Bucket
	version bucket.Version
	ahead   int64

	mu                 sync.Mutex
	head, tail, window extent
}

// An extent is a part of an object. Its bytes never change.
type extent struct {
	at    int64
	bytes []byte
}

// oldestFirst returns the versions in the order of trust: nobody can add one before a locked one.
func oldestFirst(in *bucket.Bucket, all []bucket.Version, ahead int64) (files []*versionFile) {
	for _, v := range slices.Backward(bucket.WithContent(all)) {
		files = append(files, &versionFile{in: in, version: v, ahead: ahead})
	}
	return files
}

// with returns the file as a source whose reads end with ctx.
func (f *versionFile) with(ctx context.Context) shard.Source {
	return readerFunc(func(p []byte, off int64) error {
		if off+int64(len(p)) > f.version.Size {
			return io.ErrUnexpectedEOF
		}
		if f.recall(p, off) {
			return nil
		}
		b := p
		if n := min(f.ahead, f.version.Size-off); n > int64(len(p)) {
			b = make([]byte, n)
		}
		if err := f.in.ReadVersion(ctx, f.version, b, off); err != nil {
			return err
		}
		f.keep(b, copy(p, b), off)
		return nil
	})
}

func (f *versionFile) recall(p []byte, off int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range []extent{f.head, f.tail, f.window} {
		if from := off - e.at; from >= 0 && from+int64(len(p)) <= int64(len(e.bytes)) {
			copy(p, e.bytes[from:])
			return true
		}
	}
	return false
}

// keep remembers what was read ahead, and the header and trailer, which each read of a shard checks.
func (f *versionFile) keep(b []byte, asked int, off int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(b) > asked {
		f.window = extent{off, b}
	}
	if off == 0 {
		f.head = extent{off, slices.Clone(b[:asked])}
	} else if off+int64(asked) == f.version.Size {
		f.tail = extent{off, slices.Clone(b)}
	}
}

// A readerFunc fills all of p, or fails.
type readerFunc func(p []byte, off int64) error

func (readerFunc) Close() error { return nil }

func (read readerFunc) ReadAt(p []byte, off int64) (int, error) {
	if err := read(p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}
