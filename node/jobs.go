package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Job is long work of the ring, as the catalog shows it: the same at every node.
type Job struct {
	Kind  string    `json:"kind"`  // drain, retire, repair, level, seal anew
	What  string    `json:"what"`  // the node, site, disk or packs that it is about; empty for the ring
	Since time.Time `json:"since"` // ring time
	Why   string    `json:"why,omitempty"`
	// Left and LeftBytes are still to be done, of TotalBytes at the beginning.
	Left       int   `json:"left"`
	LeftBytes  int64 `json:"left_bytes"`
	TotalBytes int64 `json:"total_bytes"`
	// Rate is in bytes a second since the beginning, or since the job last waited, and Remaining how long the rest takes at that rate; both 0
	// while nothing is done by which to tell.
	Rate      int64    `json:"bytes_per_second,omitempty"`
	Remaining Duration `json:"remaining,omitempty"`
	// Waits says what keeps it from going on, and what to do; empty: nothing. There is no Remaining then.
	Waits string `json:"waits,omitempty"`
}

// estimate fills in Rate and Remaining.
func (j *Job) estimate(now time.Time) {
	done, took := j.TotalBytes-j.LeftBytes, now.Sub(j.Since)
	if done <= 0 || took < time.Second {
		return
	}
	if j.Rate = int64(float64(done) / took.Seconds()); j.Rate > 0 {
		j.Remaining = Duration((time.Duration(j.LeftBytes/j.Rate) * time.Second).Round(time.Second))
	}
}

// estimateHeld is estimate for a job that had to wait until s.HeldAt: by what all jobs have done together since then.
func (j *Job) estimateHeld(s dicomsvc.RepairStatus, now time.Time) {
	together := Job{Since: s.HeldAt, TotalBytes: s.HeldBytes, LeftBytes: s.Bytes}
	together.estimate(now)
	j.Rate, j.Remaining = together.Rate, together.Remaining
}

// jobs returns what goes on. Another kind of work adds a function that returns its own.
func (n *Node) jobs(ctx context.Context) ([]Job, error) {
	all := []Job{}
	for _, of := range []func(context.Context) ([]Job, error){n.drains, n.retirements} {
		some, err := of(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	s := n.ringRepair(ctx)
	all = slices.Concat(all, repairJobs(s, n.env.Now()), levelJobs(s, n.env.Now()))
	for i := range all { // repair does all of it
		if all[i].Waits != "" {
			continue
		}
		if all[i].Waits = repairWaits(s, all[i].Kind, n.topo.name(s.AwaitedAt)); all[i].Waits != "" {
			all[i].Remaining = 0
		} else if all[i].Kind != "repair" && s.HeldAt.After(all[i].Since) {
			all[i].estimateHeld(s, n.env.Now())
		}
	}
	return append(all, sealAnewJobs(s, n.env.Now())...), nil
}

// sealAnewJobs returns the sealing anew of packs that survive less than they should, for which repair can do nothing.
func sealAnewJobs(s dicomsvc.RepairStatus, now time.Time) []Job {
	if s.Weak == 0 {
		return nil
	}
	j := Job{
		Kind: "seal anew", What: "packs that survive less than they should until then", Since: s.WeakSince,
		Left: s.Weak, LeftBytes: s.WeakBytes, TotalBytes: s.MostWeakBytes,
	}
	if now.Before(s.AnewFrom) {
		j.Waits = fmt.Sprintf("begins in %s if no node comes or goes", s.AnewFrom.Sub(now).Round(time.Second))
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
func repairWaits(s dicomsvc.RepairStatus, kind, at string) string {
	switch {
	case s.Paused:
		return "paused: osteon repair resume lets it go on"
	case s.Stuck > 0 && s.Stuck+s.Unmendable == s.Shards && kind != "level":
		return "no node can take what is left: add one, or room"
	case s.Unmendable > 0 && s.Unmendable == s.Shards && kind != "level":
		return waitsUnmendable
	case s.Awaited > 0 && kind != "repair":
		return fmt.Sprintf("%d lost shards are made again first, most of them at %s: osteon repair", s.Awaited, at)
	}
	return ""
}

// drains are the nodes that drain.
func (n *Node) drains(ctx context.Context) (all []Job, err error) {
	for _, m := range n.topo.nodes() {
		d := n.topo.duty(m.ID)
		if d.Duty != catalog.DutyDraining || m.State == catalog.NodeRemoved {
			continue
		}
		held, err := n.assessor.Holdings(ctx, m.ID)
		if err != nil {
			return nil, err
		}
		j := Job{Kind: "drain", What: m.Name, Since: d.Since, Why: d.Why, Left: held.Shards, LeftBytes: held.Bytes, TotalBytes: max(d.Held, held.Bytes)}
		j.estimate(n.env.Now())
		all = append(all, j)
	}
	return all, nil
}

// retirements are the disks that are emptied.
func (n *Node) retirements(ctx context.Context) (all []Job, err error) {
	disks, err := n.cat.Disks(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range disks {
		if d.State != catalog.DiskRetiring || n.topo.name(d.Node) == "" {
			continue
		}
		held, err := n.assessor.Held(ctx, func(s place.Slot) bool { return s.Disk == d.Disk })
		if err != nil {
			return nil, err
		}
		j := Job{
			Kind: "retire", What: "disk " + d.Disk.String() + " of " + n.topo.name(d.Node), Since: d.Since, Why: d.Why,
			Left: held.Shards, LeftBytes: held.Bytes, TotalBytes: max(d.Held, held.Bytes),
		}
		j.estimate(n.env.Now())
		all = append(all, j)
	}
	return all, nil
}
