package node

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"osteon/dicomsvc"
)

func scrubPolicy(c *Config) dicomsvc.ScrubPolicy {
	return dicomsvc.ScrubPolicy{Every: time.Duration(c.Scrub.Every), Rate: c.Scrub.Rate, Keep: time.Duration(c.Quarantine.Keep)}
}

func (n *Node) scrubRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/scrub", answer(func(*http.Request) (any, error) { return n.archive.Scrubbed() }))
	mux.HandleFunc("POST /v1/scrub", answer(func(r *http.Request) (any, error) {
		if !n.caughtUp.Load() {
			return nil, fmt.Errorf("%w: shards are compared with the catalog, which has not caught up since the node started", ErrRing)
		}
		n.archive.ScrubNow()
		return n.archive.Scrubbed()
	}))
}

func (n *Node) scrubMetrics(counter, gauge func(name, help string, value func() float64)) {
	s := n.archive.Stats()
	counter("osteon_scrub_good_shards_total", "Shards of this node read again and found good.", func() float64 { return float64(s.ShardsRead.Load()) })
	counter("osteon_scrub_bad_blocks_total", "Bad blocks found in shards of this node.", func() float64 { return float64(s.BadBlocks.Load()) })
	counter("osteon_scrub_mended_shards_total", "Damaged or missing shards of this node written anew.", func() float64 { return float64(s.ShardsMended.Load()) })
	counter("osteon_scrub_quarantined_shards_total", "Shards put into quarantine because the ring does not know them.", func() float64 { return float64(s.ShardsQuarantined.Load()) })
	gauge("osteon_scrub_damaged_shards", "Damaged shards of this node that are not mended yet.", func() float64 { return float64(n.archive.Damaged()) })
	gauge("osteon_scrub_oldest_seconds", "How long ago the shard that was not read for longest was read, at most.", func() float64 {
		return n.env.Now().Sub(n.archive.OldestRead()).Seconds()
	})
}

// examineShards tells the doctor what reading the disk again has shown.
func (n *Node) examineShards(note noting) {
	s, err := n.archive.Scrubbed()
	if err != nil {
		note("shards", HealthUnknown, "Run osteon scrub status for details.", "%v", err)
		return
	}
	note("shards", worse(s.Bad > 0, s.Waiting > 0),
		"The node repairs damaged shards automatically while enough other shards are readable. Replace the disk if the number keeps growing.",
		"%d checked since %s, %d damaged or missing, %d of them not repaired", s.Checked, s.Started.Format(time.DateOnly), s.Bad, s.Waiting)
}

// Scrubbed tells how far the node has come with reading its shards again.
func (a *Admin) Scrubbed(ctx context.Context) (s dicomsvc.ScrubStatus, err error) {
	return s, a.call(ctx, "GET", "/v1/scrub", nil, &s)
}

// Scrub makes the node read all its shards now. It returns at once. Errors: ErrRing while the node's catalog has not caught up.
func (a *Admin) Scrub(ctx context.Context) (s dicomsvc.ScrubStatus, err error) {
	return s, a.call(ctx, "POST", "/v1/scrub", nil, &s)
}
