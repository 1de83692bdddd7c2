package offsite

import (
	"cmp"
	"context"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// This file keeps released functions that Osteon itself no longer calls.

// CopyBack makes the missing and damaged shards of this node during a restore, and records the
// result in the status. A running node needs no such call, because its scrubber does that work.
func (c *Copier) CopyBack(ctx context.Context) (failed error) {
	if c.to() == nil || !c.cfg.Ring.Restoring() {
		return nil
	}
	back := BackStatus{Looked: c.cfg.Now()}
	refill := func(p *catalog.Pack, i int) bool {
		err := c.cfg.Store.Refill(ctx, erasure.RebuildSpec{
			Pack: retrieve.ShardsOf(p), Index: i, Disk: p.Placement[i].Disk, Root: p.Roots[i], Generation: p.Generation,
		}, c.sources(bulkAheadBytes))
		if failed = cmp.Or(failed, err); err != nil {
			back.Left, back.Failed = back.Left+1, back.Failed+1
		}
		return err == nil
	}
	isOwn := func(s place.Slot) bool { return s.Node == c.self && c.cfg.Store.Keeps(s.Disk) }
	if c.cfg.OfferDamaged != nil {
		c.cfg.OfferDamaged(func(id place.PackID, i int) bool {
			p, err := c.cfg.Catalog.Pack(ctx, id)
			return err == nil && i < len(p.Placement) && isOwn(p.Placement[i]) && refill(p, i)
		})
	}
	for p, err := range c.cfg.Catalog.AllPacks(ctx) {
		if err != nil {
			return err
		}
		for i, slot := range p.Placement {
			if isOwn(slot) && !c.cfg.Store.Reaches(ctx, retrieve.ShardsOf(p), i) {
				refill(p, i)
			}
		}
	}
	c.note(func(s *Status) { s.Back = back })
	return failed
}
