package retrieve

import (
	"container/list"
	"context"
	"io"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/compress"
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
	mu      sync.Mutex
	entries map[outlineKey]*list.Element
	order   list.List // of *outlineEntry, most recently used first
	bytes   int
	reading map[outlineKey]chan struct{} // closed when the read has ended
}

type outlineEntry struct {
	key outlineKey
	outline
}

// load returns the cached outline, or calls read and caches its result.
func (c *outlineCache) load(ctx context.Context, key outlineKey, read func() (outline, error)) (outline, error) {
	for {
		found, busy := c.claim(key)
		if found != nil {
			return *found, nil
		}
		if busy == nil {
			break
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return outline{}, ctx.Err()
		}
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.reading[key])
		delete(c.reading, key)
	}()
	o, err := read()
	if err == nil {
		c.add(key, o)
	}
	return o, err
}

// claim returns the outline or a read to wait for. If it returns neither, the caller must read.
func (c *outlineCache) claim(key outlineKey) (*outline, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.entries[key]; at != nil {
		c.order.MoveToFront(at)
		return &at.Value.(*outlineEntry).outline, nil
	}
	if busy := c.reading[key]; busy != nil {
		return nil, busy
	}
	if c.reading == nil {
		c.reading = map[outlineKey]chan struct{}{}
	}
	c.reading[key] = make(chan struct{})
	return nil, nil
}

func (c *outlineCache) add(key outlineKey, o outline) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addLocked(key, o)
}

func (c *outlineCache) addLocked(key outlineKey, o outline) {
	if c.entries[key] != nil || o.bytes > outlineCacheBytes/2 {
		return
	}
	if c.entries == nil {
		c.entries = map[outlineKey]*list.Element{}
	}
	c.entries[key] = c.order.PushFront(&outlineEntry{key, o})
	for c.bytes += o.bytes; c.bytes > outlineCacheBytes; {
		old := c.order.Remove(c.order.Back()).(*outlineEntry)
		delete(c.entries, old.key)
		c.bytes -= old.bytes
	}
}

// pages returns the index pages that all readers of a container share.
func (c *outlineCache) pages(in *catalog.Instance, stored int64) *compress.Pages {
	key := outlineKey{version: in.Version, stored: stored}
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.entries[key]; at != nil {
		c.order.MoveToFront(at)
		return at.Value.(*outlineEntry).pages
	}
	o := outline{pages: new(compress.Pages), bytes: 4*descriptionOverhead + compress.PagesBytes(in.Size)}
	c.addLocked(key, o)
	return o.pages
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
