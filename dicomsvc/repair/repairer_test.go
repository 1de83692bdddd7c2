package repair

import (
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A node that is away is waited for as long as its packs can spare it: the fewer shards are left, the sooner and the faster others are made.
func TestRepairHurriesByWhatIsLeft(t *testing.T) {
	nodes := ringOf(4, 4, 4)
	p := &catalog.Pack{Geometry: place.Geometry{K: 3, M: 3}}
	for _, i := range []int{0, 1, 4, 5, 8, 9} {
		p.Placement = append(p.Placement, place.Slot{Node: nodes[i].ID, Site: nodes[i].Site})
	}
	for _, tt := range []struct {
		dead   int
		away   time.Duration
		paused bool // its site is under maintenance
		moves  int
		boost  int64
	}{
		{1, 9 * time.Minute, false, 0, 1}, {1, 10 * time.Minute, false, 1, 1}, {2, time.Hour, true, 0, 1},
		{2, repairSettle - 1, false, 0, 1}, {2, repairSettle, false, 2, 4},
		{3, repairSettle - 1, false, 0, 1}, {3, repairSettle, false, 3, 0},
	} {
		now := time.Unix(1e9, 0)
		r := Repairer{cfg: Config{Policy: Policy{Grace: 10 * time.Minute}}, away: map[place.NodeID]time.Time{}}
		v := ringView{nodes: append([]place.Node(nil), nodes...), by: map[place.NodeID]place.Node{}, now: now}
		for i := range v.nodes {
			if n := &v.nodes[i]; place.Held(p.Placement[:tt.dead], n.ID) > 0 {
				n.Live, n.Paused, r.away[n.ID] = false, tt.paused, now.Add(-tt.away)
			}
			v.by[v.nodes[i].ID] = v.nodes[i]
		}
		plan := r.plan(p, &v)
		if len(plan.moves) != tt.moves || plan.resting != tt.dead-tt.moves || boostOf(&plan) != tt.boost {
			t.Errorf("%d of 6 shards away for %s: %d made anew at %d times the rate, %d waited for; want %d at %d", tt.dead, tt.away, len(plan.moves), boostOf(&plan), plan.resting, tt.moves, tt.boost)
		}
	}
	// What leaves a node that drains waits for what is lost.
	now := time.Unix(1e9, 0)
	r := Repairer{away: map[place.NodeID]time.Time{nodes[1].ID: now.Add(-time.Hour)}}
	v := ringView{nodes: append([]place.Node(nil), nodes...), by: map[place.NodeID]place.Node{}, now: now}
	v.nodes[0].Draining, v.nodes[1].Live = true, false
	for _, n := range v.nodes {
		v.by[n.ID] = n
	}
	var both []repairJob
	plan := r.plan(p, &v)
	for _, m := range plan.moves {
		both = append(both, v.job(p, &plan, m))
	}
	if slices.SortStableFunc(both, compareJobs); len(both) != 2 || both[0].index != 1 || both[1].index != 0 {
		t.Errorf("shard 0 leaves its node, shard 1 is lost: made in the order %+v", both)
	}
	var jobs []repairJob
	for i := range 2 * repairJobsMax {
		jobs = keepUrgent(append(jobs, repairJob{margin: 9 - i%10}))
	}
	if len(jobs) != repairJobsMax || jobs[0].margin != 0 || jobs[len(jobs)-1].margin > 5 {
		t.Errorf("%d jobs, margins %d to %d: want the most urgent half", len(jobs), jobs[0].margin, jobs[len(jobs)-1].margin)
	}
}

// All packs are looked through at once when something else is asked of them, not only when a node comes or goes.
func TestRepairLooksAtOnceWhenMoreIsAsked(t *testing.T) {
	want := place.SurviveSite
	r := repairerOf(time.Now, func() []place.Node { return ringOf(2, 2, 2) }, func() place.Survive { return want })
	if first, second := r.look(), r.look(); !first || second {
		t.Errorf("changed at the first look: %t, at the second: %t", first, second)
	}
	steady := r.steady
	if want = place.SurviveTwoSites; !r.look() || r.steady != steady {
		t.Error("more is asked for: no survey is due, or the nodes are taken to have changed")
	}
}

// However long it takes to go through all packs, a node that has shards to make does not rest, and one that has none spends little time on finding that out.
func TestSurveyPause(t *testing.T) {
	for _, tt := range []struct {
		took       time.Duration
		more, goOn bool
		want       time.Duration
	}{
		{time.Millisecond, false, false, repairIdle},
		{time.Millisecond, true, false, repairTick},
		{time.Minute, false, false, 100 * time.Minute},
		{time.Hour, false, false, load.IdlePauseMax},
		{5 * time.Second, true, false, 100 * time.Second},
		{time.Minute, true, false, repairIdle},
		{time.Minute, true, true, repairTick},
	} {
		if got := surveyPause(tt.took, tt.more, tt.goOn); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// A round of repair outlasts repairRound only while nothing has happened since the look before its survey.
func TestLongRoundEndsWhenSomethingHappens(t *testing.T) {
	const longest = 5 * time.Minute
	for _, tt := range []struct {
		name                     string
		passed                   time.Duration
		wasDown, isDown, stopped bool
		want                     bool
	}{
		{name: "short", passed: repairRound - 1, isDown: true},
		{name: "nothing happens", passed: longest - 1},
		{name: "longest", passed: longest, want: true},
		{name: "a node went during the survey", passed: repairRound, isDown: true, want: true},
		{name: "one that had just gone stays away", passed: repairRound, wasDown: true, isDown: true, want: true},
		{name: "paused", passed: repairRound, stopped: true, want: true},
	} {
		began, nodes := time.Now(), ringOf(2, 2, 2)
		now := began
		r := repairerOf(func() time.Time { return now }, func() []place.Node { return nodes }, func() place.Survive { return place.SurviveSite })
		r.cfg.Policy.Grace, r.cfg.Policy.Paused = time.Hour, func() bool { return tt.stopped }
		nodes[0].Live = !tt.wasDown
		r.look()
		nodes[0].Live, now = !tt.isDown, began.Add(tt.passed)
		if got := r.roundOver(began, longest); got != tt.want {
			t.Errorf("%s: over is %t", tt.name, got)
		}
	}
}

// Nothing that only moves does so while lost shards can be made again, at whatever node. Those that nobody makes are not waited for without end.
func TestMovesAwaitLostShards(t *testing.T) {
	a, b := place.NodeID{1}, place.NodeID{2}
	began := time.Unix(1e9, 0)
	var w awaited
	for _, tt := range []struct {
		after   time.Duration
		lost    map[place.NodeID]int
		awaited int
		at      place.NodeID
	}{
		{0, nil, 0, place.NodeID{}},
		{time.Hour, map[place.NodeID]int{a: 2, b: 3}, 5, b},
		{time.Hour + repairStall - 1, map[place.NodeID]int{a: 2, b: 1}, 3, a},
		{time.Hour + 2*repairStall - 2, map[place.NodeID]int{a: 2, b: 1}, 3, a},
		{time.Hour + 2*repairStall, map[place.NodeID]int{a: 2, b: 1}, 0, place.NodeID{}}, // they cannot be made
		{time.Hour + 2*repairStall + 1, map[place.NodeID]int{a: 1, b: 1}, 0, place.NodeID{}},
		{time.Hour + 2*repairStall + 2, map[place.NodeID]int{a: 1, b: 9}, 8, b}, // more are lost
		{time.Minute, map[place.NodeID]int{a: 1, b: 9}, 8, b},                   // the clock was set back
		{time.Minute + repairStall, map[place.NodeID]int{a: 1, b: 9}, 0, place.NodeID{}},
	} {
		if n, at := w.count(tt.lost, began.Add(tt.after)); n != tt.awaited || at != tt.at {
			t.Errorf("after %s %v are lost: %d awaited at %s, want %d at %s", tt.after, tt.lost, n, at, tt.awaited, tt.at)
		}
	}
	for _, tt := range []struct {
		job  repairJob
		wait bool
	}{{repairJob{whole: true, margin: 1}, true}, {repairJob{whole: true}, false}, {repairJob{margin: 1}, false}} {
		if got := tt.job.canWait(); got != tt.wait {
			t.Errorf("%+v can wait: %t", tt.job, got)
		}
	}
}

// ringOf returns that many nodes at each site, all up.
func ringOf(counts ...int) (nodes []place.Node) {
	for site, n := range counts {
		for i := range n {
			nodes = append(nodes, place.Node{ID: place.NodeID{1, byte(site), byte(i)}, Site: place.SiteID(rune('a' + site)), Live: true, Data: true})
		}
	}
	return nodes
}

// repairerOf returns a Repairer of a ring that has no catalog and no store.
func repairerOf(now func() time.Time, nodes func() []place.Node, want func() place.Survive) *Repairer {
	return New(Config{Now: now, Ring: cluster.New(cluster.Config{Topology: nodes, Survive: want})})
}

func TestLastCopyWaitsForNoDisk(t *testing.T) {
	for down := range 2 {
		nodes, gone := ringOf(1, 1, 1), place.DiskID{99}
		p := &catalog.Pack{Geometry: place.Geometry{K: 1, M: 2}}
		nodes[0].Live = down == 0
		nodes[1].Disks = []place.Disk{{ID: nodes[1].Disk}, {ID: gone, Leaving: true, Lost: true, Awaited: true}}
		v := ringView{nodes: nodes, by: map[place.NodeID]place.Node{}, lost: place.Lost(nodes), now: time.Unix(1e9, 0)}
		for _, n := range nodes {
			v.by[n.ID] = n
			p.Placement = append(p.Placement, place.Slot{Node: n.ID, Site: n.Site, Disk: n.Disk})
		}
		p.Placement[1].Disk = gone
		r := Repairer{cfg: Config{Policy: Policy{Grace: 10 * time.Minute}}, steady: v.now.Add(-repairSettle)}
		if moves := r.plan(p, &v).moves; len(moves) != down {
			t.Errorf("a disk is gone and %d nodes are down: got the moves %v, want %d", down, moves, down)
		}
	}
}
