package node

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"osteon/dicomsvc"
)

// settingRepairPaused is set while an admin has stopped repairs in the whole ring.
const settingRepairPaused = "repair/paused"

func (n *Node) repairPolicy() dicomsvc.RepairPolicy {
	return dicomsvc.RepairPolicy{
		Grace: time.Duration(n.cfg.Repair.Grace), Rate: n.cfg.Repair.Rate,
		Paused:  func() bool { _, err := n.cat.Setting(settingRepairPaused); return err == nil },
		Reached: n.presence.LeastApplied,
	}
}

// ringRepair is the node's RepairStatus with what any node that answers cannot mend: only the one that is to make a shard knows.
func (n *Node) ringRepair(ctx context.Context) dicomsvc.RepairStatus {
	s := n.archive.Repairer().Status()
	if s.Shards == 0 {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	n.askLive(ctx, peerRequest{Repair: true}, nil, func(answer []byte) {
		var other dicomsvc.RepairStatus
		if json.Unmarshal(answer, &other) == nil {
			s.Unmendable += other.Unmendable
			s.UnmendableBytes += other.UnmendableBytes
		}
	})
	s.Unmendable, s.UnmendableBytes = min(s.Unmendable, s.Shards), min(s.UnmendableBytes, s.Bytes) // they looked at other times
	return s
}

const waitsUnmendable = "cannot be mended from what is reachable; tried again"

// repairJobs returns the repair that goes on, and apart from it what cannot be mended; what leaves nodes that drain is counted there too.
func repairJobs(s dicomsvc.RepairStatus, now time.Time) (jobs []Job) {
	if left := s.Shards - s.Unmendable; left > 0 {
		j := Job{Kind: "repair", Since: s.Since, Left: left, LeftBytes: s.Bytes - s.UnmendableBytes, TotalBytes: s.MostBytes - s.UnmendableBytes}
		j.estimate(now)
		jobs = append(jobs, j)
	}
	if s.Unmendable > 0 {
		jobs = append(jobs, Job{
			Kind: "repair", What: "damaged shards", Since: s.Since, Left: s.Unmendable, LeftBytes: s.UnmendableBytes, TotalBytes: s.UnmendableBytes,
			Waits: waitsUnmendable,
		})
	}
	return jobs
}

// levelJobs returns the moving of shards to nodes that joined, came back or have larger disks.
func levelJobs(s dicomsvc.RepairStatus, now time.Time) []Job {
	if s.Level == 0 {
		return nil
	}
	j := Job{Kind: "level", What: "safe shards that emptier nodes take", Since: s.LevelSince, Left: s.Level, LeftBytes: s.LevelBytes, TotalBytes: s.MostLevelBytes}
	j.estimate(now)
	return []Job{j}
}

// repairNote says in a line what data would not survive; empty when nothing hurries.
func (n *Node) repairNote() string {
	switch s := n.archive.Repairer().Status(); {
	case s.Unreadable > 0:
		return fmt.Sprintf("%d packs cannot be read until a node comes back, or their studies are sent again: osteon repair", s.Unreadable)
	case s.Urgent > 0:
		return fmt.Sprintf("%d packs would not survive the loss of one more node: osteon repair", s.Urgent)
	}
	return ""
}

// repairMetrics adds what waits for repair and what was done here.
func (n *Node) repairMetrics(counter, gauge func(name, help string, value func() float64)) {
	show := func(value func(dicomsvc.RepairStatus) float64) func() float64 {
		return func() float64 { return value(n.archive.Repairer().Status()) }
	}
	gauge("osteon_repair_waiting_shards", "Shards in the ring that wait to be made again elsewhere.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Shards) }))
	gauge("osteon_repair_waiting_bytes", "Bytes of these.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Bytes) }))
	gauge("osteon_repair_resting_shards", "Shards at nodes that are away and may come back.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Resting) }))
	gauge("osteon_repair_stuck_shards", "Shards that no node can take: there are too few.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Stuck) }))
	gauge("osteon_repair_urgent_packs", "Packs that the loss of one more node may make unreadable.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Urgent) }))
	gauge("osteon_repair_unreadable_packs", "Packs that cannot be read until a node comes back.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Unreadable) }))
	gauge("osteon_repair_rate_bytes", "Bytes a second at which this node makes shards while it does.", show(func(s dicomsvc.RepairStatus) float64 { return s.Rate }))
	gauge("osteon_repair_paused", "1 while an admin has stopped repairs.", show(func(s dicomsvc.RepairStatus) float64 { return flag(s.Paused) }))
	counter("osteon_repair_made_shards_total", "Shards that this node made.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Made) }))
	counter("osteon_repair_made_bytes_total", "Bytes of these.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.MadeBytes) }))
	counter("osteon_repair_failed_shards_total", "Attempts to make a shard that failed.", show(func(s dicomsvc.RepairStatus) float64 { return float64(s.Failed) }))
	counter("osteon_repair_received_bytes_total", "Bytes that other sites sent for these shards.", func() float64 {
		var sum int64
		for _, n := range n.archive.Store().RebuildTraffic() {
			sum += n
		}
		return float64(sum)
	})
}
