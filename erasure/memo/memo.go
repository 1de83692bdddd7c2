// Package memo keeps the results of costly reads that were used last.
package memo

import (
	"container/list"
	"context"
	"sync"
)

// Limits bound a Cache. A user passes the same ones to each call, so that the zero Cache is ready.
type Limits struct {
	// Bytes and Entries bound all values but the newest. Entries may be 0 for no limit.
	Bytes, Entries int
	// Largest is the size above which a value is not kept, or 0 for no limit.
	Largest int
}

// A Cache is safe for concurrent use. Its values are shared, and must not be changed.
type Cache[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]*list.Element
	order   list.List // of entry, most recently used first
	bytes   int
	reading map[K]chan struct{} // closed when the read has ended
}

type entry[K, V any] struct {
	key   K
	value V
	bytes int
}

// Get returns the value of a key, if the cache has it.
func (c *Cache[K, V]) Get(key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.get(key)
}

func (c *Cache[K, V]) get(key K) (value V, _ bool) {
	at := c.entries[key]
	if at == nil {
		return value, false
	}
	c.order.MoveToFront(at)
	return at.Value.(entry[K, V]).value, true
}

// Add keeps a value of an estimated size and returns it. If the key has a value, Add returns that one.
func (c *Cache[K, V]) Add(l Limits, key K, value V, bytes int) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.get(key); ok {
		return known
	}
	if l.Largest > 0 && bytes > l.Largest {
		return value
	}
	if c.entries == nil {
		c.entries = map[K]*list.Element{}
	}
	c.entries[key] = c.order.PushFront(entry[K, V]{key, value, bytes})
	c.bytes += bytes
	for c.order.Len() > 1 && (c.bytes > l.Bytes || l.Entries > 0 && c.order.Len() > l.Entries) {
		old := c.order.Remove(c.order.Back()).(entry[K, V])
		delete(c.entries, old.key)
		c.bytes -= old.bytes
	}
	return value
}

// Load returns the value of a key, or calls read and keeps its result. Concurrent calls for one key
// share a read that succeeds.
func (c *Cache[K, V]) Load(ctx context.Context, l Limits, key K, read func() (_ V, bytes int, _ error)) (V, error) {
	for {
		value, found, busy := c.claim(key)
		if found {
			return value, nil
		}
		if busy == nil {
			break
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return value, ctx.Err()
		}
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.reading[key])
		delete(c.reading, key)
	}()
	value, bytes, err := read()
	if err != nil {
		return value, err
	}
	return c.Add(l, key, value, bytes), nil
}

// claim returns the value or a read to wait for. If it returns neither, the caller must read.
func (c *Cache[K, V]) claim(key K) (value V, found bool, busy <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value, found = c.get(key); found {
		return value, true, nil
	}
	if busy = c.reading[key]; busy == nil {
		if c.reading == nil {
			c.reading = map[K]chan struct{}{}
		}
		c.reading[key] = make(chan struct{})
	}
	return value, false, busy
}
