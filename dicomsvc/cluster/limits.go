package cluster

import "time"

const (
	// CatchUpTimeout is the usual limit for one attempt to catch up with the ring.
	CatchUpTimeout = 2 * time.Second
	// catchUpRetry is the interval between two such attempts.
	catchUpRetry = 100 * time.Millisecond
	// DecideTimeout bounds a decision about stored instances. It is longer than an election.
	DecideTimeout = 15 * time.Second
	// gatherMax is how long a read waits to hear what other nodes have acknowledged a moment ago.
	gatherMax = time.Second
	// gatheredAtOnce is how many studies of one retrieval the other nodes are asked about at a time.
	gatheredAtOnce = 16
)
