package bench

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/bench/internal/everyday"
	"osteon/node/admin"
	"osteon/node/health"
	"osteon/node/keys"
)

const (
	backupJob = "back up the catalog"
	// backupStudyTime is how long the first backup may take for each study.
	backupStudyTime = 200 * time.Microsecond
	// inventoryStudyTime is the same for the inventory.
	inventoryStudyTime = 400 * time.Microsecond
)

var (
	memoryGoal = goal{unit: "MB", limit: 500}
	idleGoal   = goal{unit: "% of a core", limit: 3}
)

// measureBackground measures what the nodes do besides answering requests.
func (g *groupRun) measureBackground(ctx context.Context) {
	peak := func(r *groupRing, _ context.Context) reading { return r.peakMB() }
	g.measure(ctx, "peak memory", memoryGoal, 0, peak)
	g.measure(ctx, "CPU of an idle node", idleGoal, 3*g.Duration, (*groupRing).busy)
	g.measure(ctx, "peak memory with an inventory", memoryGoal,
		9*g.Duration+time.Duration(g.rings[1].archive.Remotes)*inventoryStudyTime, (*groupRing).inventory)
	backupTime := 12*g.Duration + time.Duration(g.rings[1].archive.Studies)*backupStudyTime
	// Compression makes equal changes differ by some bytes.
	g.measure(ctx, "backup of one new study", goal{unit: "bytes", times: 1.25}, backupTime, (*groupRing).backupBytes)
	g.measure(ctx, "size of "+keys.EscrowFile+", which is rewritten whole", goal{unit: "MB"}, backupTime, (*groupRing).escrowMB)
	g.measure(ctx, "peak memory with the backup", memoryGoal, 0, peak)
	g.measure(ctx, "CPU of an idle node with backups", idleGoal, 3*g.Duration, (*groupRing).busy)
	g.timeJobs(ctx)
}

// measure takes a reading of both rings at once, within a time limit.
func (g *groupRun) measure(ctx context.Context, what string, o goal, limit time.Duration,
	read func(*groupRing, context.Context) reading) {
	if limit > 0 {
		g.Say("group, %s: measuring for at most %s", what, limit.Round(time.Second))
	}
	soon, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var got [2]reading
	var both sync.WaitGroup
	for i, r := range g.rings {
		both.Go(func() { got[i] = read(r, soon) })
	}
	if both.Wait(); ctx.Err() == nil {
		g.add(what, o, got)
	}
}

// settle waits for the end of the work that follows a start.
func (g *groupRun) settle(ctx context.Context) {
	const quietPercent = 15
	g.measure(ctx, "busy after the start", goal{unit: "s"}, 4*g.Duration, func(r *groupRing, ctx context.Context) reading {
		for seconds := 0.0; ; seconds++ {
			second, cancel := context.WithTimeout(ctx, time.Second)
			percent := r.busy(second).value
			if cancel(); ctx.Err() != nil {
				return reading{seconds, errUnfinished}
			} else if percent < quietPercent {
				return reading{value: seconds}
			}
		}
	})
}

// busy returns the percentage of a core that the busiest node uses until ctx ends.
func (r *groupRing) busy(ctx context.Context) (got reading) {
	began, watch := time.Now(), Target{PIDs: r.PIDs}.watch(ctx)
	<-ctx.Done()
	processes, _ := watch.used(ctx)
	for _, u := range processes {
		got.value = max(got.value, 100*u.CPU.Seconds()/time.Since(began).Seconds())
	}
	got.err = r.peakMB().err // no CPU time is a valid reading only if all processes are there
	return got
}

// peakMB returns the most memory that any node has had resident since its start.
func (r *groupRing) peakMB() (most reading) {
	if len(r.PIDs) == 0 {
		most.err = errNoProcess
	}
	for _, pid := range r.PIDs {
		resident := usageOf(pid).RSS
		if most.value = max(most.value, float64(resident)/1e6); resident == 0 {
			most.err = errNoProcess
		}
	}
	return most
}

// inventory lists the old archive, and returns the peak of memory.
func (r *groupRing) inventory(ctx context.Context) reading {
	listed, want := 0, oldArchive{archive: r.archive}.size()
	got, err := admin.Dial(r.nodes[0].Dir).Inventory(ctx, everyday.Peer, admin.InventoryRequest{}, func(line admin.CheckLine) error {
		if line.Progress != nil {
			listed = line.Progress.Done
		}
		return nil
	})
	switch {
	case err != nil && ctx.Err() != nil:
		err = fmt.Errorf("stopped after %d of %d studies: %w", listed, want, errUnfinished)
	case err == nil && got.Studies != want:
		err = fmt.Errorf("the inventory has %d studies instead of %d", got.Studies, want)
	}
	peak := r.peakMB()
	return reading{peak.value, cmp.Or(peak.err, err)}
}

// backupBytes turns the continuous backup on, and returns the size of the step that adds one study.
func (r *groupRing) backupBytes(ctx context.Context) reading {
	dir := filepath.Join(r.nodes[0].Dir, "backup")
	var key admin.RecoveryKey
	var before int64
	for _, step := range []func() error{
		func() error { return r.client.Call(ctx, "/v1/keys/recovery", struct{}{}, &key) },
		func() error { return r.client.Call(ctx, "/v1/keys/recovery/confirm", key, nil) },
		func() error { return r.awaitBackup(ctx) }, // the whole catalog
		func() error { return r.awaitBackup(ctx) }, // the changes meanwhile
		func() error { before = fileBytes(dir); _, err := r.client.Store(ctx); return err },
		func() error { _, err := r.AwaitDrained(ctx, ringWait); return err },
		func() error { return r.awaitBackup(ctx) },
	} {
		if err := step(); ctx.Err() != nil {
			return reading{err: errUnfinished}
		} else if err != nil {
			return reading{err: err}
		}
	}
	added := fileBytes(dir) - before
	if added <= 0 {
		return reading{err: fmt.Errorf("a new study changed the size of %s by %d bytes", dir, added)}
	}
	return reading{value: float64(added)}
}

// escrowMB waits for the first key backup, and returns its size.
func (r *groupRing) escrowMB(ctx context.Context) reading {
	for sleepUntil(ctx, time.Now().Add(time.Second)) {
		if info, err := os.Stat(filepath.Join(r.nodes[0].Dir, keys.EscrowFile)); err == nil {
			return reading{value: float64(info.Size()) / 1e6}
		}
	}
	return reading{err: errUnfinished}
}

// awaitBackup waits for the end of the backup's next step.
func (r *groupRing) awaitBackup(ctx context.Context) error {
	for since := time.Now(); sleepUntil(ctx, time.Now().Add(time.Second)); {
		node, err := r.jobs(ctx)
		if err != nil {
			return err
		}
		for _, j := range node.Jobs {
			if j.Name == backupJob && j.Failures > 0 {
				return fmt.Errorf("%s: %s", j.Name, j.Cause)
			} else if j.Name == backupJob && j.LastSuccess.After(since) {
				return nil
			}
		}
	}
	return ctx.Err()
}

// jobs returns the background jobs of the first node.
func (r *groupRing) jobs(ctx context.Context) (health.NodeJobs, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var nodes [1]health.NodeJobs
	err := r.client.Call(ctx, "/v1/jobs/background", nil, &nodes)
	return nodes[0], err
}

// timeJobs reports the longest step of each job that has run.
func (g *groupRun) timeJobs(ctx context.Context) {
	note := func(format string, args ...any) {
		g.report.Notes = append(g.report.Notes, fmt.Sprintf(format, args...))
	}
	steps := map[string][2]reading{}
	for i, r := range g.rings {
		node, err := r.jobs(ctx)
		if err != nil {
			note("With %d studies, the jobs are unknown: %v", r.archive.Studies, err)
		}
		for _, j := range node.Jobs {
			got := steps[j.Name]
			got[i].value = 1000 * j.LongestSeconds
			if steps[j.Name] = got; j.Failures > 0 {
				note("With %d studies, the job %q fails: %s", r.archive.Studies, j.Name, j.Cause)
			}
		}
	}
	var untimed []string
	for _, name := range slices.Sorted(maps.Keys(steps)) {
		if got := steps[name]; got[1].value > 0 {
			g.add("longest step: "+name, goal{unit: "ms"}, got)
		} else {
			untimed = append(untimed, name)
		}
	}
	note("These jobs have no timed step, and count only in the idle node's CPU: %s.", strings.Join(untimed, ", "))
}
