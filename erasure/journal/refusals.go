package journal

import (
	"sync"
	"time"
)

// refusals are the reads of a segment that the disk answered with EIO the last time. One refusal says nothing of the bytes; the same one again
// and again is a bad sector. It is safe for concurrent use.
type refusals struct {
	mu sync.Mutex
	of map[readRange]refusalRun
}

// readRange is n bytes of a segment.
type readRange struct {
	offset uint32
	n      int
}

type refusalRun struct{ first, last time.Time }

// again notes a refusal and returns for how long the read has been refused, without a pause of more than unreadablePause.
func (r *refusals) again(at readRange, now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	run := r.of[at]
	if now.Sub(run.last).Abs() > unreadablePause {
		run.first = now
	}
	run.last = now
	if r.of == nil {
		r.of = map[readRange]refusalRun{}
	}
	r.of[at] = run
	return now.Sub(run.first)
}

// forget notes that the read has succeeded.
func (r *refusals) forget(at readRange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.of, at)
}
