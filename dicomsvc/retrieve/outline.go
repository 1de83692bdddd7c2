package retrieve

import (
	"context"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/compress"
	"osteon/erasure/memo"
	"osteon/raft/catalog"
)

const (
	// outlineCacheBytes bounds the cached outlines: those of some 25 slide levels of 500,000 tiles.
	outlineCacheBytes = 64 << 20
	// outlineHeaderBytes is the length above which a header is worth caching.
	outlineHeaderBytes = 16 << 10
	// elementBytes estimates the memory of a parsed element, without its value.
	elementBytes = 128
)

// An outline is a part of an object that a request for one frame needs, and that takes a pass over
// the object to find: the header with its per-frame groups streamed, the frame table, or the index
// of its container.
// A cached outline is shared and must not be changed.
type outline struct {
	header *dicom.Dataset
	frames *dicom.FrameTable
	pages  *compress.Pages
	bytes  int // estimated memory
}

// outlineKey names an outline. A version's bytes never change, so an outline never goes stale.
type outlineKey struct {
	version catalog.VersionID
	frames  bool  // the frame table, not the header
	stored  int64 // if not 0, the index of the container of this length
}

// outlineCache keeps the outlines that were used last. Concurrent requests for the same outline
// share one read. The zero value is ready to use.
type outlineCache struct {
	kept memo.Cache[outlineKey, outline]
}

var outlineLimits = memo.Limits{Bytes: outlineCacheBytes, Largest: outlineCacheBytes / 2}

// load returns the cached outline, or calls read and caches its result.
func (c *outlineCache) load(ctx context.Context, key outlineKey, read func() (outline, error)) (outline, error) {
	return c.kept.Load(ctx, outlineLimits, key, func() (outline, int, error) {
		o, err := read()
		return o, o.bytes, err
	})
}

func (c *outlineCache) add(key outlineKey, o outline) outline {
	return c.kept.Add(outlineLimits, key, o, o.bytes)
}

// pages returns the index pages that all readers of a container share.
func (c *outlineCache) pages(in *catalog.Instance, stored int64) *compress.Pages {
	key := outlineKey{version: in.Version, stored: stored}
	if o, ok := c.kept.Get(key); ok {
		return o.pages
	}
	return c.add(key, outline{pages: new(compress.Pages), bytes: 4*descriptionOverhead + compress.PagesBytes(in.Size)}).pages
}

// hasLongHeader reports whether the header of a multi-frame instance is costly to parse.
func hasLongHeader(in *Instance) bool {
	return in.Frames > 1 && in.PixelOffset > outlineHeaderBytes
}

// framesOutline wraps a frame table, which may be nil.
func framesOutline(frames *dicom.FrameTable) outline {
	o := outline{frames: frames, bytes: 4 * descriptionOverhead}
	if frames != nil {
		o.bytes += frames.MemoryBytes()
	}
	return o
}

// memoryOf estimates the memory of a parsed data set.
func memoryOf(d *dicom.Dataset) (n int) {
	for i := range d.Elements {
		el := &d.Elements[i]
		n += elementBytes + len(el.Value)
		if el.Streamed() {
			n += el.Bulk.Items.MemoryBytes()
		}
		for _, item := range el.Items {
			n += elementBytes + memoryOf(item)
		}
	}
	return n
}

// skipping lets a scanner pass over long values of a stored object without fetching them.
type skipping struct{ *ranged }

// Skip implements dicom.Skipper.
func (s skipping) Skip(n int64) (int64, error) {
	buffered := int64(len(s.buf.Next(int(min(n, int64(s.buf.Len()))))))
	ahead := min(n-buffered, s.n)
	s.off, s.n = s.off+ahead, s.n-ahead
	if buffered+ahead < n {
		return buffered + ahead, io.EOF
	}
	return n, nil
}
