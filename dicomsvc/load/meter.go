package load

import "sync/atomic"

// A Meter counts the traffic of one node. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	arrived atomic.Int64
	reading atomic.Int64 // objects that are open
	stats   Stats
}

// Arrive counts n bytes that a sender, or another node, sent for this node's journal.
func (m *Meter) Arrive(n int) { m.arrived.Add(int64(n)) }

// Arrived returns the total of the bytes that Arrive counted.
func (m *Meter) Arrived() int64 { return m.arrived.Load() }

// BeginRead counts an object as open until the matching EndRead.
func (m *Meter) BeginRead() { m.reading.Add(1) }

// EndRead counts an object as closed.
func (m *Meter) EndRead() { m.reading.Add(-1) }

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
