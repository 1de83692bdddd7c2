package disks

import (
	"time"

	"osteon/node/gossip"
)

const (
	diskMark     = "osteon-disk"
	diskMagic    = "osteon-disk 1\n"
	diskBytesMax = 4 << 10
	disksEvery   = 5 * time.Second
	disksShare   = 20 // of the time goes at most into looking through the catalog
	disksMax     = gossip.DisksMax - 1
	diskMarkMax  = 20 * time.Second // to read it: a drive may have to spin up

	// disksPauseMax bounds the pause after a pass that waited for a stalled disk.
	disksPauseMax = time.Minute
)
