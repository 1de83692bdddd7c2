package offsite

import "time"

const (
	// copyLook is how often packs are looked for that are not in the off-ring copy, copyAgain how often all are gone through although none is new: shards
	// move between nodes. copySeen is when it is looked whether a copied shard is still there,
	// and in a directory undamaged.
	copyLook  = time.Minute
	copyAgain = time.Hour
	copySeen  = 30 * 24 * time.Hour
	// copyListMax bounds the shards that one round copies, and those that it looks for again: a megabyte each.
	copyListMax = 1 << 15
	// copySweeps is how often the copy is gone through while it keeps what the ring no longer has: locks are looked at that often too.
	copySweeps = 8
	// copyKeysEvery is how often the key table goes there too, and copyCloseMax how long the end of the node waits for a place that does not answer.
	copyKeysEvery = 24 * time.Hour
	copyCloseMax  = 3 * time.Second
)

const (
	// copyMarkerWait bounds the wait for a service that accepts connections and does not answer.
	copyMarkerWait = 45 * time.Second
	// copyRecheckFor is how long a round may verify copied shards before new ones get their turn.
	copyRecheckFor = 5 * time.Minute
	// copySplitFor is how long after a partition another node may still have written the key backup.
	copySplitFor = 10 * time.Minute
)

const (
	// copyCheckAtOnce is how many locks a node renews concurrently.
	copyCheckAtOnce = 16
	// copyCheckPerLook is how many objects a node lists per copyLook on average: one request.
	copyCheckPerLook = 1000
	// copyStandInEvery says which passes look at the locks of other live nodes too. It must be below
	// half of copySweeps, so that one node alone keeps every lock from ending.
	copyStandInEvery = 3
)

const (
	// blockPacks is the number of pack numbers in a block. A round reads up to busyBlocksMax blocks
	// with known work, and up to staleBlocksMax others. An idle node reads about blocksPerHour.
	// After a start or a repair, five million packs are counted within an hour.
	blockPacks     = 4096
	busyBlocksMax  = 8
	staleBlocksMax = 32
	blocksPerHour  = 64
	// A node that starts looks for lost records in sampleRuns runs of samplePacks packs.
	sampleRuns  = 64
	samplePacks = 64
	// leftPerLook is how many encodes that the ring gave up are read per copyLook on average.
	leftPerLook = 50_000
	// copyLarge is the number of objects from which a restart does not repeat a listing.
	copyLarge = 100_000
)

// markerBytesMax bounds what is read of the marker.
const markerBytesMax = 128

const (
	// copyReadWait bounds one read of a shard in the copy.
	copyReadWait = 2 * time.Minute
	// recentShardsMax bounds the shards whose versions a node remembers for readers.
	recentShardsMax = 4096
	// copyOverdue is the age of a shard without a record at which a node suspects that it has lost its
	// records. It is well below the lag that raises an alarm.
	copyOverdue = 12 * time.Hour
)

const (
	// bulkAheadBytes is the size of a request when repair reads a whole shard.
	bulkAheadBytes = 2 << 20
	// copyListWait bounds the first request for a shard, so that a silent copy fails a read soon.
	copyListWait = 15 * time.Second
	// copyBehindWait is how long a read waits to hear whether the ring has erased its pack.
	copyBehindWait = time.Second
	// During an outage, a client waits answerWait to learn whether the copy answers. The result
	// stands for answerFor.
	answerWait = 2 * time.Second
	answerFor  = 30 * time.Second
)
