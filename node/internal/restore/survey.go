package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/node/internal/backup"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file brings the catalog in line with the disks. The leader does that whenever a node comes back.

// A survey is the leader's progress. A new leader begins again.
type survey struct {
	*Service
	state setting.Restoration
	nodes roll
	// heard holds the nodes whose strays are known, with the backup that each has.
	heard  map[string]backup.Point
	strays map[place.EncodeID][]stray
	// settled holds the encodes that were adopted, or are not needed.
	settled map[place.EncodeID]bool
	// earlier holds the rows of the replaced packs that were looked up, and nil if none can be had.
	earlier map[place.EncodeID]*catalog.Pack
	// copied holds the packs that one listing has found in the off-ring copy.
	copied map[place.PackID]bool
	cold   error     // why the count could not read a pack in the copy
	rest   time.Time // until which nothing is counted again
}

// findings are a report, and the nodes that it is true for.
type findings struct {
	Report
	nodes string
	// final is set if nothing was wrong, and another count would take long.
	final bool
}

func (r *Report) problem(format string, args ...any) {
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

// fail records a problem that --force does not accept.
func (r *Report) fail(format string, args ...any) {
	r.problem(format, args...)
	r.Failure = r.Problems[len(r.Problems)-1]
}

func (s *Service) step(ctx context.Context) error {
	state, err := setting.Restoring.Get(s.cat)
	v := &s.survey
	if err != nil || !s.m.Ring().IsLeader() || !state.Began.Equal(v.state.Began) {
		*v = survey{Service: s, state: state, earlier: map[place.EncodeID]*catalog.Pack{}}
		s.last.Store(nil)
	}
	if status.IsNotFound(err) || !s.m.CaughtUp() {
		return nil
	}
	if err = errors.Join(err, s.failMissingDisks(ctx)); err != nil || !s.m.Ring().IsLeader() {
		return err
	}
	v.nodes = s.roll(ctx)
	began := s.env.Now()
	if last := s.last.Load(); last != nil && last.nodes == v.nodes.String() && !s.asked.Load() && (began.Before(v.rest) || len(last.Problems)+last.OnlyInCopy == 0) {
		return nil
	}
	s.asked.Store(false)
	r := Report{Counted: began.UTC(), Lost: []string{}, Problems: []string{}}
	if err = v.gather(ctx, &r); err == nil {
		v.takeIn(ctx, &r)
		err = v.count(ctx, &r)
	}
	if err != nil {
		r.fail("The survey of the disks has failed: %v.", err)
	}
	s.last.Store(&findings{r, v.nodes.String(), len(r.Problems) == 0 && s.env.Now().Sub(began) > reportWait/2})
	v.rest = began.Add(surveyShare * s.env.Now().Sub(began))
	return err
}

// gather asks the nodes that have come back, and the off-ring copy, for their strays.
func (v *survey) gather(ctx context.Context, r *Report) error {
	if v.heard == nil {
		v.heard, v.strays, v.settled = map[string]backup.Point{}, map[place.EncodeID][]stray{}, map[place.EncodeID]bool{}
	}
	for _, n := range v.nodes {
		if _, heard := v.heard[n.String()]; n.back() && !heard {
			for at := new(position); at != nil; {
				a, err := v.ask(ctx, n.ID, question{Strays: at})
				if err != nil {
					return err
				}
				for _, found := range a.Strays {
					v.strays[found.Encode] = append(v.strays[found.Encode], found)
				}
				at = a.Next
			}
			a, err := v.ask(ctx, n.ID, question{Backup: v.state.First})
			if err != nil {
				return err
			}
			v.heard[n.String()] = a.Backup
		}
		p, had := v.heard[n.String()], v.state
		if had.Index > 0 && cmp.Or(cmp.Compare(p.Epoch, had.Epoch), cmp.Compare(p.Index, had.Index)) > 0 && p.At.Sub(had.Newest) > time.Minute {
			r.problem("Node %s has a newer backup, with decisions up to %s. To keep those, stop all nodes, and begin again there with osteon restore --in-place %s.", n.Name, backup.Stamp(p.At), p.Folder)
		}
	}
	if _, listed := v.heard["copy"]; listed || !v.hasCopy() {
		return nil
	}
	for h, err := range v.cfg.Copier.Unrecorded(ctx) {
		if err != nil {
			r.fail("The off-ring copy cannot be searched for newer packs: %v.", err)
			return nil
		}
		v.strays[h.Encode] = append(v.strays[h.Encode], stray{Header: h})
	}
	v.heard["copy"] = backup.Point{}
	return nil
}

func (s *Service) hasCopy() bool { _, configured := s.cfg.Copier.Status(); return configured }

// takeIn corrects the placements of known packs, and adopts the others.
func (v *survey) takeIn(ctx context.Context, r *Report) {
	type candidate struct {
		seal.Found
		arrival time.Time
	}
	var candidates []candidate
	var failure error
	done := func(encode place.EncodeID, err error) {
		if failure = cmp.Or(failure, err); err == nil {
			delete(v.strays, encode)
		}
	}
	keep := func(encode place.EncodeID, err error) { // from --force, if a later read of the copy may succeed
		if errors.Is(err, errCopyUnread) || err != nil && v.nodes.decodesWithCopy(v.strays[encode]) && !errors.Is(err, erasure.ErrPackCorrupt) {
			r.Unlisted++
		}
	}
	for encode, shards := range v.strays {
		switch e, err := v.cat.Encode(ctx, encode); {
		case v.settled[encode] && (status.IsNotFound(err) || err == nil && e.State == catalog.EncodeBegun):
			done(encode, nil)
		case status.IsNotFound(err) || err == nil && e.State == catalog.EncodeBegun && e.BegunAt.Before(v.state.Began):
			c := candidate{Found: seal.Found{Keeps: v.undoesDeletion}}
			if c.Pack, err = v.assemble(shards); err == nil {
				c.arrival, err = v.cfg.Sealer.FirstArrival(ctx, c.Found)
				keep(encode, err)
			}
			if failure = cmp.Or(failure, err); err == nil {
				candidates = append(candidates, c)
			}
		case err == nil && e.State == catalog.EncodeSealed:
			done(encode, v.relocate(ctx, e.Pack, shards))
		default: // it is being sealed now, or was given up
			done(encode, err)
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return a.arrival.Compare(b.arrival) })
	for _, c := range candidates {
		_, err := v.cfg.Sealer.Adopt(ctx, c.Found)
		if done(c.Pack.Encode, err); err == nil {
			v.settled[c.Pack.Encode] = true
		}
		keep(c.Pack.Encode, err)
	}
	if failure != nil {
		r.problem("Packs on the disks or in the off-ring copy that the catalog lacks, and that cannot be taken in: %d. They may hold images from after the backup. The first: %v.", len(v.strays), failure)
	}
}

// decodesWithCopy reports whether the off-ring copy has enough strays of an encode, or those that
// the nodes which are back lack.
func (r roll) decodesWithCopy(shards []stray) bool {
	if len(shards) == 0 {
		return false
	}
	inCopy, onNodes := map[int]bool{}, map[int]bool{}
	for _, s := range shards {
		if s.Slot.Node.IsZero() {
			inCopy[s.Index] = true
		} else if r.back(s.Slot.Node) {
			onNodes[s.Index] = true
		}
	}
	k, both := shards[0].Geometry.K, maps.Clone(onNodes)
	maps.Copy(both, inCopy)
	return len(inCopy) >= k || len(onNodes) < k && len(both) >= k
}

var errCopyUnread = errors.New("the off-ring copy may have its deleted images, but cannot be read")

// undoesDeletion reports whether the restore goes back in time, and can still read a pack whose
// deleted images a newer pack has left out.
func (v *survey) undoesDeletion(ctx context.Context, p *catalog.Pack) (bool, error) {
	if !v.state.Backup.Before(v.state.Newest) {
		return false, nil
	}
	open, ref := v.cfg.Store.OpenSealed, retrieve.ShardsOf(p)
	if !v.cfg.Store.ReachesEnough(ctx, ref) {
		if has, err := v.cfg.Copier.HasPack(ctx, p); err != nil {
			return false, fmt.Errorf("%w: %w", errCopyUnread, err)
		} else if !has {
			return false, nil
		}
		open = v.cfg.Copier.OpenPack
	}
	var err error
	if ref.Key, err = retrieve.PackKey(v.m.Vault(), v.m.Self().Ring, p); err != nil {
		return false, err
	}
	pack, err := open(ctx, ref)
	if err == nil {
		defer pack.Close()
		err = pack.CopyRange(ctx, io.Discard, 0, p.PlainBytes)
	}
	if err != nil && ctx.Err() == nil { // the newer pack is the only sound one
		v.env.Log.Warn("deleted images do not return, because their pack cannot be read", "pack", p.ID, "err", err)
	}
	return err == nil, ctx.Err()
}

// assemble describes a pack by its strays. It expects the other shards at the nodes that are absent.
func (v *survey) assemble(shards []stray) (p catalog.Pack, err error) {
	have, used := map[int]bool{}, map[place.NodeID]int{}
	for _, s := range shards {
		if p.ID.IsZero() {
			p = catalog.Pack{
				ID: s.Pack, Encode: s.Encode, Geometry: s.Geometry, CellBytes: s.CellBytes, BlockBytes: s.BlockBytes, StreamBytes: s.StreamBytes,
				Generation: seal.FirstGeneration, Placement: make(place.Placement, s.Geometry.N()),
			}
		}
		if s.Pack == p.ID && s.Index < len(p.Placement) && p.Placement[s.Index].Node.IsZero() {
			p.Placement[s.Index], have[s.Index] = s.Slot, true
			used[s.Slot.Node]++
		}
	}
	if len(have) < max(1, p.Geometry.K) {
		return p, fmt.Errorf("encode %s has only %d sound shards; bring back more nodes", p.Encode, len(have))
	}
	burden := func(n presence) int {
		if n.back() == (used[place.NodeID{}] < len(have)) { // but what only the off-ring copy has must come back now
			return 2*used[n.ID] + 1
		}
		return 2 * used[n.ID]
	}
	for i, slot := range p.Placement {
		if slot.Node.IsZero() {
			n := slices.MinFunc(v.nodes, func(a, b presence) int { return cmp.Compare(burden(a), burden(b)) })
			p.Placement[i] = place.Slot{Node: n.ID, Disk: n.Disk, Site: n.Site}
			used[n.ID]++
		}
	}
	return p, nil
}

// relocate records where shards lie, unless the nodes that the catalog names have them too.
func (v *survey) relocate(ctx context.Context, id place.PackID, shards []stray) error {
	p, err := v.cat.Pack(ctx, id)
	if err != nil {
		return err
	}
	c := catalog.Relocate{Pack: id, Encode: p.Encode, Generation: p.Generation}
	for _, s := range shards {
		if s.Pack != id || s.Slot.Node.IsZero() || s.Index >= len(p.Placement) || slices.ContainsFunc(c.Moves, func(m catalog.ShardMove) bool { return m.Index == s.Index }) {
			continue
		}
		if listed := p.Placement[s.Index].Node; listed != s.Slot.Node && v.nodes.back(listed) {
			if a, err := v.ask(ctx, listed, question{Has: []shard.Name{{Encode: s.Encode, Index: s.Index}}}); err != nil {
				return err
			} else if a.Has[0] {
				continue
			}
		}
		c.Moves = append(c.Moves, catalog.ShardMove{Index: s.Index, To: s.Slot})
	}
	if len(c.Moves) == 0 {
		return nil
	}
	return v.m.Do(ctx, v.m.System(), c)
}
