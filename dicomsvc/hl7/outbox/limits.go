package outbox

import "time"

const (
	// tick is how often the feeds and queues are checked.
	tick = time.Second
	// page is how many feed entries or records are handled in one step.
	page = 256
	// pagesPerTick bounds the pages of one feed in one tick, so that a long feed delays no other.
	pagesPerTick = 16
	// cursorLag is how far a stored cursor may trail its feed while no event concerns the receiver.
	cursorLag = 1024

	// answerTimeout bounds the wait for a connection or an acknowledgement. No message is begun after
	// batchTime, so a batch ends within notify.Timeout.
	answerTimeout = 30 * time.Second
	batchTime     = 20 * time.Second
	// ackBytesMax bounds an acknowledgement, and reasonBytesMax the part of its reason that is kept.
	ackBytesMax    = 1 << 20
	reasonBytesMax = 500
	// rejectedFor is how long after its event a message is retried despite AR. It is then set aside
	// as refused, so that it stops blocking the queue.
	rejectedFor = 72 * time.Hour
	// refusedKept is how long a refused message stays listed and can be retried.
	refusedKept = 30 * 24 * time.Hour

	// countMax is where counting a queue stops. refusedListed is how many refusals are described.
	countMax      = 10000
	refusedListed = 100
	// orderDays is how many days before and after a study its worklist entry is looked for.
	orderDays = 7
)
