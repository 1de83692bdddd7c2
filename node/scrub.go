package node

import (
	"time"

	"osteon/dicomsvc"
)

func scrubPolicy(c *Config) dicomsvc.ScrubPolicy {
	return dicomsvc.ScrubPolicy{Every: time.Duration(c.Scrub.Every), Rate: c.Scrub.Rate, Keep: time.Duration(c.Quarantine.Keep)}
}
