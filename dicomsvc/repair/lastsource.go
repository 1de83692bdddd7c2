package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
	"osteon/raft/setting"
)

// This file decides when repair may download from the off-ring copy.

// hasCopy reports whether the ring has begun an off-ring copy.
func (r *Repairer) hasCopy(ctx context.Context) bool {
	places, _ := setting.CopyPlace.All(ctx, r.cfg.Catalog) // the survey reports a broken catalog
	return len(places) > 0
}

// mayReturn counts the shards on nodes and disks that are away, but have not been given up.
func (v *ringView) mayReturn(placement place.Placement) (shards int) {
	for _, slot := range placement {
		n, listed := v.by[slot.Node]
		if listed && !n.Vacant && (v.isAwaited(slot) || !n.Live && !v.lost[slot.Disk]) {
			shards++
		}
	}
	return shards
}

// needsCopy reports whether a rebuild has found too few good shards in the ring.
func needsCopy(err error) bool {
	return errors.Is(err, erasure.ErrTooFewShards) || errors.Is(err, shard.ErrRoot)
}

// fromCopy repeats a rebuild that has failed with tooFew, now with the off-ring copy. It returns
// tooFew while the return of nodes or disks would be enough, so an outage starts no download.
func (r *Repairer) fromCopy(ctx context.Context, spec erasure.RebuildSpec, tooFew error) error {
	v := r.view()
	isDown := func(s place.Slot) bool { return !v.live(s.Node) }
	if errors.Is(tooFew, link.ErrUnreachable) && !slices.ContainsFunc(spec.Pack.Placement, isDown) {
		return tooFew // only the link to a holder is broken
	}
	if shards := v.mayReturn(spec.Pack.Placement); shards > 0 && !r.cfg.Ring.Restoring() {
		for i, slot := range spec.Pack.Placement {
			if i != spec.Index && v.live(slot.Node) && !v.lost[slot.Disk] && r.cfg.Store.Reaches(ctx, spec.Pack, i) {
				shards++
			}
		}
		if shards >= spec.Pack.Geometry.K {
			return fmt.Errorf("%w; bring back the absent nodes, or remove them so that repair uses the off-ring copy", tooFew)
		}
	}
	if !r.mayWork(ctx) {
		return fmt.Errorf("%w; the off-ring copy is not used while repair is paused or the ring has no quorum", tooFew)
	}
	spec.UseFallback = true
	return r.cfg.Store.Rebuild(ctx, spec)
}
