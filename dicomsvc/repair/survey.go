package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/raft/catalog"
)

// ringView is what is known of the nodes during one survey.
type ringView struct {
	nodes []place.Node
	by    map[place.NodeID]place.Node
	lost  place.LostDisks
	now   time.Time
	// hasCopy lets plan rebuild the packs that the ring has lost.
	hasCopy bool

	// budgeted sets these.
	reserve    room.Reserve
	isPromised func(*catalog.Pack, place.Survive) bool // see Repairer.promises
}

func (r *Repairer) view() ringView {
	v := ringView{nodes: r.cfg.Ring.Nodes(), by: map[place.NodeID]place.Node{}, now: r.cfg.Now()}
	for _, n := range v.nodes {
		v.by[n.ID] = n
	}
	v.lost = place.Lost(v.nodes)
	return v
}

func (v *ringView) live(id place.NodeID) bool { return v.by[id].Live }

// isAwaited reports whether a slot's disk is lost but within its grace, which the disk's node times.
func (v *ringView) isAwaited(slot place.Slot) bool {
	return slices.ContainsFunc(v.by[slot.Node].Disks, func(d place.Disk) bool { return d.ID == slot.Disk && d.Awaited })
}

// packPlan is what is to be done about one pack.
type packPlan struct {
	margin  int // shards that can be read now beyond those that it takes; negative: it cannot be read
	urgent  bool
	hurt    bool // shards are away, or leave their node; false: some only leave a disk that is retired
	resting int  // shards at nodes that may come back
	away    int  // shards that have to be made again or moved
	missing int  // lost shards that are due or soon due, whether or not a node can take them
	cramped int  // due shards that lack only room
	moves   []place.Move

	fromCopy bool // no returning node would make the pack readable, so it comes from the off-ring copy
}

// plan decides what is to be done about a pack. All nodes that see the same ring decide alike.
func (r *Repairer) plan(p *catalog.Pack, v *ringView) (plan packPlan) {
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
		if n.Live { // a disk that goes changes the ring, so it has been gone at least this long
			gone = v.now.Sub(r.steady)
		}
		switch {
		case !listed || n.Draining || lost && !v.isAwaited(slot) || !n.Live && !n.Paused && gone >= r.cfg.Policy.Grace:
			away = append(away, i)
			if lost || !n.Live {
				plan.missing++
			}
		case !n.Paused && gone >= repairSettle:
			soon = append(soon, i)
			plan.missing++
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
	if plan.margin < 0 { // only what is still there can go elsewhere, or what only the copy has
		plan.fromCopy = v.hasCopy && plan.margin+v.mayReturn(p.Placement) < 0
		away = slices.DeleteFunc(away, func(i int) bool {
			return !v.live(p.Placement[i].Node) && (!plan.fromCopy || v.mayReturn(p.Placement[i:i+1]) > 0)
		})
	}
	if plan.margin < 0 || plan.margin > marginSoon && !plan.urgent {
		soon = nil
	}
	holders := p.Placement
	if plan.urgent { // a node that has lost a disk may take a shard on another one
		holders = left
	}
	// Lost shards choose their nodes first, so that a planned move takes no place that they need.
	var lost, leaving []int
	for _, i := range slices.Concat(away, soon) {
		if v.live(left[i].Node) {
			leaving = append(leaving, i)
		} else {
			lost = append(lost, i)
		}
	}
	movesTo := func(nodes []place.Node) []place.Move {
		moves := place.Moves(p.Geometry, p.Placement, slices.Concat(lost, leaving), nodes, p.ID[:])
		moves = v.worthwhile(p, slices.DeleteFunc(moves, func(m place.Move) bool {
			return slices.Contains(soon, m.Index) && place.Held(holders, m.To.Node) > 0 // worth no haste
		}))
		return r.withoutWeakening(p, moves, v, plan.urgent)
	}
	takers := v.takers(p)
	plan.moves = movesTo(takers)
	if roomy := withoutLimits(takers); roomy != nil {
		plan.cramped = max(0, min(len(movesTo(roomy)), len(away))-len(plan.moves))
	}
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

	doubled int // see ringView.doubled
}

// canWait reports whether a shard only moves. One without which its pack cannot be read is brought to safety at once.
func (j repairJob) canWait() bool { return j.whole && j.margin > 0 }

// job is what a move of a shard to its new node takes.
func (v *ringView) job(p *catalog.Pack, plan *packPlan, m place.Move) repairJob {
	from := v.lost.Strike(p.Placement)[m.Index].Node
	return repairJob{pack: p.ID, index: m.Index, margin: plan.margin, doubled: v.doubled(p), whole: !from.IsZero() && v.live(from)}
}

// A tally adds up the packs of one survey.
type tally struct {
	r    *Repairer
	v    *ringView
	want place.Survive
	weak *seal.Survey

	blocksReseals bool
	isEmptying    bool
	reseals       []string // see Repairer.TakeReseals

	status  *Status
	jobs    []repairJob
	better  leveling
	betters seal.LayoutCache     // whether a move betters a layout
	lost    map[place.NodeID]int // shards, by the node that is to make them again
	wanted  map[int]int64        // see ringView.ration

	// missing sums up packPlan.missing. It is exact, because the packs of a group agree in it.
	missing       int
	lostEstimated bool
}

// add plans the work on a pack, and counts it for all the packs that it stands for.
func (t *tally) add(ctx context.Context, p *catalog.Pack, weight catalog.PackTotals) error {
	r, v, status := t.r, t.v, t.status
	layout, packs := seal.LayoutOf(p), int(weight.Packs)
	plan := r.plan(p, v)
	anew, err := t.weak.IsWeak(ctx, p, layout)
	if err != nil {
		return err
	}
	if anew = anew && plan.margin+v.mayReturn(p.Placement) >= 0; anew { // no reseal mends a pack that is lost for good
		status.Weak += packs
		status.WeakBytes += weight.ReceivedBytes()
		if t.blocksReseals {
			status.NoRoom += packs
			status.NoRoomBytes += weight.ShardBytes
		}
	}
	t.missing += packs * plan.missing
	t.lostEstimated = t.lostEstimated || packs > 1 && plan.missing > 0
	status.Resting += packs * plan.resting
	status.Shards += packs * plan.away
	status.Bytes += int64(plan.away) * weight.ShardBytes
	stuck := max(0, plan.away-len(plan.moves))
	resealed := 0 // shards that leave by a reseal
	if stuck > 0 {
		leaves, err := t.weak.LeavesByReseal(ctx, p, v.takers(p))
		switch anew = anew || leaves; {
		case err != nil:
			return err
		case leaves && t.blocksReseals && !v.hasRoomToReseal(p, t.want):
			plan.cramped = stuck
		case leaves:
			resealed, stuck, plan.cramped = stuck, 0, 0
		}
	}
	if anew && t.isEmptying {
		t.reseals = append(t.reseals, p.Study)
		if r.cfg.Unreadable != nil && r.cfg.Unreadable(p) {
			status.Unmendable += packs * max(1, resealed)
			status.UnmendableBytes += int64(max(1, resealed)) * weight.ShardBytes
		}
	}
	status.Stuck += packs * stuck
	status.NoRoom += packs * plan.cramped
	status.NoRoomBytes += int64(plan.cramped) * weight.ShardBytes
	if plan.margin < 0 {
		status.Unreadable += packs
	}
	if plan.urgent {
		status.Urgent += packs
	}
	for _, m := range plan.moves {
		job := v.job(p, &plan, m)
		if !job.whole {
			t.lost[m.To.Node] += packs
		}
		if plan.fromCopy && !job.whole && m.Index >= p.Geometry.K && plan.moves[0].Index < p.Geometry.K {
			continue // parity follows from the data shards, without another download
		}
		if m.To.Node == r.self {
			t.jobs = keepUrgent(append(t.jobs, job))
			status.Here += packs
			if !job.whole && !r.retries.waits(shardName{p.Encode, m.Index}, v.now) {
				t.wanted[job.safety()] += weight.ShardBytes
			}
		}
	}
	if status.Resting > 0 || status.Shards-status.Stuck > r.await.idle || plan.away > 0 {
		return nil
	}
	ok, known := t.betters[string(layout)]
	var m place.Move
	if back, err := r.wayBack(ctx, p, v, t.want); err != nil {
		return err
	} else if back != nil {
		m, ok = *back, true
	} else if !known || ok && len(t.better.jobs) < repairJobsMax {
		takers := v.takers(p)
		if m, ok = place.Better(p.Geometry, p.Placement, takers, t.want, p.ID[:]); ok || withoutLimits(takers) == nil {
			t.betters.Remember(layout, ok)
		} else if _, waits := place.Better(p.Geometry, p.Placement, withoutLimits(takers), t.want, p.ID[:]); waits {
			status.NoRoom += packs
			status.NoRoomBytes += weight.ShardBytes
		}
	}
	if ok {
		t.better.add(repairJob{pack: p.ID, index: m.Index, margin: plan.margin, better: true}, weight, m.To.Node == r.self)
	}
	return nil
}

// addUnmendable counts the shards that this node could not rebuild and still has to. It goes by
// the failed attempts, because their packs need not be in this survey's sample.
func (t *tally) addUnmendable(ctx context.Context) error {
	cat := t.r.cfg.Catalog
	for _, name := range t.r.retries.unmendable() {
		var p *catalog.Pack
		e, err := cat.Encode(ctx, name.encode)
		if err == nil {
			p, err = cat.Pack(ctx, e.Pack)
		}
		if errors.Is(err, catalog.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		isHere := func(m place.Move) bool { return m.Index == name.index && m.To.Node == t.r.self }
		if p.Encode == name.encode && slices.ContainsFunc(t.r.plan(p, t.v).moves, isHere) {
			t.status.Unmendable++
			t.status.UnmendableBytes += shardBytes(p)
		}
	}
	return nil
}

// survey looks at the packs that need work. It returns the most urgent shards that this node is to make, and whether anything waits or rests anywhere.
func (r *Repairer) survey(ctx context.Context) (jobs []repairJob, more bool, err error) {
	v := r.budgeted(ctx)
	v.hasCopy = r.hasCopy(ctx)
	status := Status{At: v.now}
	want := r.cfg.Ring.Survive()
	if want == place.SurviveAuto {
		want = place.Best(v.nodes)
	}
	weak, err := seal.NewSurvey(r.cfg.Ring, v.nodes, want)
	if err != nil {
		return nil, false, err
	}
	r.sampler.next()
	t := &tally{r: r, v: &v, want: want, weak: weak, status: &status, wanted: map[int]int64{}, blocksReseals: v.blocksReseals(want)}
	t.betters, t.lost, t.isEmptying = seal.LayoutCache{}, map[place.NodeID]int{}, place.IsEmptying(v.nodes)
	err = r.eachTroubled(ctx, &v, weak, func(p *catalog.Pack, weight catalog.PackTotals) error {
		return t.add(ctx, p, weight)
	})
	if err == nil {
		err = t.addUnmendable(ctx)
	}
	if err != nil {
		return nil, false, err
	}
	jobs, better := v.ration(t.jobs, t.wanted, r.self), t.better
	studies, err := r.endangered(ctx, &v)
	if err != nil {
		return nil, false, err
	}
	if t.lostEstimated {
		r.await.steady(t.lost, t.missing, v.now)
	}
	status.Awaited, status.AwaitedAt = r.await.count(t.lost, v.now)
	if status.Awaited > 0 {
		jobs = slices.DeleteFunc(jobs, repairJob.canWait)
	}
	if status.Resting == 0 && status.Shards-status.Stuck == r.await.idle { // never while anything waits for repair or leaves its node
		held, onDisk, err := r.heldBytes(ctx)
		if err != nil {
			return nil, false, err
		}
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
	status.Estimated = r.sampler.partial && status.Shards+status.Weak+status.Level > 0
	r.mu.Lock()
	if status.Shards != r.status.Shards || v.now.Before(r.progressAt) {
		r.progressAt = v.now
	}
	status.Stalled = status.Shards > 0 && v.now.Sub(r.progressAt) >= repairStall
	status.HeldAt, status.HeldBytes = r.status.HeldAt, r.status.HeldBytes
	if status.Awaited > 0 {
		status.HeldAt, status.HeldBytes = v.now, status.Bytes
	}
	if status.Weak > 0 {
		status.AnewFrom = r.steady.Add(seal.ResealWait(v.nodes, r.cfg.ResealAfter))
	}
	status.Since, status.MostBytes = lasting(status.Bytes, status.Shards, r.status.Since, r.status.MostBytes, v.now)
	status.WeakSince, status.MostWeakBytes = lasting(status.WeakBytes, status.Weak, r.status.WeakSince, r.status.MostWeakBytes, v.now)
	if v.now.Before(status.AnewFrom) {
		status.MostWeakBytes = status.WeakBytes // what was done before a node came or went says nothing of the time from then on
	}
	status.LevelSince, status.MostLevelBytes = lasting(status.LevelBytes, status.Level, r.status.LevelSince, r.status.MostLevelBytes, v.now)
	r.status, r.studies, r.reseals = status, studies, t.reseals
	r.mu.Unlock()
	return jobs, status.Shards+status.Resting+status.Weak+status.Level+status.NoRoom+len(jobs)+len(studies) > 0, nil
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
	return cmp.Compare(a.safety(), b.safety())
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
func (r *Repairer) endangered(ctx context.Context, v *ringView) (map[string]bool, error) {
	lost := func(id place.NodeID) bool {
		n, listed := v.by[id]
		return !listed || n.Draining || !n.Live && !n.Paused && r.awayFor(id, v.now) >= r.cfg.Policy.Grace
	}
	studies := map[string]bool{}
	due, err := r.cfg.Catalog.Unsealed(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range due {
		for l, err := range r.cfg.Catalog.Versions(ctx, d.Study, "") {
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
