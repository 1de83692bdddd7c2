package node

import (
	"time"

	"osteon/dicomsvc"
)

func scrubPolicy(c *Config) dicomsvc.ScrubPolicy {
	return dicomsvc.ScrubPolicy{Every: time.Duration(c.Scrub.Every), Rate: c.Scrub.Rate, Keep: time.Duration(c.Quarantine.Keep)}
}

func (n *Node) scrubMetrics(counter, gauge func(name, help string, value func() float64)) {
	s := n.archive.Stats()
	counter("osteon_scrub_good_shards_total", "Shards of this node read again and found good.", func() float64 { return float64(s.ShardsRead.Load()) })
	counter("osteon_scrub_bad_blocks_total", "Bad blocks found in shards of this node.", func() float64 { return float64(s.BadBlocks.Load()) })
	counter("osteon_scrub_mended_shards_total", "Damaged or missing shards of this node written anew.", func() float64 { return float64(s.ShardsMended.Load()) })
	counter("osteon_scrub_quarantined_shards_total", "Shards put into quarantine because the ring does not know them.", func() float64 { return float64(s.ShardsQuarantined.Load()) })
	gauge("osteon_scrub_damaged_shards", "Damaged shards of this node that are not mended yet.", func() float64 { return float64(n.archive.Scrubber().Damaged()) })
	gauge("osteon_scrub_oldest_seconds", "How long ago the shard that was not read for longest was read, at most.", func() float64 {
		return n.env.Now().Sub(n.archive.Scrubber().OldestRead()).Seconds()
	})
}

// examineShards tells the doctor what reading the disk again has shown.
func (n *Node) examineShards(note noting) {
	s, err := n.archive.Scrubber().Status()
	if err != nil {
		note("shards", HealthUnknown, "Run osteon scrub status for details.", "%v", err)
		return
	}
	note("shards", worse(s.Bad > 0, s.Waiting > 0),
		"The node repairs damaged shards automatically while enough other shards are readable. Replace the disk if the number keeps growing.",
		"%d checked since %s, %d damaged or missing, %d of them not repaired", s.Checked, s.Started.Format(time.DateOnly), s.Bad, s.Waiting)
}
