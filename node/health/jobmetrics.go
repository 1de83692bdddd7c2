package health

import (
	"context"
	"math"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/repair"
)

// commitmentMetrics are the open requests, and the seconds that the oldest has waited.
func (rep *Reporter) commitmentMetrics(gauge func(name, help string, value func() float64)) {
	open := func() (int, time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		count, oldest, err := rep.cfg.OldestCommitment(ctx)
		if err != nil || count == 0 {
			return 0, 0
		}
		return count, rep.env.Now().Sub(oldest)
	}
	gauge("osteon_commitment_open_requests", "Storage Commitment requests that the ring has not answered.", func() float64 { n, _ := open(); return float64(n) })
	gauge("osteon_commitment_oldest_seconds", "How long the oldest of them has waited.", func() float64 { _, age := open(); return age.Seconds() })
}

func (rep *Reporter) deliveryMetrics(gauge func(name, help string, value func() float64)) {
	owed := func() (count, oldest float64) {
		ctx, cancel := context.WithTimeout(context.Background(), owedPatience)
		defer cancel()
		studies, age, err := rep.owed(ctx)
		if err != nil {
			return math.NaN(), math.NaN()
		}
		return float64(studies), age.Seconds()
	}
	gauge("osteon_delivery_owed_studies", "Studies that wait to be sent to an AE, or for its Storage Commitment.", func() float64 { count, _ := owed(); return count })
	gauge("osteon_delivery_oldest_seconds", "How long the oldest of them has waited.", func() float64 { _, oldest := owed(); return oldest })
}

func (rep *Reporter) scrubMetrics(counter, gauge func(name, help string, value func() float64)) {
	s := rep.cfg.Stats
	counter("osteon_scrub_good_shards_total", "Shards of this node read again and found good.", func() float64 { return float64(s.ShardsRead.Load()) })
	counter("osteon_scrub_bad_blocks_total", "Bad blocks found in shards of this node.", func() float64 { return float64(s.BadBlocks.Load()) })
	counter("osteon_scrub_mended_shards_total", "Damaged or missing shards of this node that were rebuilt.", func() float64 { return float64(s.ShardsMended.Load()) })
	counter("osteon_scrub_quarantined_shards_total", "Shards put into quarantine because the ring does not know them.", func() float64 { return float64(s.ShardsQuarantined.Load()) })
	gauge("osteon_scrub_damaged_shards", "Damaged shards of this node that are not repaired yet.", func() float64 { return float64(rep.cfg.Scrubber.Damaged()) })
	gauge("osteon_scrub_oldest_seconds", "The longest time since a shard of this node was checked.", func() float64 {
		return rep.env.Now().Sub(rep.cfg.Scrubber.OldestRead()).Seconds()
	})
}

// repairMetrics adds what waits for repair and what was done here.
func (rep *Reporter) repairMetrics(counter, gauge func(name, help string, value func() float64)) {
	show := func(value func(repair.Status) float64) func() float64 {
		return func() float64 { return value(rep.cfg.Repairer.Status()) }
	}
	gauge("osteon_repair_waiting_shards", "Shards in the ring that wait to be rebuilt on another node.", show(func(s repair.Status) float64 { return float64(s.Shards) }))
	gauge("osteon_repair_waiting_bytes", "Bytes that wait to be rebuilt.", show(func(s repair.Status) float64 { return float64(s.Bytes) }))
	gauge("osteon_repair_resting_shards", "Shards at nodes that are away and may come back.", show(func(s repair.Status) float64 { return float64(s.Resting) }))
	gauge("osteon_repair_stuck_shards", "Shards that no node can take: there are too few.", show(func(s repair.Status) float64 { return float64(s.Stuck) }))
	gauge("osteon_repair_estimated", "1 while the waiting, resting and stuck shards are estimated from a sample of the packs.",
		show(func(s repair.Status) float64 { return flag(s.Estimated) }))
	gauge("osteon_repair_urgent_packs", "Packs that the loss of one more node may make unreadable.", show(func(s repair.Status) float64 { return float64(s.Urgent) }))
	gauge("osteon_repair_unreadable_packs", "Packs that cannot be read until a node comes back.", show(func(s repair.Status) float64 { return float64(s.Unreadable) }))
	gauge("osteon_repair_rate_bytes", "Bytes a second at which this node rebuilds shards during a repair.", show(func(s repair.Status) float64 { return s.Rate }))
	gauge("osteon_repair_paused", "1 while an admin has stopped repairs.", show(func(s repair.Status) float64 { return flag(s.Paused) }))
	counter("osteon_repair_made_shards_total", "Shards that this node rebuilt.", show(func(s repair.Status) float64 { return float64(s.Made) }))
	counter("osteon_repair_made_bytes_total", "Bytes that this node rebuilt.", show(func(s repair.Status) float64 { return float64(s.MadeBytes) }))
	counter("osteon_repair_failed_shards_total", "Failed attempts to rebuild a shard.", show(func(s repair.Status) float64 { return float64(s.Failed) }))
	counter("osteon_repair_received_bytes_total", "Bytes that other sites sent for these shards.", func() float64 {
		var sum int64
		for _, n := range rep.cfg.Store.RebuildTraffic() {
			sum += n
		}
		return float64(sum)
	})
}

func (rep *Reporter) copyMetrics(counter, gauge func(name, help string, value func() float64)) {
	if _, configured := rep.cfg.Copier.Status(); !configured {
		return
	}
	of := func(f func(offsite.Status) float64) func() float64 {
		return func() float64 {
			s, _ := rep.cfg.Copier.Status()
			return f(s)
		}
	}
	counter("osteon_copy_bytes_total", "Bytes of shards that this node put into the off-ring copy.", of(func(s offsite.Status) float64 { return float64(s.CopiedBytes) }))
	gauge("osteon_copy_waiting_bytes", "Bytes of shards of this node that are not in the off-ring copy yet.", of(func(s offsite.Status) float64 { return float64(s.WaitingBytes) }))
	gauge("osteon_copy_counting", "1 until this node has counted all its shards after a start. The waiting bytes and the lag may be too low meanwhile.", of(func(s offsite.Status) float64 {
		if s.Looked.IsZero() {
			return 1
		}
		return 0
	}))
	gauge("osteon_copy_lag_seconds", "Age of the oldest pack that this node has yet to copy, or how long the copy has been failing if that is longer; 0: up to date.", of(func(s offsite.Status) float64 {
		return copyLag(s, rep.env.Now()).Seconds()
	}))
}
