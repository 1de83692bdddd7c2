package load

import (
	"sync/atomic"

	"osteon/erasure/flow"
)

// A Meter counts the traffic of one node. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	scheduler atomic.Pointer[flow.Scheduler] // a pointer keeps a Meter comparable, as it was released
	stats     Stats
}

// Scheduler returns the scheduler that orders the work of this node.
func (m *Meter) Scheduler() *flow.Scheduler {
	if m.scheduler.Load() == nil {
		m.scheduler.CompareAndSwap(nil, new(flow.Scheduler))
	}
	return m.scheduler.Load()
}

// Arrive counts n bytes that a sender, or another node, sent for this node's journal.
func (m *Meter) Arrive(n int) { m.Scheduler().Arrive(n) }

// Arrived returns the total of the bytes that Arrive counted.
func (m *Meter) Arrived() int64 { return m.Scheduler().Arrived() }

// BeginRead counts an object as open until the matching EndRead.
func (m *Meter) BeginRead() { m.Scheduler().BeginRead() }

// EndRead counts an object as closed.
func (m *Meter) EndRead() { m.Scheduler().EndRead() }

// Stats returns the live counters.
func (m *Meter) Stats() *Stats { return &m.stats }

// Stats counts what the archive did since it was opened.
type Stats struct {
	Stored, Identical, Further, Refused atomic.Int64
	StoredBytes                         atomic.Int64
	HeldBack                            atomic.Int64 // answers that waited because the catalog was behind
	Sealed, SealFailed                  atomic.Int64
	Resealed                            atomic.Int64 // packs that better ones took the place of
	SealedBytes                         atomic.Int64
	BadShards                           atomic.Int64
	Examined, Matched                   atomic.Int64 // catalog rows that queries read, and what they found
	Mended                              atomic.Int64 // journal records fetched again from another holder
	ShardsRead, BadBlocks               atomic.Int64 // good shards and bad blocks that the patrol over this node's shards met
	ShardsMended, ShardsQuarantined     atomic.Int64
	CommitmentsReported                 atomic.Int64 // Storage Commitment requests that this node answered

	// CompressMismatches counts chunks that were stored raw because they decoded to other bytes.
	CompressMismatches atomic.Int64

	ReadBytes atomic.Int64 // bytes of stored objects that were read for callers
	// Stores, Reads and Searches time the callers' operations, including the transfer of their data.
	Stores, Reads, Searches Latency
}
