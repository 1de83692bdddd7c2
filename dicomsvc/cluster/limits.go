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
	// StaleAfter is how far a node is behind the ring when its answers say so. An election takes a
	// tenth of that time. They name at most behindMax.
	StaleAfter, behindMax = 10 * time.Second, 24 * time.Hour
)
