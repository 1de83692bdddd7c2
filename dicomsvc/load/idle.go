package load

import "time"

const (
	// idleShare limits scans of the whole archive that find nothing to one part in so many of the time.
	idleShare = 100
	// IdlePauseMax is the longest interval between two such scans.
	IdlePauseMax = 24 * time.Hour
)

// IdlePause returns how long to wait after a scan of the whole archive that found nothing to do.
// took is the duration of the scan, and least is the shortest interval.
func IdlePause(took, least time.Duration) time.Duration {
	return max(least, min(idleShare*took, IdlePauseMax))
}
