package health

import (
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/repair"
	"osteon/node/config"
)

// What is left of a job is foretold by what was done of it, and not at all before anything was or while it cannot go on.
func TestJobIsEstimated(t *testing.T) {
	began := time.Unix(1000, 0)
	for _, tt := range []struct {
		left, total, rate int64
		took, remaining   time.Duration
	}{
		{600, 1000, 4, 100 * time.Second, 150 * time.Second},
		{1000, 1000, 0, time.Hour, 0},
		{999, 1000, 0, time.Hour, 0}, // less than a byte a second
		{0, 1000, 10, 100 * time.Second, 0},
	} {
		j := Job{Since: began, LeftBytes: tt.left, TotalBytes: tt.total}
		if j.estimate(began.Add(tt.took)); j.Rate != tt.rate || time.Duration(j.Remaining) != tt.remaining {
			t.Errorf("%d of %d bytes left after %s: %d a second, %s remain; want %d, %s", tt.left, tt.total, tt.took, j.Rate, time.Duration(j.Remaining), tt.rate, tt.remaining)
		}
	}
	held := Job{Kind: "drain", Since: began, LeftBytes: 600, TotalBytes: 1000} // an hour of which it waited
	held.estimateHeld(repair.Status{HeldAt: began.Add(time.Hour), HeldBytes: 800, Bytes: 600}, began.Add(time.Hour+50*time.Second))
	if held.Rate != 4 || time.Duration(held.Remaining) != 150*time.Second {
		t.Errorf("a job that waited: %d a second, %s remain; want 4, 2m30s", held.Rate, time.Duration(held.Remaining))
	}
	for s, waits := range map[repair.Status]map[string]string{
		{}: {"drain": "", "repair": ""}, {Shards: 2, Stuck: 1}: {"drain": "", "repair": ""},
		{Shards: 2, Stuck: 2}: {"drain": "add a node", "repair": "add a node", "level": ""}, {Shards: 2, Paused: true}: {"drain": "resume", "repair": "resume"},
		{Shards: 2, Unmendable: 1}: {"drain": "", "repair": ""}, {Shards: 2, Unmendable: 2}: {"drain": "cannot be rebuilt", "level": ""},
		{Shards: 3, Awaited: 2}: {"drain": "2 lost shards are rebuilt first, most of them at b1", "retire": "at b1", "repair": ""},
	} {
		for kind, want := range waits {
			if got := repairWaits(s, kind, "b1"); (got != "") != (want != "") || !strings.Contains(got, want) {
				t.Errorf("%s, %+v: %q, want %q", kind, s, got, want)
			}
		}
	}
	weak := repair.Status{Weak: 3, WeakBytes: 600, MostWeakBytes: 1000, WeakSince: began, AnewFrom: began.Add(time.Minute)}
	for after, want := range map[time.Duration]Job{30 * time.Second: {Waits: "begins in 30s unless a node joins, leaves or fails"}, 160 * time.Second: {Rate: 4, Remaining: config.Duration(150 * time.Second)}} {
		jobs := sealAnewJobs(weak, began.Add(after))
		if len(jobs) != 1 || jobs[0].Left != 3 || jobs[0].Rate != want.Rate || jobs[0].Remaining != want.Remaining || jobs[0].Waits != want.Waits {
			t.Errorf("weak packs %s after they were found: %+v, want %+v", after, jobs, want)
		}
	}
}

// What nobody can make from what is within reach is told apart, and the rest is foretold without it.
func TestUnmendableIsNotForetold(t *testing.T) {
	began := time.Unix(1000, 0)
	s := repair.Status{Shards: 3, Bytes: 600, MostBytes: 1000, Since: began, Unmendable: 1, UnmendableBytes: 200}
	jobs := repairJobs(s, began.Add(100*time.Second))
	if len(jobs) != 2 || jobs[0].Left != 2 || jobs[0].LeftBytes != 400 || time.Duration(jobs[0].Remaining) != 100*time.Second {
		t.Fatalf("one of three shards cannot be mended: %+v, want 1m40s for the two others", jobs)
	}
	if j := jobs[1]; j.Left != 1 || j.LeftBytes != 200 || j.Remaining != 0 || !strings.Contains(j.Waits, "cannot be rebuilt") {
		t.Errorf("the one that cannot be mended: %+v", j)
	}
	s.Shards, s.Bytes = 1, 200
	if jobs = repairJobs(s, began.Add(time.Hour)); len(jobs) != 1 || jobs[0].Remaining != 0 || !strings.Contains(jobs[0].Waits, "cannot be rebuilt") {
		t.Errorf("nothing else is left: %+v", jobs)
	}
}

func TestEstimatesAreMarkedAndExplainAStall(t *testing.T) {
	s, now := repair.Status{Estimated: true, Shards: 9, Weak: 1, Level: 1}, time.Unix(1000, 0)
	for _, jobs := range [][]Job{repairJobs(s, now), levelJobs(s, now), sealAnewJobs(s, now)} {
		if !jobs[0].Estimated {
			t.Errorf("not marked: %+v", jobs[0])
		}
	}
	for want, s := range map[string]repair.Status{
		"":                         {Stuck: 5},
		"about 4 lost":             {Awaited: 4},
		"no node can take about 5": {Stalled: true, Stuck: 5, Unmendable: 2},
		"at least 2 shards cannot": {Stalled: true, Unmendable: 2},
		"no shard was rebuilt":     {Stalled: true},
	} {
		s.Estimated, s.Shards = true, 9
		if got := repairWaits(s, "drain", "a1"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
