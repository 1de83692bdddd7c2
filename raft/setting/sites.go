package setting

import (
	"time"

	"osteon/erasure/place"
)

// EditionSites is the edition that the settings in this file need. Older nodes ignore them.
const EditionSites = 6

var (
	// Majority names the site that gets most votes while the ring has two sites.
	Majority = Key[place.SiteID]{"site/majority", verbatim[place.SiteID]()}
	// CommitFloor is the latest lowering of the floor for Storage Commitment. It may have expired.
	CommitFloor = Key[LoweredFloor]{"commit/floor", record[LoweredFloor]()}
)

// A LoweredFloor replaces a higher commit.floor on every node for a limited time.
type LoweredFloor struct {
	Version int           `json:"version"`
	Level   place.Survive `json:"level"`
	Until   time.Time     `json:"until"`
	// Ring and RingEpoch keep a restore from reviving a lowering that an admin has since ended.
	Ring      place.RingID `json:"ring"`
	RingEpoch uint64       `json:"ring_epoch"`
}
