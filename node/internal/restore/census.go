package restore

import (
	"context"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
)

// recentSeal is the age up to which a pack may well have missed the off-ring copy. Each count looks
// for these, so that an admin learns of them at the start of a long restore.
const recentSeal = 30 * time.Minute

// count finds the studies that the nodes which are back cannot give. It reads only the images that
// reinstate takes in.
func (v *survey) count(ctx context.Context, r *Report) error {
	lost := map[string]bool{}
	var missing []lostPack
	lose := func(p *catalog.Pack) { missing = append(missing, lostPack{p.ID, p.Study, p.SealedAt}) }
	for last, more := (place.PackID{}), true; more; {
		packs, err := v.cat.PacksAfter(ctx, last, page/4)
		if err == nil {
			err = v.countPacks(ctx, packs, r, lose)
		}
		if err != nil {
			return err
		}
		if more = len(packs) > 0; more {
			last = packs[len(packs)-1].ID
		}
	}
	if err := v.reinstate(ctx, missing, r, lost); err != nil {
		return err
	}
	due, err := v.cat.Unsealed(ctx)
	for i := 0; i < len(due) && err == nil; i++ {
		err = v.countUnsealed(ctx, due[i].Study, lost)
	}
	r.Unreadable, r.Lost = len(lost), append(r.Lost, slices.Sorted(maps.Keys(lost))[:min(len(lost), lostShown)]...)
	if r.Unreadable > 0 {
		r.problem("Studies that cannot be read whole: %d. Bring back more nodes, or have these studies sent again.", r.Unreadable)
	}
	if r.OnlyInCopy > 0 {
		r.problem("Packs that only the off-ring copy has: %d. Wait until they are copied back, and remove the nodes that will not return.", r.OnlyInCopy)
	}
	return err
}

func (v *survey) countPacks(ctx context.Context, packs []*catalog.Pack, r *Report, lose func(*catalog.Pack)) error {
	asked, have := map[place.NodeID][]shard.Name{}, map[place.EncodeID]int{}
	for _, p := range packs {
		for i, slot := range p.Placement {
			if v.nodes.back(slot.Node) {
				asked[slot.Node] = append(asked[slot.Node], shard.Name{Encode: p.Encode, Index: i})
			}
		}
	}
	for node, names := range asked {
		a, err := v.ask(ctx, node, question{Has: names})
		if err != nil {
			return err
		}
		for i, has := range a.Has {
			if has {
				have[names[i].Encode]++
			}
		}
	}
	for _, p := range packs {
		if r.Packs++; have[p.Encode] >= p.Geometry.K {
			continue
		}
		if !v.hasCopy() {
			lose(p)
		} else if r.OnlyInCopy >= page && v.state.Backup.Sub(p.SealedAt).Abs() > recentSeal {
			r.OnlyInCopy++ // a later count looks at those that have not come back
		} else if copied, err := v.cfg.Copier.HasPack(ctx, p); err != nil {
			return err
		} else if copied {
			r.OnlyInCopy++
		} else {
			lose(p)
		}
	}
	return nil
}

func (v *survey) countUnsealed(ctx context.Context, study string, lost map[string]bool) error {
	for l, err := range v.cat.Versions(ctx, study, "") {
		if err != nil {
			return err
		}
		if l.State != catalog.VersionJournalled {
			continue
		}
		o, err := v.cfg.Source.Open(ctx, retrieve.NewInstance(l))
		if err == nil {
			_, err = o.Raw().Read(make([]byte, 1))
			o.Close()
		}
		if err != nil {
			lost[study] = true
			break
		}
	}
	return ctx.Err()
}
