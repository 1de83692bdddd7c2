package replica

import "time"

const (
	// A quiet node signs and pushes checkpointBurst times without delay. A busy node does so every
	// checkpointTicks. That bounds the signatures and syncs that it causes at all nodes, and keeps
	// within the 5 s in which a record must reach another site.
	checkpointBurst = 4
	checkpointTicks = 2
	// tick is the interval at which the loops look for work. Waits are counted in ticks, so a wrong
	// clock cannot delay an exchange.
	tick = time.Second
	// compareTicks is the time between two comparisons with one node.
	compareTicks = 60
	// retryTicks is the wait after a failed exchange.
	retryTicks = 2

	// callTimeout bounds one exchange with another node.
	callTimeout = 20 * time.Second
	// flushTimeout bounds the last push of a node that stops.
	flushTimeout = 2 * time.Second
	// inspectTimeout bounds the wait for a node that hashes all its replicas.
	inspectTimeout = time.Hour

	// runBytes is the size of the entries in one piece. It keeps other calls on the link responsive.
	runBytes = 256 << 10
	// frameBytesMax bounds a frame of a backup. A piece must fit into a call as well.
	frameBytesMax = 8 << 20
	// stepsMax bounds the proofs in a seal. Each node that passes on a partial replica adds one.
	stepsMax = 64
	// copiesQueuedMax keeps the copies of a forked log from filling the store's queue.
	copiesQueuedMax = 32
	// problemsMax bounds the problems that one node reports.
	problemsMax = 1000

	// clockSlack allows for nodes that expire records earlier because their clocks differ.
	clockSlack = 24 * time.Hour
	// ReasonBytesMax bounds the reason for which a loss is accepted.
	ReasonBytesMax = 200
)
