package erasure

import (
	"context"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/dense"
	"osteon/erasure/flow"
	"osteon/erasure/internal/shelf"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/room"
)

// fillPasses is how often Cache.Fill goes through a pack. A pass leaves gaps while memory is short.
const fillPasses = 4

// An Intent says what the cache does for a read besides fetching its bytes.
type Intent struct {
	// Ahead fetches the rest of the pack too, in large pieces.
	Ahead bool
	// Keep puts the fetched bytes on the first disk. Otherwise they stay in memory for some seconds.
	Keep bool
	// Floods marks kept bytes as those of a reader who fetches a large part of the cache each day. They
	// go first while they take more than a quarter of it.
	Floods bool
	// Bypass reads the shards, whatever the cache has. It is for a read that vouches for them.
	Bypass bool
}

type intentKey struct{}

// WithIntent returns a context for reads of packs from Store.OpenShared.
func WithIntent(ctx context.Context, intent Intent) context.Context {
	return context.WithValue(ctx, intentKey{}, intent)
}

// IntentOf returns the Intent of a context, which is the zero value if it has none.
func IntentOf(ctx context.Context) Intent {
	intent, _ := ctx.Value(intentKey{}).(Intent)
	return intent
}

// A Cache is a node's read-through cache of the streams of packs, which stay encrypted. It shares its
// room on the first disk with the hot copies. It is safe for concurrent use.
type Cache struct {
	store   *Store
	shelf   *shelf.Shelf
	decoded dense.Cache  // outlasts the open packs, because each instance of a series needs the same model
	size    atomic.Int64 // what Allowed has last returned
	opener  atomic.Pointer[func(context.Context, journal.Key) Object]

	mu   sync.Mutex
	open map[place.EncodeID]*cachedPack
}

func newCache(s *Store) *Cache {
	c := &Cache{store: s, open: map[place.EncodeID]*cachedPack{}}
	c.shelf = shelf.Open(shelf.Config{
		FS: s.cfg.FS, Dir: s.cfg.FS.PathJoin(s.cfg.Dir, "cache"), Allowed: c.writable, Now: s.cfg.Now, Log: s.cfg.Log,
	})
	return c
}

// hasRoom reports whether the first disk can take all that a sweeper fetches ahead.
func (c *Cache) hasRoom() bool { return c.size.Load() >= 2*windowBytes }

// Cache returns this node's read cache.
func (s *Store) Cache() *Cache { return s.cache }

// OpenShared is OpenSealed for reads through the cache: see Intent. Those who read a pack at one time
// use the same streams and files. ref.Away must be nil.
func (s *Store) OpenShared(ctx context.Context, ref PackRef) (*SealedPack, error) {
	return s.cache.join(ctx, ref)
}

func keyOf(ref *PackRef) shelf.Key { return shelf.Key{Pack: ref.Pack, Encode: ref.Encode} }

// join returns a new handle of the open pack.
func (c *Cache) join(ctx context.Context, ref PackRef) (*SealedPack, error) {
	if ref.ManifestSize == 0 { // its directory would have to be read
		return c.store.OpenSealed(ctx, ref)
	}
	now := c.store.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.open[ref.Encode]
	if p == nil {
		p = &cachedPack{cache: c, key: keyOf(&ref), wanted: -1, idle: make(chan struct{}), openings: map[*PackReader]*opening{}}
	}
	if o := p.newest; o == nil || o.generation != ref.Generation || now.Sub(o.since).Abs() > sharedFor {
		opened, err := c.store.OpenSealed(ctx, ref) // reads nothing
		if err != nil {
			return nil, err
		}
		opened.reader.decoded, opened.reader.cached = &c.decoded, p
		p.newest = &opening{SealedPack: opened, generation: ref.Generation, since: now}
		p.openings[opened.reader] = p.newest
	}
	c.open[ref.Encode] = p
	return p.handle(p.newest), nil
}

// Bytes returns the room that the cache takes on the first disk.
func (c *Cache) Bytes() int64 { return c.shelf.Bytes() }

// Allowed returns the room that the cache may take now. It has at least half of HotAllowed, and what
// the hot copies leave of the other half.
func (c *Cache) Allowed() int64 {
	both := c.store.HotAllowed()
	allowed := both - min(c.store.journal.Stats().HotBytes, both/2)
	c.size.Store(allowed)
	return allowed
}

// writable is Allowed, but never more than leaves the journal its room. Hot copies give way only at
// the next eviction, and an image must not be refused until then.
func (c *Cache) writable() int64 {
	allowed := c.Allowed()
	if free, total, err := c.store.cfg.Free(); err == nil && total > 0 {
		return min(allowed, c.Bytes()+room.Disk{Free: free, Total: total, IsFirst: true}.Spare())
	}
	return allowed
}

// Floods reports whether the reader of a context has lately fetched a large part of what the cache holds.
func (c *Cache) Floods(ctx context.Context) bool {
	return flow.Daily(ctx) > max(2*windowBytes, c.size.Load()/shelf.FloodPart)
}

// Has reports whether n bytes at off of a pack's plaintext can be read without any shard.
func (c *Cache) Has(ref PackRef, off, n int64) bool {
	from, to := int64(0), ref.StreamBytes // a dense pack needs its directory and its manifest too
	regions, err := regionsOf(OneSection(ref.ManifestOffset, ref.ManifestSize))
	for _, g := range regions {
		if n > 0 && off >= g.plain && off+n <= g.plain+g.bytes {
			from, to = g.sealedRange(off-g.plain, n)
		}
	}
	from, to = c.shelf.Gap(keyOf(&ref), from, to, shelf.Whole)
	return err == nil && from == to
}

// Touch reports whether the first disk has all of a pack. The pack then counts as used now.
func (c *Cache) Touch(ref PackRef) bool {
	c.shelf.Keep(keyOf(&ref), 0, ref.StreamBytes, false)
	from, to := c.shelf.Gap(keyOf(&ref), 0, ref.StreamBytes, shelf.Filed)
	return from == to
}

// Fill puts all of a pack on the first disk. It calls pace before each n bytes. Errors: those of
// SealedPack.CopyRange, and journal.ErrFull.
func (c *Cache) Fill(ctx context.Context, ref PackRef, pace func(n int64) error) error {
	for pass := 1; ; pass++ {
		switch err := c.pass(WithIntent(ctx, Intent{Ahead: true, Keep: true}), ref, pace); {
		case err != nil || c.Touch(ref):
			return err
		case c.Allowed() < ref.StreamBytes:
			return fmt.Errorf("%w: the read cache has no room for pack %s", journal.ErrFull, ref.Pack)
		case pass == fillPasses:
			return fmt.Errorf("the read cache could not take all of pack %s, because it is busy or its disk fails", ref.Pack)
		}
		select {
		case <-time.After(failedFor):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (c *Cache) pass(ctx context.Context, ref PackRef, pace func(n int64) error) error {
	for at := int64(0); at < ref.PlainBytes; at += fillBytes {
		n := min(fillBytes, ref.PlainBytes-at)
		if err := pace(n); err != nil {
			return err
		}
		pack, err := c.join(ctx, ref)
		if err != nil {
			return err
		}
		err = pack.CopyRange(ctx, io.Discard, at, n)
		if _ = pack.Close(); err != nil { // only read from
			return err
		}
	}
	return c.shelf.Sync(ctx, keyOf(&ref))
}

// Sift removes the packs for which isStored returns false. It ends with the first error.
func (c *Cache) Sift(isStored func(place.PackID, place.EncodeID) (bool, error)) error {
	for _, key := range c.shelf.Keys() {
		is, err := isStored(key.Pack, key.Encode)
		if err != nil {
			return err
		}
		if !is {
			c.shelf.Forget(key, 0, math.MaxInt64)
		}
	}
	return nil
}

// Serve lets other nodes read cached versions as if they were hot copies. open returns the stored
// bytes of a version, or nil if the cache lacks some.
func (c *Cache) Serve(open func(context.Context, journal.Key) Object) { c.opener.Store(&open) }

// forPeer opens a version for another node: in the journal, or else in the cache.
func (c *Cache) forPeer(ctx context.Context, key journal.Key) (Object, error) {
	o, err := c.store.OpenStoredHot(key)
	if open := c.opener.Load(); err != nil && open != nil {
		if cached := (*open)(ctx, key); cached != nil {
			return cached, nil
		}
	}
	return o, err
}

// An opening is a SealedPack that several readers use. Cache.mu guards users.
type opening struct {
	*SealedPack
	generation uint64
	since      time.Time
	users      int
}

// handle counts one more user of an opening. The caller holds Cache.mu.
func (p *cachedPack) handle(o *opening) *SealedPack {
	o.users++
	p.users++
	return &SealedPack{reader: o.reader, size: o.size, leave: sync.OnceValue(func() error {
		c := p.cache
		c.mu.Lock()
		o.users--
		isLast := o.users == 0
		if isLast {
			if delete(p.openings, o.reader); p.newest == o {
				p.newest = nil
			}
		}
		if p.users--; p.users == 0 {
			delete(c.open, p.key.Encode)
		}
		c.mu.Unlock()
		if !isLast {
			return nil
		}
		return o.Close()
	})}
}
