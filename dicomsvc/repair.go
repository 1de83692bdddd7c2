package dicomsvc

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// RepairPolicy says when and how fast the shards of nodes that are lost are made again elsewhere. The zero value is the default.
type RepairPolicy struct {
	// Grace is how long a node may be away before that. Default 10 min. A pack that one or two more losses would make unreadable waits only
	// repairSettle, where a node without a shard of it can take one; a node that was removed or is drained is not waited for.
	Grace time.Duration
	// Rate bounds the bytes of shards that this node makes a second. Default 16 MiB. Where the loss of two more shards of a pack would lose data it is four times
	// that, and no bound where the next one would.
	Rate int64
	// Paused reports whether an admin stopped it. nil: never.
	Paused func() bool
	// Reached returns the last log index that every live node is known to have applied; nil: what is applied here.
	Reached func() uint64
}

// RepairStatus is what the last survey of all packs found.
type RepairStatus struct {
	At time.Time `json:"at"`
	// Paused: an admin stopped repairs.
	Paused bool `json:"paused"`
	// Shards and Bytes wait to be made again elsewhere, or to leave a node that is drained, in the whole ring.
	Shards int   `json:"shards"`
	Bytes  int64 `json:"bytes"`
	// Since is when this node first saw any of that wait, and MostBytes how much it was at most since then.
	Since     time.Time `json:"since,omitzero"`
	MostBytes int64     `json:"most_bytes,omitempty"`
	// Resting shards are at nodes that are away and may come back.
	Resting int `json:"resting"`
	// Stuck shards have no node that could take them: there are too few.
	Stuck int `json:"stuck"`
	// Unmendable shards are to be made at this node, which found too little of the others that is good and within reach. It tries again.
	Unmendable      int   `json:"unmendable,omitempty"`
	UnmendableBytes int64 `json:"unmendable_bytes,omitempty"`
	// Awaited shards are lost and are made again first: nothing that only moves does so until then. AwaitedAt is the node that is to make most of them.
	Awaited   int          `json:"awaited"`
	AwaitedAt place.NodeID `json:"awaited_at,omitzero"`
	// HeldAt is when this node last saw what only moves wait for them, and HeldBytes what Bytes was then. Zero: it never did.
	HeldAt    time.Time `json:"held_at,omitzero"`
	HeldBytes int64     `json:"held_bytes,omitempty"`
	// Urgent packs can be read, and the loss of one more node may end that; Unreadable ones cannot, until a node comes back.
	Urgent     int `json:"urgent"`
	Unreadable int `json:"unreadable"`
	// Weak packs survive less than they should until they are sealed anew, which moving shards does not better; WeakBytes is what is in them, WeakSince and
	// MostWeakBytes are as above, the latter since AnewFrom: that begins then, if no node comes or goes.
	Weak          int       `json:"weak"`
	WeakBytes     int64     `json:"weak_bytes"`
	WeakSince     time.Time `json:"weak_since,omitzero"`
	MostWeakBytes int64     `json:"most_weak_bytes,omitempty"`
	AnewFrom      time.Time `json:"anew_from,omitzero"`
	// Level shards are safe and move to nodes that are much emptier, or with which their packs survive more, while nothing else waits; LevelBytes, LevelSince
	// and MostLevelBytes are as above.
	Level          int       `json:"level"`
	LevelBytes     int64     `json:"level_bytes"`
	LevelSince     time.Time `json:"level_since,omitzero"`
	MostLevelBytes int64     `json:"most_level_bytes,omitempty"`
	// Here is how many shards this node is to make: of these, or, while none wait, of those that would be better placed here.
	Here int `json:"here"`
	// Made counts the shards that this node has made since it started, and their bytes; Failed the attempts that came to nothing.
	Made      int64 `json:"made"`
	MadeBytes int64 `json:"made_bytes"`
	Failed    int64 `json:"failed"`
	// Rate is how fast this node makes them while it does, in bytes/s; 0: it made none.
	Rate float64 `json:"rate"`
}

// repairs gives every shard a place that is there (design §4). What is to be done is derived from the catalog again and again, never kept: the
// node to which a shard goes makes it, as place.Moves says at every node alike, and two that make the same one do no harm.
type repairs struct {
	archive *Archive
	pace    repairPace
	nodes   map[place.NodeID]place.Node // as they were seen last
	looked  time.Time                   // when that was
	steady  time.Time                   // since when they are so
	wants   []place.Survive             // what packs shall survive, as it was seen last
	away    map[place.NodeID]time.Time  // since when nodes have been away, by this node's clock
	givenUp []place.NodeID              // those that were away for longer than the grace, as it is written down
	left    map[shardName]uint64        // shards that moved away from here: what was applied when that was seen
	strays  map[shardName]stray
	await   awaited
	retries retries

	made, madeBytes, failed, busy atomic.Int64 // busy: nanoseconds

	mu      sync.Mutex
	status  RepairStatus
	studies map[string]bool // unsealed ones with a copy too few
}

type shardName struct {
	encode place.EncodeID
	index  int
}

func (r *repairs) init(a *Archive) {
	r.archive = a
	r.pace.now, r.pace.rate = a.cfg.Now, a.cfg.Repair.Rate
	r.away, r.left, r.strays = map[place.NodeID]time.Time{}, map[shardName]uint64{}, map[shardName]stray{}
	r.retries.of = map[shardName]shardRetry{}
}

// RepairStatus reports what waits for repair and what was done here.
func (a *Archive) RepairStatus() RepairStatus {
	r := &a.repairs
	r.mu.Lock()
	s := r.status
	r.mu.Unlock()
	s.Paused = a.cfg.Repair.Paused != nil && a.cfg.Repair.Paused()
	s.Made, s.MadeBytes, s.Failed = r.made.Load(), r.madeBytes.Load(), r.failed.Load()
	if busy := time.Duration(r.busy.Load()); busy > 0 {
		s.Rate = float64(s.MadeBytes) / busy.Seconds()
	}
	return s
}

// wantsSeal reports whether a study has a version whose second copy is lost.
func (r *repairs) wantsSeal(study string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.studies[study]
}

// repairLoop looks for shards to make, and makes those that belong here.
func (a *Archive) repairLoop(ctx context.Context) {
	r := &a.repairs
	tick := time.NewTicker(repairTick)
	defer tick.Stop()
	var due time.Time
	var pause time.Duration // before due
	recalled, began := false, a.cfg.Now()
	if err := r.recallAway(); err != nil {
		a.cfg.Log.Warn("not known which nodes were away for long, they are waited for again", "err", err)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if r.look() {
			due = time.Time{}
		}
		if a.cfg.Settled != nil && !a.cfg.Settled() {
			continue
		}
		if !recalled {
			recalled = r.recall(ctx) == nil
		}
		if err := r.clean(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("shards that moved away not removed yet", "err", err)
		}
		now := a.cfg.Now()
		if now.Sub(began) >= repairSettle { // until then nodes of which nothing was heard yet count as live
			if err := r.noteAway(now); err != nil {
				a.cfg.Log.Warn("not written down which nodes are away for long", "err", err)
			}
		}
		if now.Before(due) && due.Sub(now) <= pause {
			continue
		}
		jobs, more, err := r.survey(ctx)
		if err != nil {
			if ctx.Err() == nil {
				a.cfg.Log.Error("look for shards to repair", "err", err)
			}
			continue
		}
		took, goOn := a.cfg.Now().Sub(now), false
		switch {
		case len(jobs) == 0 && r.await.lost == 0:
		case r.mayWork(ctx):
			goOn = r.work(ctx, jobs, min(surveyShare*took, repairIdle))
		default:
			r.await.since = a.cfg.Now() // nobody can make any
		}
		if err := r.forgetRemoved(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("shards of removed nodes not struck off yet", "err", err)
		}
		pause = surveyPause(took, more, goOn)
		due = a.cfg.Now().Add(pause)
		for _, since := range r.away { // what a node has may be found lost when its grace is over
			if over := since.Add(a.cfg.Repair.Grace); over.After(now) && over.Before(due) {
				due = over
			}
		}
	}
}

// surveyPause returns the time until the next survey, after one that took so long. more: something waits or rests anywhere; goOn: this node could make shards
// if it knew which.
func surveyPause(took time.Duration, more, goOn bool) time.Duration {
	switch {
	case goOn:
		return repairTick
	case more:
		return min(max(repairTick, surveyShare*took), repairIdle)
	}
	return idlePause(took, repairIdle)
}

// idlePause returns how long to wait after a look through the whole archive that took so long and found nothing to do.
func idlePause(took, least time.Duration) time.Duration {
	return max(least, min(idleShare*took, idlePauseMax))
}

// mayWork reports whether shards may be moved now: a part of the ring that cannot decide anything would make them in vain.
func (r *repairs) mayWork(ctx context.Context) bool {
	a := r.archive
	if a.cfg.Repair.Paused != nil && a.cfg.Repair.Paused() || a.catalog.Permits(catalog.Relocate{}) != nil {
		return false
	}
	if a.cfg.CatchUp == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	return a.cfg.CatchUp(ctx) == nil
}

// look notes which nodes are away and reports whether anything about them has changed but their free space, or what packs shall survive.
func (r *repairs) look() (changed bool) {
	now := r.archive.cfg.Now()
	seen := map[place.NodeID]place.Node{}
	for _, n := range r.archive.cfg.Topology() {
		seen[n.ID] = n
		if _, away := r.away[n.ID]; n.Live {
			delete(r.away, n.ID)
		} else if !away && slices.Contains(r.givenUp, n.ID) {
			r.away[n.ID] = now.Add(-r.archive.cfg.Repair.Grace)
		} else if !away {
			r.away[n.ID] = now
		}
	}
	maps.DeleteFunc(r.away, func(id place.NodeID, _ time.Time) bool { // removed
		_, listed := seen[id]
		return !listed
	})
	if changed = !maps.EqualFunc(seen, r.nodes, place.Node.Like); changed {
		r.steady = now
	}
	r.nodes, r.looked = seen, now
	if wants := append(r.archive.ring.SurviveByRules(), r.archive.ring.Survive()); !slices.Equal(wants, r.wants) {
		r.wants, changed = wants, true
	}
	return changed
}

// ringView is what is known of the nodes during one survey.
type ringView struct {
	nodes []place.Node
	by    map[place.NodeID]place.Node
	lost  place.LostDisks
	now   time.Time
}

func (r *repairs) view() ringView {
	v := ringView{nodes: r.archive.cfg.Topology(), by: map[place.NodeID]place.Node{}, now: r.archive.cfg.Now()}
	for _, n := range v.nodes {
		v.by[n.ID] = n
	}
	v.lost = place.Lost(v.nodes)
	return v
}

func (v *ringView) live(id place.NodeID) bool { return v.by[id].Live }

// packPlan is what is to be done about one pack.
type packPlan struct {
	margin  int // shards that can be read now beyond those that it takes; negative: it cannot be read
	urgent  bool
	hurt    bool // shards are away, or leave their node; false: some only leave a disk that is retired
	resting int  // shards at nodes that may come back
	away    int  // shards that have to be made again or moved
	moves   []place.Move
}

// plan decides what is to be done about a pack. All nodes that see the same ring decide alike.
func (r *repairs) plan(p *catalog.Pack, v *ringView) (plan packPlan) {
	var away, soon []int
	plan.margin = -p.Geometry.K
	left := v.lost.Strike(p.Placement)
	for i, slot := range p.Placement {
		n, listed := v.by[slot.Node]
		lost := left[i].Node.IsZero()
		if n.Live && !lost {
			plan.margin++
		}
		gone := r.awayFor(slot.Node, v.now)
		if n.Live && !lost && !n.Draining {
			if n.Leaves(slot.Disk) {
				away = append(away, i)
			}
			continue
		}
		plan.hurt = true
		switch {
		case !listed || n.Draining || lost || !n.Live && !n.Paused && gone >= r.archive.cfg.Repair.Grace:
			away = append(away, i)
		case !n.Paused && gone >= repairSettle:
			soon = append(soon, i)
			plan.resting++
		default:
			plan.resting++
		}
	}
	if len(away) == 0 && len(soon) == 0 {
		return plan
	}
	plan.away = len(away)
	plan.urgent = plan.hurt && plan.margin >= 0 && !place.Survives(p.Geometry, left, v.live).Meets(place.SurviveNode)
	if plan.margin < 0 { // only what is still there can go elsewhere
		away = slices.DeleteFunc(away, func(i int) bool { return !v.live(p.Placement[i].Node) })
	}
	if plan.margin < 0 || plan.margin > marginSoon && !plan.urgent {
		soon = nil
	}
	plan.moves = place.Moves(p.Geometry, p.Placement, append(away, soon...), v.nodes, p.ID[:])
	plan.moves = slices.DeleteFunc(plan.moves, func(m place.Move) bool {
		return slices.Contains(soon, m.Index) && place.Held(p.Placement, m.To.Node) > 0 // worth no haste
	})
	for _, m := range plan.moves {
		if slices.Contains(soon, m.Index) {
			plan.resting--
			plan.away++
		}
	}
	return plan
}

// repairJob is a shard that this node is to make.
type repairJob struct {
	pack   place.PackID
	index  int
	margin int
	whole  bool         // the shard is there, at a node that drains or on a disk that is retired
	better bool         // the shard is there: the pack survives more with it here
	from   place.NodeID // not zero: it is there, at a node that is fuller
	disk   place.DiskID // not zero: it is here, on a disk that is fuller than this one
}

// canWait reports whether a shard only moves. One without which its pack cannot be read is brought to safety at once.
func (j repairJob) canWait() bool { return j.whole && j.margin > 0 }

// job is what a move of a shard to its new node takes.
func (v *ringView) job(p *catalog.Pack, plan *packPlan, m place.Move) repairJob {
	from := v.lost.Strike(p.Placement)[m.Index].Node
	return repairJob{pack: p.ID, index: m.Index, margin: plan.margin, whole: !from.IsZero() && v.live(from)}
}

// survey goes through all packs. It returns the most urgent shards that this node is to make, and whether anything waits or rests anywhere.
func (r *repairs) survey(ctx context.Context) (jobs []repairJob, more bool, err error) {
	a := r.archive
	v := r.view()
	status := RepairStatus{At: v.now}
	want := a.cfg.Survive()
	if want == place.SurviveAuto {
		want = place.Best(v.nodes)
	}
	weak, err := seal.NewSurvey(a.ring, v.nodes, want)
	if err != nil {
		return nil, false, err
	}
	var better leveling
	betters := seal.LayoutCache{} // whether a move betters a layout
	held, onDisk := map[place.NodeID]int64{}, map[place.DiskID]int64{}
	lost := map[place.NodeID]int{} // shards, by the node that is to make them again
	for p, err := range a.catalog.AllPacks(ctx) {
		if err != nil {
			return nil, false, err
		}
		for _, slot := range p.Placement {
			held[slot.Node] += shardBytes(p)
			onDisk[slot.Disk] += shardBytes(p)
		}
		layout := seal.LayoutOf(p)
		if anew, err := weak.IsWeak(ctx, p, layout); err != nil {
			return nil, false, err
		} else if anew {
			status.Weak++
			status.WeakBytes += p.PlainBytes
		}
		plan := r.plan(p, &v)
		status.Resting += plan.resting
		status.Shards += plan.away
		status.Bytes += int64(plan.away) * shardBytes(p)
		status.Stuck += max(0, plan.away-len(plan.moves))
		if plan.margin < 0 {
			status.Unreadable++
		}
		if plan.urgent {
			status.Urgent++
		}
		for _, m := range plan.moves {
			job := v.job(p, &plan, m)
			if !job.whole {
				lost[m.To.Node]++
			}
			if m.To.Node == a.cfg.Self {
				jobs = keepUrgent(append(jobs, job))
				status.Here++
				if r.retries.unmendable(shardName{p.Encode, m.Index}) {
					status.Unmendable++
					status.UnmendableBytes += shardBytes(p)
				}
			}
		}
		if status.Resting > 0 || status.Shards-status.Stuck > r.await.idle || plan.away > 0 {
			continue
		}
		ok, known := betters[string(layout)]
		var m place.Move
		if !known || ok && len(better.jobs) < repairJobsMax {
			m, ok = place.Better(p.Geometry, p.Placement, v.nodes, want, p.ID[:])
			betters.Remember(layout, ok)
		}
		if ok {
			better.add(repairJob{pack: p.ID, index: m.Index, margin: plan.margin, better: true}, shardBytes(p), m.To.Node == a.cfg.Self)
		}
	}
	studies, err := r.endangered(ctx, &v)
	if err != nil {
		return nil, false, err
	}
	status.Awaited, status.AwaitedAt = r.await.count(lost, v.now)
	if status.Awaited > 0 {
		jobs = slices.DeleteFunc(jobs, repairJob.canWait)
	}
	if status.Resting == 0 && status.Shards-status.Stuck == r.await.idle { // never while anything waits for repair or leaves its node
		if len(better.jobs) == 0 {
			if err = r.level(ctx, &v, held, &better); err != nil {
				return nil, false, err
			}
		}
		status.Level, status.LevelBytes = better.shards, better.bytes
		moves := better.jobs
		if len(moves) == 0 {
			if moves, err = r.levelDisks(ctx, &v, onDisk); err != nil {
				return nil, false, err
			}
		}
		jobs = append(jobs, moves...)
		status.Here += len(moves)
	}
	slices.SortStableFunc(jobs, compareJobs)
	r.mu.Lock()
	status.HeldAt, status.HeldBytes = r.status.HeldAt, r.status.HeldBytes
	if status.Awaited > 0 {
		status.HeldAt, status.HeldBytes = v.now, status.Bytes
	}
	if status.Weak > 0 {
		status.AnewFrom = r.steady.Add(a.cfg.Seal.Anew)
	}
	status.Since, status.MostBytes = lasting(status.Bytes, status.Shards, r.status.Since, r.status.MostBytes, v.now)
	status.WeakSince, status.MostWeakBytes = lasting(status.WeakBytes, status.Weak, r.status.WeakSince, r.status.MostWeakBytes, v.now)
	if v.now.Before(status.AnewFrom) {
		status.MostWeakBytes = status.WeakBytes // what was done before a node came or went says nothing of the time from then on
	}
	status.LevelSince, status.MostLevelBytes = lasting(status.LevelBytes, status.Level, r.status.LevelSince, r.status.MostLevelBytes, v.now)
	r.status, r.studies = status, studies
	r.mu.Unlock()
	return jobs, status.Shards+status.Resting+status.Weak+status.Level+len(jobs)+len(studies) > 0, nil
}

// lasting returns since when something has waited, and how many bytes it was at most since then; zero when nothing is left of it. since and most are what
// was returned before.
func lasting(bytes int64, left int, since time.Time, most int64, now time.Time) (time.Time, int64) {
	switch {
	case left == 0:
		return time.Time{}, 0
	case since.IsZero():
		return now, bytes
	}
	return since, max(most, bytes)
}

// compareJobs puts what makes a pack safer before what only moves.
func compareJobs(a, b repairJob) int {
	if a.whole != b.whole {
		if b.whole {
			return -1
		}
		return 1
	}
	return cmp.Compare(a.margin, b.margin)
}

// keepUrgent lets go of the least urgent jobs when there are many: the next survey finds them.
func keepUrgent(jobs []repairJob) []repairJob {
	if len(jobs) < 2*repairJobsMax {
		return jobs
	}
	slices.SortStableFunc(jobs, compareJobs)
	return jobs[:repairJobsMax]
}

// shardBytes is about how long each shard of a pack is.
func shardBytes(p *catalog.Pack) int64 { return p.StreamBytes / int64(max(p.Geometry.K, 1)) }

// endangered lists the studies with a journalled version that has one copy left because the node with the other is lost: they are sealed now.
func (r *repairs) endangered(ctx context.Context, v *ringView) (map[string]bool, error) {
	lost := func(id place.NodeID) bool {
		n, listed := v.by[id]
		return !listed || n.Draining || !n.Live && !n.Paused && r.awayFor(id, v.now) >= r.archive.cfg.Repair.Grace
	}
	studies := map[string]bool{}
	due, err := r.archive.catalog.Unsealed(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range due {
		for l, err := range r.archive.catalog.Versions(ctx, d.Study, "") {
			if err != nil {
				return nil, err
			}
			live := slices.DeleteFunc(slices.Clone(l.Holders), func(id place.NodeID) bool { return !v.live(id) || lost(id) })
			if l.State == catalog.VersionJournalled && len(live) == 1 && slices.ContainsFunc(l.Holders, lost) {
				studies[d.Study] = true
				break
			}
		}
	}
	return studies, nil
}

// repairPace keeps the making of shards to a rate.
type repairPace struct {
	now  func() time.Time
	rate int64 // bytes/s

	mu   sync.Mutex
	free time.Time // when the next byte may be fetched
}

// wait returns when n more bytes may be fetched at boost times the rate; 0 times is no bound.
func (p *repairPace) wait(ctx context.Context, n int, boost int64) error {
	if boost == 0 || p.rate < 0 {
		return ctx.Err()
	}
	p.mu.Lock()
	now := p.now()
	wait := min(max(0, p.free.Sub(now)), repairWaitMax) // a clock may stand still or be set back
	p.free = now.Add(wait + time.Duration(float64(n)/float64(p.rate*boost)*float64(time.Second)))
	p.mu.Unlock()
	return pause(ctx, wait)
}
