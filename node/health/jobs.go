package health

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/repair"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// Job is long work of the ring, as the catalog shows it: the same at every node.
type Job struct {
	Kind  string    `json:"kind"`  // drain, retire, repair, level, seal anew, migrate, compress
	What  string    `json:"what"`  // the node, site, disk or packs that it is about; empty for the ring
	Since time.Time `json:"since"` // ring time
	Why   string    `json:"why,omitempty"`
	// Left and LeftBytes are still to be done, of TotalBytes at the beginning.
	Left       int   `json:"left"`
	LeftBytes  int64 `json:"left_bytes"`
	TotalBytes int64 `json:"total_bytes"`
	// Rate is in bytes a second since the beginning, or since the job last waited, and Remaining how long the rest takes at that rate; both 0
	// while nothing is done by which to tell.
	Rate      int64           `json:"bytes_per_second,omitempty"`
	Remaining config.Duration `json:"remaining,omitempty"`
	// Waits says what keeps it from going on, and what to do; empty: nothing. There is no Remaining then.
	Waits string `json:"waits,omitempty"`
	// Estimated is set if the amounts come from a sample of the packs.
	Estimated bool `json:"estimated,omitempty"`
}

// estimate fills in Rate and Remaining.
func (j *Job) estimate(now time.Time) {
	done, took := j.TotalBytes-j.LeftBytes, now.Sub(j.Since)
	if done <= 0 || took < time.Second {
		return
	}
	if j.Rate = int64(float64(done) / took.Seconds()); j.Rate > 0 {
		j.Remaining = config.Duration((time.Duration(j.LeftBytes/j.Rate) * time.Second).Round(time.Second))
	}
}

// estimateHeld is estimate for a job that had to wait until s.HeldAt: by what all jobs have done together since then.
func (j *Job) estimateHeld(s repair.Status, now time.Time) {
	together := Job{Since: s.HeldAt, TotalBytes: s.HeldBytes, LeftBytes: s.Bytes}
	together.estimate(now)
	j.Rate, j.Remaining = together.Rate, together.Remaining
}

// Jobs lists the long-running work of the ring: drains, retirements, repair, levelling, resealing,
// migration and compression.
func (rep *Reporter) Jobs(ctx context.Context) ([]Job, error) {
	all := []Job{}
	for _, of := range []func(context.Context) ([]Job, error){rep.drains, rep.retirements} {
		some, err := of(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	s := rep.ringRepair(ctx)
	all = slices.Concat(all, repairJobs(s, rep.env.Now()), levelJobs(s, rep.env.Now()))
	for i := range all { // repair does all of it
		if all[i].Kind == "drain" && all[i].Left == 0 && s.Weak > 0 {
			all[i].Waits = fmt.Sprintf("%s packs that lack their full protection are resealed first", figure(s, s.Weak))
			if cause := repairWaits(s, "drain", rep.topo.Name(s.AwaitedAt)); cause != "" && s.NoRoom+s.Unmendable > 0 {
				all[i].Waits += "; " + cause
			}
		}
		if all[i].Waits != "" {
			continue
		}
		if all[i].Waits = repairWaits(s, all[i].Kind, rep.topo.Name(s.AwaitedAt)); all[i].Waits != "" {
			all[i].Remaining = 0
		} else if all[i].Kind != "repair" && s.HeldAt.After(all[i].Since) {
			all[i].estimateHeld(s, rep.env.Now())
		}
	}
	all = append(all, sealAnewJobs(s, rep.env.Now())...)
	migrations, err := rep.migrationJobs(ctx)
	if err != nil {
		return nil, err
	}
	all = append(all, migrations...)
	compression, err := rep.compressionJob(ctx)
	if compression != nil {
		all = append(all, *compression)
	}
	return all, err
}

// sealAnewJobs returns the sealing anew of packs that survive less than they should, for which repair can do nothing.
func sealAnewJobs(s repair.Status, now time.Time) []Job {
	if s.Weak == 0 {
		return nil
	}
	j := Job{
		Kind: "seal anew", What: "packs that lack their full protection", Since: s.WeakSince,
		Left: s.Weak, LeftBytes: s.WeakBytes, TotalBytes: s.MostWeakBytes, Estimated: s.Estimated,
	}
	if now.Before(s.AnewFrom) {
		j.Waits = fmt.Sprintf("begins in %s unless a node joins, leaves or fails", s.AnewFrom.Sub(now).Round(time.Second))
		return []Job{j}
	}
	worked := j
	if s.AnewFrom.After(j.Since) {
		worked.Since = s.AnewFrom
	}
	worked.estimate(now)
	j.Rate, j.Remaining = worked.Rate, worked.Remaining
	return []Job{j}
}

// repairWaits says what keeps repair from going on with a job. at is the node that is to make most of the shards that come first.
func repairWaits(s repair.Status, kind, at string) string {
	switch {
	case s.Paused:
		return "repair is paused; run osteon repair resume"
	case s.NoRoom > 0 && s.Stuck+s.Unmendable >= s.Shards && kind != "level":
		return "the free space is kept for new images; add a node or a disk"
	case s.Stuck > 0 && s.Stuck+s.Unmendable >= s.Shards && kind != "level":
		return "no node can take the remaining shards safely; start any node that is down, or add a node or a disk"
	case s.Unmendable > 0 && s.Unmendable >= s.Shards && kind != "level":
		return waitsUnmendable
	case s.Awaited > 0 && kind != "repair":
		return fmt.Sprintf("%s lost shards are rebuilt first, most of them at %s; see osteon repair", figure(s, s.Awaited), at)
	case s.Estimated && s.Stalled && kind != "level":
		return stallCause(s)
	}
	return ""
}

// stallCause explains a stall from estimates, which need not add up to the waiting shards.
func stallCause(s repair.Status) string {
	switch {
	case s.Stuck > 0:
		return fmt.Sprintf("no node can take about %d of the remaining shards; add a node or a disk", s.Stuck)
	case s.Unmendable > 0:
		return fmt.Sprintf("at least %d shards %s", s.Unmendable, waitsUnmendable)
	}
	return "no shard was rebuilt or moved for half an hour; see osteon job list --background"
}

// figure formats a number of s that may come from a sample.
func figure(s repair.Status, n int) string {
	if s.Estimated {
		return fmt.Sprint("about ", n)
	}
	return fmt.Sprint(n)
}

// drains are the nodes that drain.
func (rep *Reporter) drains(ctx context.Context) (all []Job, err error) {
	for _, m := range rep.topo.Nodes() {
		d := rep.topo.Duty(m.ID)
		if d.Duty != catalog.DutyDraining || m.State == catalog.NodeRemoved {
			continue
		}
		held, err := rep.cfg.Assessor.Holdings(ctx, m.ID)
		if err != nil {
			return nil, err
		}
		j := Job{Kind: "drain", What: m.Name, Since: d.Since, Why: d.Why, Left: held.Shards, LeftBytes: held.Bytes, TotalBytes: max(d.Held, held.Bytes)}
		j.estimate(rep.env.Now())
		all = append(all, j)
	}
	return all, nil
}

// retirements are the disks that are emptied.
func (rep *Reporter) retirements(ctx context.Context) (all []Job, err error) {
	disks, err := rep.cat.Disks(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range disks {
		if d.State != catalog.DiskRetiring || rep.topo.Name(d.Node) == "" {
			continue
		}
		held, err := rep.cfg.Assessor.Held(ctx, func(s place.Slot) bool { return s.Disk == d.Disk })
		if err != nil {
			return nil, err
		}
		j := Job{
			Kind: "retire", What: "disk " + d.Disk.String() + " of " + rep.topo.Name(d.Node), Since: d.Since, Why: d.Why,
			Left: held.Shards, LeftBytes: held.Bytes, TotalBytes: max(d.Held, held.Bytes),
		}
		j.estimate(rep.env.Now())
		all = append(all, j)
	}
	return all, nil
}

// ringRepair is the node's RepairStatus with what any node that answers cannot mend: only the one that is to make a shard knows.
func (rep *Reporter) ringRepair(ctx context.Context) repair.Status {
	s := rep.cfg.Repairer.Status()
	if s.Shards+s.Weak == 0 {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, member.QuorumTimeout)
	defer cancel()
	rep.member.Gatherer().AskLive(ctx, member.Request{Repair: true}, func(answer []byte) {
		var other repair.Status
		if json.Unmarshal(answer, &other) == nil {
			s.Unmendable += other.Unmendable
			s.UnmendableBytes += other.UnmendableBytes
		}
	})
	s.Unmendable, s.UnmendableBytes = min(s.Unmendable, s.Shards+s.Weak), min(s.UnmendableBytes, s.Bytes+s.WeakBytes) // they looked at other times
	return s
}

const waitsUnmendable = "cannot be rebuilt from the reachable shards; bring back the missing nodes or disks, " +
	"or send the damaged studies again (osteon survive lists them at a node that holds a damaged shard)"

// repairJobs returns the repair that goes on, and apart from it what cannot be mended; what leaves nodes that drain is counted there too.
func repairJobs(s repair.Status, now time.Time) (jobs []Job) {
	if left := s.Shards - s.Unmendable; left > 0 {
		j := Job{Kind: "repair", Since: s.Since, Left: left, LeftBytes: s.Bytes - s.UnmendableBytes, TotalBytes: s.MostBytes - s.UnmendableBytes}
		j.Estimated = s.Estimated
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
func levelJobs(s repair.Status, now time.Time) []Job {
	if s.Level == 0 {
		return nil
	}
	j := Job{Kind: "level", What: "shards that move to nodes with more free space", Since: s.LevelSince, Left: s.Level, LeftBytes: s.LevelBytes, TotalBytes: s.MostLevelBytes}
	j.Estimated = s.Estimated
	j.estimate(now)
	return []Job{j}
}
