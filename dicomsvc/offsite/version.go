package offsite

import (
	"context"
	"errors"
	"io"
	"slices"

	"osteon/erasure/bucket"
	"osteon/erasure/flow"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// recordedVersion returns the version in which this node last saw a shard in the copy with that id.
func recordedVersion(db *local.DB, id uint64, p *catalog.Pack, i int) (local.CopiedVersion, bool, error) {
	if db == nil {
		return local.CopiedVersion{}, false, nil
	}
	return db.CopiedVersion(p.Encode, i, id)
}

// holdsShard reads a version and reports whether it is shard i of p. An error means that the version
// could not be read. pace may be nil.
func holdsShard(ctx context.Context, in *bucket.Bucket, v bucket.Version, p *catalog.Pack, i int, pace func(int64) error) (bool, error) {
	if v.DeleteMarker {
		return false, nil
	}
	f, err := in.OpenVersion(ctx, v)
	if err != nil {
		return false, err
	}
	defer f.Close()
	watched := &watchedFile{File: f}
	s, err := shard.OpenFrom(watched, f.Size(), p.ID, p.Encode, i)
	if err != nil {
		return false, watched.err
	}
	root, err := s.VerifyPaced(ctx, pace)
	return err == nil && root == p.Roots[i], errors.Join(watched.err, ctx.Err())
}

// watchedFile remembers a read error, which tells an outage from wrong content.
type watchedFile struct {
	bucket.File
	err error
}

func (f *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err != nil && err != io.EOF {
		f.err = err
	}
	return n, err
}

// findShard returns the index of the version that holds shard i of p, or -1. It downloads a version
// only if neither this node's record nor the checksum of its own shard file identifies one.
func (c *Copier) findShard(ctx context.Context, all []bucket.Version, p *catalog.Pack, i int, pace func(int64) error) (int, error) {
	to := c.to()
	if len(all) > 0 && !to.IsDirectory() {
		known, ok, err := recordedVersion(c.cfg.Local, c.id, p, i)
		if at := slices.IndexFunc(all, func(v bucket.Version) bool { return ok && v.Is(known.ID, known.ETag) }); at >= 0 || err != nil {
			return at, err
		}
		ref, err := c.cfg.PackRef(p)
		if err != nil {
			return -1, err
		}
		var etag string
		err = c.cfg.Store.ShardFile(ref, i, func(r io.Reader, size int64) (err error) {
			etag, err = bucket.ETagOf(&pacedReader{r: r, pace: pace}, size)
			return err
		})
		if at := slices.IndexFunc(all, func(v bucket.Version) bool { return v.ETag == etag }); at >= 0 || err != nil {
			return at, err
		}
	}
	for at, v := range all {
		good, err := holdsShard(ctx, to, v, p, i, c.overLine(ctx, flow.In, pace))
		if good || err != nil && !to.IsDirectory() { // a file that cannot be read is written again
			return at, err
		}
	}
	return -1, ctx.Err()
}
