package share

import (
	"container/list"
	"context"
	"sync"
)

// A cache keeps values up to a number of bytes, and drops the one that was used longest ago. It is
// safe for concurrent use.
type cache[V any] struct {
	bytesMax int64

	mu      sync.Mutex
	bytes   int64
	items   map[digest]*list.Element
	order   list.List // of item[V], the latest in front
	loading map[digest]chan struct{}
}

type item[V any] struct {
	key   digest
	value V
	bytes int64
}

func newCache[V any](bytesMax int64) *cache[V] {
	return &cache[V]{bytesMax: bytesMax, items: map[digest]*list.Element{}, loading: map[digest]chan struct{}{}}
}

func (c *cache[V]) get(key digest) (value V, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el, ok := c.items[key]
	if ok {
		c.order.MoveToFront(el)
		value = el.Value.(item[V]).value
	}
	return value, ok
}

func (c *cache[V]) put(key digest, value V, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old, ok := c.items[key]; ok {
		c.remove(old)
	}
	c.items[key] = c.order.PushFront(item[V]{key, value, bytes})
	for c.bytes += bytes; c.bytes > c.bytesMax; {
		c.remove(c.order.Back())
	}
}

func (c *cache[V]) remove(el *list.Element) {
	old := c.order.Remove(el).(item[V])
	delete(c.items, old.key)
	c.bytes -= old.bytes
}

func (c *cache[V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.order.Len() > 0 {
		c.remove(c.order.Back())
	}
}

// load returns the value of a key, and builds it if it is missing. Callers with the same key take
// turns, so one of them builds it and none gets another's error.
func (c *cache[V]) load(ctx context.Context, key digest, build func() (V, int64, error)) (V, error) {
	for {
		value, ok := c.get(key)
		if ok {
			return value, nil
		}
		c.mu.Lock()
		turn, busy := c.loading[key]
		if !busy {
			c.loading[key] = make(chan struct{})
		}
		c.mu.Unlock()
		if !busy {
			break
		}
		select {
		case <-turn:
		case <-ctx.Done():
			return value, ctx.Err()
		}
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.loading[key])
		delete(c.loading, key)
	}()
	value, bytes, err := build()
	if err == nil {
		c.put(key, value, bytes)
	}
	return value, err
}
