package dense

import (
	"container/list"
	"sync"
)

const (
	// cacheBytes bounds a Cache. It has room for the largest piece, which is read in many steps.
	cacheBytes = FrameBytesMax + 8<<20
	// cacheEntriesMax keeps a Cache far smaller for images of the usual size.
	cacheEntriesMax = 64
)

// What a Cache keeps of a pack.
const (
	cachedDirectory = iota
	cachedModel
	cachedGroup
	cachedContent
)

// A Cache reads dense packs, and keeps what the last reads have decoded for the next ones. The zero
// value is ready. It is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries map[cacheKey]*list.Element
	order   list.List // of cacheEntry, most recently used first
	bytes   int
}

type cacheKey struct {
	pack         [16]byte
	what, number int
}

type cacheEntry struct {
	key   cacheKey
	value any
	bytes int
}

// get returns nil for a missing entry.
func (c *Cache) get(key cacheKey) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.entries[key]
	if at == nil {
		return nil
	}
	c.order.MoveToFront(at)
	return at.Value.(cacheEntry).value
}

func (c *Cache) put(key cacheKey, value any, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[cacheKey]*list.Element{}
	} else if c.entries[key] != nil {
		return
	}
	c.entries[key] = c.order.PushFront(cacheEntry{key, value, bytes})
	for c.bytes += bytes; c.bytes > cacheBytes || c.order.Len() > cacheEntriesMax; {
		old := c.order.Remove(c.order.Back()).(cacheEntry)
		delete(c.entries, old.key)
		c.bytes -= old.bytes
	}
}

// load returns an entry, or makes it. Concurrent calls may each make it.
func load[T any](c *Cache, key cacheKey, build func() (T, int, error)) (T, error) {
	if value, ok := c.get(key).(T); ok {
		return value, nil
	}
	value, bytes, err := build()
	if err == nil {
		c.put(key, value, bytes)
	}
	return value, err
}
