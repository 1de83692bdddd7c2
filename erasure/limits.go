package erasure

import (
	"time"

	"osteon/erasure/journal"
)

const (
	// parcelBytes is what is handed to a journal at once: a chunk, which it encrypts from where it is.
	parcelBytes = journal.ChunkBytes
	// partnerChunkBytes is how much of an object travels to a partner in one frame: large enough that
	// framing and wake-ups cost nothing beside the copy, small enough that a slow partner holds little.
	partnerChunkBytes = 128 << 10
	// frameHeadBuffer is read ahead of a peer's frames: enough for a head and a small payload. What is larger goes straight to where
	// it belongs; a buffer of a chunk's size would copy half of it once more.
	frameHeadBuffer = 4 << 10
	// parcelsQueuedMax bounds what waits for this node's journal, or for a partner: 1 MiB an association.
	parcelsQueuedMax = 4
	// noteBytesMax bounds the note that travels with a commit; the journal's own limit is the same.
	noteBytesMax = 256 << 10
	// partnerIdleStreamsMax bounds the streams kept open to one peer for the next object.
	partnerIdleStreamsMax = 16
	// suspectFor is how long a peer that failed or stalled is asked last: a little longer than gossip
	// takes to notice that it is gone.
	suspectFor = 5 * time.Second
	// slowForMax is the longest time for which a peer that is late again and again is asked last of its kind.
	slowForMax = 5 * time.Minute
	// answerShare is the part of Ack.Wait that is left for the answer itself: a sender hears within Ack.Wait.
	answerShare = 20
	// answerMax bounds the time until a sender hears, when a copy waits for a new route (P2).
	answerMax = 4500 * time.Millisecond
	// rerouteAfter is how long copies may be silent before they are sent again, if Ack.Wait is longer.
	rerouteAfter = 2 * time.Second
	// localCommitMax bounds the wait for this node's own disk; beyond it the sender is told to retry (P2:
	// no single fault delays a response by more than 5 s, the wait for a partner included).
	localCommitMax = 3 * time.Second
	// freeAskEvery is how often the file system is asked for its free space at most.
	freeAskEvery = time.Second
	// appendIdle bounds the silence of a sender in the middle of an object at the receiving holder.
	appendIdle = 30 * time.Second
	// yieldingIdle does so for a shard of background work, whose sender waits for its slowest holder.
	yieldingIdle = 15 * time.Minute
	// answerSoon is how long a reader waits for the answer of one holder while there is another: a dead one is
	// not known to be dead for a second or two.
	answerSoon = 500 * time.Millisecond
	// shardCommitMax bounds the wait for a holder that syncs an empty shard; commitMax adds what a slow disk needs to read it again.
	shardCommitMax = 2 * time.Minute
	// slowDiskRate is the bytes a second of a disk that is busy with other work.
	slowDiskRate = 10_000_000
	// diskMarkMax is what is read of the file that says whose disk it is.
	diskMarkMax = 4 << 10
	// diskAnswerMax and diskDataMax bound the wait for a disk beside the first one, for a file's name and for the bytes of a cell: a drive that spins up or
	// moves a sector takes some seconds, and a storage failover half a minute.
	diskAnswerMax = time.Minute
	diskDataMax   = time.Minute
	// readIdle bounds the wait for the next bytes of a remote read before another holder is tried.
	readIdle = 5 * time.Second
	// rebuildBytes is how much of a shard is fetched at once when it is rebuilt, one range ahead of the disk: enough to
	// fill a line of 100 Mbit/s over 100 ms, little enough that the ten ranges that go into one sum take 10 MiB.
	rebuildBytes = 1 << 20
	// sumIdle bounds the wait for a sum of shards, for which the node that is asked waits readIdle for each of them.
	sumIdle = 3 * readIdle
	// remoteTextMax bounds an error text that a peer sends.
	remoteTextMax = 1 << 10
)

// commitMax bounds the wait for a holder that syncs a shard of so many bytes and reads it again.
func commitMax(bytes int64) time.Duration {
	return shardCommitMax + time.Duration(bytes/slowDiskRate)*time.Second
}
