package load

import (
	"math"
	"sync/atomic"
	"time"
)

// The buckets of a Latency grow by a fifth each, from latencyLeast to about a minute and a half.
const (
	LatencyBuckets = 80

	latencyLeast       = 100 * time.Microsecond
	bucketsPerDoubling = 4
)

// A Latency counts operations by their duration. The zero value is ready, and it is safe for
// concurrent use.
type Latency struct {
	counts [LatencyBuckets]atomic.Int64
}

// Observe counts one operation. The last bucket takes every duration beyond its limit.
func (l *Latency) Observe(took time.Duration) {
	doublings := math.Log2(float64(max(took, latencyLeast)) / float64(latencyLeast))
	l.counts[min(int(math.Ceil(doublings*bucketsPerDoubling)), LatencyBuckets-1)].Add(1)
}

// Counts returns the number of operations in each bucket.
func (l *Latency) Counts() (counts [LatencyBuckets]int64) {
	for i := range counts {
		counts[i] = l.counts[i].Load()
	}
	return counts
}

// LatencyLimit returns the longest duration that belongs to a bucket.
func LatencyLimit(bucket int) time.Duration {
	return time.Duration(float64(latencyLeast) * math.Exp2(float64(bucket)/bucketsPerDoubling))
}
