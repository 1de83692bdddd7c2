package repair

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/room"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// retries remembers the shards that could not be made.
type retries struct {
	mu sync.Mutex

	of map[shardName]shardRetry
}

type shardRetry struct {
	at         time.Time
	pause      time.Duration
	unmendable bool // too few others could be read
	err        error
}

func (t *retries) waits(s shardName, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return now.Before(t.of[s].at)
}

// unmendable lists the shards whose last attempt could read too few others.
func (t *retries) unmendable() (shards []shardName) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s, retry := range t.of {
		if retry.unmendable {
			shards = append(shards, s)
		}
	}
	return shards
}

// note takes how an attempt to make a shard ended.
func (t *retries) note(s shardName, now time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		delete(t.of, s)
		return
	}
	if len(t.of) >= 2*repairJobsMax { // what else failed was given another place, or is found again
		clear(t.of)
	}
	pause := min(max(2*t.of[s].pause, retryMin), retryMax)
	t.of[s] = shardRetry{now.Add(pause), pause, errors.Is(err, erasure.ErrTooFewShards), err}
}

// failure returns the latest error among the shards that are still being retried, if any work is
// left. It skips shards that wait for other nodes, which the status of repair counts.
func (t *retries) failure(now time.Time, workLeft bool) error {
	if !workLeft {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	last := shardRetry{at: now.Add(-retryOverdue)}
	for _, retry := range t.of {
		is := func(target error) bool { return errors.Is(retry.err, target) }
		if retry.at.After(last.at) && !slices.ContainsFunc(ordinaryErrors, is) {
			last = retry
		}
	}
	return last.err
}

// retryOverdue is how late a retry may be before its shard counts as no longer wanted here.
const retryOverdue = 30 * time.Second

// ordinaryErrors end an attempt that lost a race or has to wait for other nodes.
var ordinaryErrors = []error{
	catalog.ErrRaced, catalog.ErrNotFound, erasure.ErrBeingMade, erasure.ErrTooFewShards,
	ring.ErrNoQuorum, ring.ErrUnknownOutcome,
}

// awaited is what comes before all moves in the whole ring: shards that are lost and have a node that can make them again.
type awaited struct {
	lost  int       // when they were counted last
	since time.Time // when that number changed
	idle  int       // so many of them nobody could make for repairStall: they are not waited for

	missing int // as of the last call of steady
}

// steady prepares count for an estimate. Estimates differ from survey to survey although nothing
// happens, so only the exact number of missing shards may restart the wait.
func (w *awaited) steady(lost map[place.NodeID]int, missing int, now time.Time) {
	if missing != w.missing {
		w.missing, w.since = missing, now
	}
	w.lost, w.idle = 0, 0
	for _, n := range lost {
		w.lost += n
	}
}

// count takes how many shards each node is to make again, and returns how many are waited for and which node is to make most of them.
func (w *awaited) count(lost map[place.NodeID]int, now time.Time) (shards int, at place.NodeID) {
	total := 0
	for id, n := range lost {
		total += n
		if c := cmp.Or(cmp.Compare(n, lost[at]), slices.Compare(id[:], at[:])); c > 0 {
			at = id
		}
	}
	if total != w.lost || now.Before(w.since) {
		w.lost, w.since = total, now
	}
	if w.idle = min(w.idle, total); now.Sub(w.since) >= repairStall {
		w.idle = total
	}
	if total == w.idle {
		return 0, place.NodeID{}
	}
	return total - w.idle, at
}

// work makes shards, a few at a time, until the next survey is due: what has become more urgent comes first then.
// It reports whether shards were made and others wait for their turn. longest is that of roundOver.
func (r *Repairer) work(ctx context.Context, jobs []repairJob, longest time.Duration) (goOn bool) {
	began, before := r.cfg.Now(), r.madeBytes.Load()
	var next atomic.Int64
	var working sync.WaitGroup
	for range min(repairsAtOnce, len(jobs)) {
		working.Go(func() { // ends with the jobs, the round or ctx
			for ctx.Err() == nil && !r.roundOver(began, longest) {
				i := int(next.Add(1)) - 1
				if i >= len(jobs) {
					return
				}
				r.run(ctx, jobs[i])
			}
		})
	}
	working.Wait()
	if r.madeBytes.Load() == before {
		return false
	}
	r.busy.Add(int64(max(0, r.cfg.Now().Sub(began))))
	return int(next.Load()) < len(jobs) || len(jobs) >= repairJobsMax || r.sampler.partial
}

// roundOver reports whether a round of repair is to end. Beyond repairRound it may last up to longest, so that most of the time goes into shards where a survey
// is long; but not while the jobs may have become the wrong ones.
func (r *Repairer) roundOver(began time.Time, longest time.Duration) bool {
	cfg := &r.cfg
	now := cfg.Now()
	if passed := now.Sub(began); passed < repairRound || passed >= longest {
		return passed >= repairRound
	}
	for _, since := range r.away { // more of what a node has is to be made again after each of these
		for _, wait := range []time.Duration{repairSettle, cfg.Policy.Grace} {
			if at := since.Add(wait); at.After(r.looked) && !at.After(now) {
				return true
			}
		}
	}
	nodes := cfg.Ring.Nodes()
	changed := len(nodes) != len(r.nodes) || slices.ContainsFunc(nodes, func(n place.Node) bool { return !n.Like(r.nodes[n.ID]) })
	return changed || cfg.Policy.Paused != nil && cfg.Policy.Paused()
}

// run makes one shard, if that is still this node's to do.
func (r *Repairer) run(ctx context.Context, job repairJob) {
	p, err := r.cfg.Catalog.Pack(ctx, job.pack)
	if err != nil {
		return // everything in it was deleted, or it was sealed anew
	}
	name := shardName{p.Encode, job.index}
	if r.retries.waits(name, r.cfg.Now()) {
		return
	}
	v := r.budgeted(ctx)
	v.hasCopy = r.hasCopy(ctx)
	plan := r.plan(p, &v)
	if !job.from.IsZero() && len(plan.moves) == 0 && p.Placement[job.index].Node == job.from {
		plan.moves = v.lighter(p, job.index, r.self)
	}
	if slot := p.Placement[job.index]; !job.disk.IsZero() && len(plan.moves) == 0 && slot.Node == r.self && slot.Disk != job.disk {
		plan.moves = []place.Move{{Index: job.index, To: place.Slot{Node: slot.Node, Disk: job.disk, Site: slot.Site}}}
	}
	if job.better && len(plan.moves) == 0 {
		want := r.wanted(v.nodes)
		back, err := r.wayBack(ctx, p, &v, want)
		if err != nil {
			return // the next survey reports it
		}
		if back != nil {
			plan.moves = []place.Move{*back}
		} else if m, ok := place.Better(p.Geometry, p.Placement, v.takers(p), want, p.ID[:]); ok {
			plan.moves = []place.Move{m}
		}
	}
	at := slices.IndexFunc(plan.moves, func(m place.Move) bool { return m.Index == job.index && m.To.Node == r.self })
	if at < 0 {
		return
	}
	began, leave := r.cfg.Now(), v.reserve[r.self]
	if !job.disk.IsZero() { // the node's room stays the same
		leave = 0
	}
	err = r.move(ctx, p, plan.moves[at], boostOf(&plan), leave)
	r.retries.note(name, r.cfg.Now(), err)
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, journal.ErrFull): // the plan goes by the room that was announced some seconds ago
		r.cfg.Log.Debug("shard waits for room", "pack", p.ID, "shard", job.index)
	case err != nil:
		r.failed.Add(1)
		r.cfg.Log.Warn("shard rebuild failed; retrying", "pack", p.ID, "shard", job.index, "err", err)
	default:
		took := r.cfg.Now().Sub(began)
		r.made.Add(1)
		r.madeBytes.Add(shardBytes(p))
		r.cfg.Log.Info("shard made here", "pack", p.ID, "shard", job.index, "from", p.Placement[job.index].Node, "margin", plan.margin,
			"bytes", shardBytes(p), "ms", took.Milliseconds())
	}
}

func (r *Repairer) wanted(nodes []place.Node) place.Survive {
	if want := r.cfg.Ring.Survive(); want != place.SurviveAuto {
		return want
	}
	return place.Best(nodes)
}

// boostOf is how much faster than usual a pack's shards are made; 0: without a bound.
func boostOf(p *packPlan) int64 {
	switch {
	case !p.hurt:
		return 1
	case len(p.moves) > 0 && (p.urgent || p.margin <= 0) && p.away > 0:
		return 0
	case p.margin <= marginSoon && p.away > 0:
		return room.UrgentBoost
	}
	return 1
}

// move makes a shard here and tells the ring.
func (r *Repairer) move(ctx context.Context, p *catalog.Pack, m place.Move, boost, leave int64) error {
	was := p.Placement[m.Index]
	stays := was.Node == m.To.Node // and goes to another disk
	mine := stray{pack: p.ID, generation: p.Generation + 1}
	if stays {
		mine.generation = p.Generation
	}
	returns, err := r.cfg.Catalog.HasLeft(ctx, r.self, p.Encode, m.Index)
	if err != nil {
		return err
	}
	spec := erasure.RebuildSpec{
		Pack: retrieve.ShardsOf(p), Index: m.Index, Root: p.Roots[m.Index], Disk: m.To.Disk, Generation: mine.generation, Leave: leave,
		Pace: func(ctx context.Context, n int) error { return r.wait(ctx, int64(n), boost) },
	}
	if err = r.cfg.Store.Rebuild(ctx, spec); needsCopy(err) && r.hasCopy(ctx) {
		err = r.fromCopy(ctx, spec, err)
	}
	if errors.Is(err, erasure.ErrBeingMade) {
		return nil
	}
	if err != nil && stays {
		return err
	}
	if err != nil {
		return errors.Join(err, r.drop(shardName{p.Encode, m.Index}, mine))
	}
	for range relocateTriesMax {
		err = r.cfg.Ring.Propose(ctx, catalog.Relocate{
			Pack: p.ID, Encode: p.Encode, Generation: p.Generation, Moves: []catalog.ShardMove{{Index: m.Index, To: m.To}},
		})
		if !errors.Is(err, catalog.ErrRaced) {
			break
		}
		// Another shard of the pack may have moved meanwhile. That is no reason to make this one again.
		now, ferr := r.cfg.Catalog.Pack(ctx, p.ID)
		if v := r.view(); ferr != nil || now.Encode != p.Encode || now.Placement[m.Index] != was || !v.staysSafe(p, now, m) ||
			place.Held(now.Placement, m.To.Node) > place.Held(p.Placement, m.To.Node) {
			break
		}
		p = now
	}
	switch {
	case err == nil && (stays || returns): // the old file may be on another disk
		if err = r.keepOne(m.To.Disk, shardName{p.Encode, m.Index}); err != nil {
			r.noteStray(shardName{p.Encode, m.Index}, mine)
		}
		return err
	case err == nil:
		return nil
	case stays: // two disks have it now: the catalog says later which one keeps it
		r.noteStray(shardName{p.Encode, m.Index}, mine)
		return err
	case errors.Is(err, catalog.ErrRaced), status.IsNotFound(err):
		return r.drop(shardName{p.Encode, m.Index}, mine)
	}
	r.noteStray(shardName{p.Encode, m.Index}, mine) // nobody knows yet whether the ring has decided it
	return err
}

// drop removes a shard that was made here in vain.
func (r *Repairer) drop(name shardName, s stray) error {
	return r.cfg.Store.RemoveMoved(s.pack, name.encode, name.index, s.generation)
}

// keepOne removes the files of a shard on other disks of this node than the one that has to have it.
func (r *Repairer) keepOne(on place.DiskID, name shardName) error {
	err := r.cfg.Store.KeepOn(on, name.encode, name.index)
	if errors.Is(err, erasure.ErrDiskFailed) || errors.Is(err, erasure.ErrNoDisk) {
		return nil // it moves on, and needs what there is of it
	}
	return err
}

// stray is a shard that was made here and that the catalog may never list here, or lists on one disk while another has it too.
type stray struct {
	pack       place.PackID
	generation uint64
	since      time.Time
}

func (r *Repairer) noteStray(name shardName, s stray) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.since = r.cfg.Now(); len(r.strays) < straysMax {
		r.strays[name] = s
	}
}

// recall finds the shards that were made here before this node started and that the catalog does not list here.
func (r *Repairer) recall(ctx context.Context) error {
	if r.cfg.Local == nil {
		return nil
	}
	for h, err := range r.cfg.Local.Holders() {
		if err != nil {
			return err
		}
		if h.Generation == seal.FirstGeneration {
			continue
		}
		_, mine, err := r.listedHere(ctx, h.Pack, shardName{h.Encode, h.Index})
		if err != nil {
			return err
		}
		if !mine {
			r.noteStray(shardName{h.Encode, h.Index}, stray{pack: h.Pack, generation: h.Generation})
		}
	}
	return nil
}

// listedHere reports whether the catalog has a shard at this node, and on which disk.
func (r *Repairer) listedHere(ctx context.Context, pack place.PackID, name shardName) (on place.DiskID, here bool, err error) {
	p, err := r.cfg.Catalog.Pack(ctx, pack)
	if status.IsNotFound(err) {
		return on, false, nil
	}
	if err != nil || p.Encode != name.encode || name.index >= len(p.Placement) {
		return on, false, err
	}
	slot := p.Placement[name.index]
	return slot.Disk, slot.Node == r.self, nil
}

// clean removes the shards that moved away from here once every live node has applied that, so that nobody reads them here any more, and
// those that were made here in vain. What lies at a node that is away now may be lost there: it stays here as long.
func (r *Repairer) clean(ctx context.Context) error {
	left, err := r.cfg.Catalog.LeftShards(ctx, r.self)
	if err != nil {
		return err
	}
	applied := r.cfg.Catalog.Applied()
	reached := applied
	if r.cfg.Policy.Reached != nil && len(left) > 0 {
		reached = r.cfg.Policy.Reached()
	}
	r.keeps = false
	var gone []catalog.LeftShard
	var errs []error
	v := r.view()
	seen := make(map[shardName]uint64, len(left))
	for _, l := range left {
		name := shardName{l.Encode, l.Index}
		seen[name] = cmp.Or(r.left[name], applied)
		if reached < seen[name] && !plant.Is(plant.MovedShardRemovedEarly) {
			continue
		}
		generation, replaced, err := r.replaced(ctx, l, &v)
		if err == nil && replaced {
			err = r.cfg.Store.RemoveMoved(l.Pack, l.Encode, l.Index, generation)
		}
		if err != nil {
			errs = append(errs, err)
		} else if replaced {
			gone = append(gone, l)
		}
	}
	r.left = seen
	if len(gone) > 0 {
		errs = append(errs, r.cfg.Ring.Propose(ctx, catalog.ForgetShards{Node: r.self, Shards: gone}))
	}
	return errors.Join(append(errs, r.cleanStrays(ctx))...)
}

// replaced reports whether a shard that moved away from here is at a node that is there, or wanted nowhere any more, and the placement
// generation up to which it may be removed here.
func (r *Repairer) replaced(ctx context.Context, l catalog.LeftShard, v *ringView) (generation uint64, yes bool, err error) {
	p, err := r.cfg.Catalog.Pack(ctx, l.Pack)
	if status.IsNotFound(err) || err == nil && p.Encode != l.Encode {
		return math.MaxUint64, true, nil
	}
	if err != nil || l.Index >= len(p.Placement) {
		return 0, false, err
	}
	holder := p.Placement[l.Index].Node
	if holder == r.self || !v.live(holder) && !plant.Is(plant.HolderNotAwaited) {
		return 0, false, nil
	}
	if r.comesBack(p, l.Index, v) {
		r.keeps = true
		return 0, false, nil
	}
	r.mu.Lock()
	_, undecided := r.strays[shardName{l.Encode, l.Index}]
	r.mu.Unlock()
	if undecided { // it may be on its way back
		return l.Generation, true, nil
	}
	return max(l.Generation, p.Generation), true, nil // it was made here again, and another node was first
}

// cleanStrays decides by the catalog which files stay, of shards that were made here in vain or lie on two disks.
func (r *Repairer) cleanStrays(ctx context.Context) error {
	now := r.cfg.Now()
	r.mu.Lock()
	due := map[shardName]stray{}
	for name, s := range r.strays {
		if age := now.Sub(s.since); age >= strayRest || age < 0 {
			due[name] = s
		}
	}
	r.mu.Unlock()
	if len(due) == 0 || !r.mayWork(ctx) {
		return nil
	}
	var errs []error
	for name, s := range due {
		err := r.settle(ctx, name, s)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		r.mu.Lock()
		delete(r.strays, name)
		r.mu.Unlock()
	}
	return errors.Join(errs...)
}

func (r *Repairer) settle(ctx context.Context, name shardName, s stray) error {
	on, here, err := r.listedHere(ctx, s.pack, name)
	if err != nil {
		return err
	}
	if here {
		return r.keepOne(on, name)
	}
	if left, err := r.cfg.Catalog.HasLeft(ctx, r.self, name.encode, name.index); left || err != nil {
		return err // clean removes it when its time has come
	}
	return r.drop(name, s)
}

// forgetRemoved lets the leader strike off what removed nodes will never say to have removed: shards that moved away, and those of dead encodes.
func (r *Repairer) forgetRemoved(ctx context.Context) error {
	if !r.cfg.Ring.Leads() {
		return nil
	}
	nodes, err := r.cfg.Catalog.Nodes(ctx)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.State != catalog.NodeRemoved {
			continue
		}
		left, err := r.cfg.Catalog.LeftShards(ctx, n.ID)
		if err == nil && len(left) > 0 {
			err = r.cfg.Ring.Propose(ctx, catalog.ForgetShards{Node: n.ID, Shards: left})
		}
		if err == nil {
			err = r.forgetEncodes(ctx, n.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Repairer) forgetEncodes(ctx context.Context, removed place.NodeID) error {
	encodes, err := r.cfg.Catalog.Encodes(ctx)
	if err != nil {
		return err
	}
	for _, e := range encodes {
		if e.State == catalog.EncodeBegun || place.Held(e.Placement, removed) == 0 || slices.Contains(e.Forgotten, removed) {
			continue
		}
		if err := r.cfg.Ring.Propose(ctx, catalog.ForgetEncode{Encode: e.Encode, Node: removed}); err != nil {
			return err
		}
	}
	return nil
}
