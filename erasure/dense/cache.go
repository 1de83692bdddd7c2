package dense

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"osteon/erasure/memo"
)

// Each kind of value has its own limits, so that large frames do not push out their directory.
var (
	directoryLimits = memo.Limits{Bytes: 64 << 20, Entries: 64}
	partLimits      = memo.Limits{Bytes: 16 << 20, Entries: 64}
	contentLimits   = memo.Limits{Bytes: FrameBytesMax, Entries: 32}
)

// largeBytes is the size from which the decoding of a piece waits for room.
const largeBytes = 4 << 20

// A Cache reads dense packs, and keeps what the last reads have decoded for the next ones. The zero
// value is ready. It is safe for concurrent use.
type Cache struct {
	directories memo.Cache[[16]byte, *directory]
	decoders    memo.Cache[part, *decoder]
	groups      memo.Cache[part, [][]byte]
	contents    memo.Cache[part, []byte]

	once     sync.Once
	decoding *semaphore.Weighted // in bytes of content
}

// A part names a model, a group or a piece of a pack.
type part struct {
	pack   [16]byte
	number int
}

// reserve waits until a piece may be decoded, which takes several times its size.
func (c *Cache) reserve(ctx context.Context, size int) (release func(), _ error) {
	if size < largeBytes {
		return func() {}, nil
	}
	c.once.Do(func() { c.decoding = semaphore.NewWeighted(FrameBytesMax) })
	return func() { c.decoding.Release(int64(size)) }, c.decoding.Acquire(ctx, int64(size))
}
