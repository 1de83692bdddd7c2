package load

import "time"

const (
	// scrubPause is how long the patrol rests when it has read too much; it reads a scrubShare-th while somebody stores or reads.
	scrubPause = 20 * time.Millisecond
	scrubShare = 16
	// sealShare, sealFloor and sealBurst pace sealing while senders send: it may take one byte for every eight
	// that arrive, from senders or as second copies, and 8 MiB/s besides, so that a thin line that never rests does
	// not keep everything unsealed; what was not used is kept for one stripe. In a ring of three nodes, where every byte
	// arrives at two, that is half of what is stored at 200 CT slices a second.
	sealShare = 8
	sealFloor = 8 << 20
	sealBurst = 4 << 20
	// sealIdle is how long no byte must have arrived for the senders to be at rest: longer than any sync.
	sealIdle = 100 * time.Millisecond
	// sealPause is how often a sealer that is held back looks again.
	sealPause = 5 * time.Millisecond
	// yieldRest leaves optional work a tenth of a core while senders send. One pause lasts
	// yieldPauseMax at most, because the work has streams to other nodes open. Later pauses make up
	// for the rest, up to yieldOwedMax.
	yieldOwedMax  = 10 * time.Second
	yieldRest     = 9
	yieldPauseMax = time.Second
)
