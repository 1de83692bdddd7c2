package restore

import (
	"context"
	"errors"
	"maps"
	"slices"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
)

// copySample is how many packs each count looks up in the off-ring copy one by one.
const copySample = 100

// count finds the studies that the nodes which are back cannot give. It reads only the images that
// reinstate takes in.
func (v *survey) count(ctx context.Context, r *Report) error {
	v.cold = nil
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
	if r.OnlyInCopy += r.Unlisted; r.Unlisted > 0 {
		r.problem("Packs that only the off-ring copy has, and that the catalog cannot take in yet: %d. Remove the nodes that will not return.", r.Unlisted)
	}
	if v.cold != nil {
		r.problem("The off-ring copy has packs in cold storage, which cannot be read: %v.", v.cold)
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
		if copied, err := v.isCopied(ctx, p, r.OnlyInCopy); err != nil {
			return err
		} else if copied {
			r.OnlyInCopy++
		} else {
			lose(p)
		}
	}
	return nil
}

// isCopied reports whether the off-ring copy has a pack. found counts those that it had so far. The
// first ones are a random sample that shows a cold or vanished copy. One listing covers the rest.
func (v *survey) isCopied(ctx context.Context, p *catalog.Pack, found int) (has bool, err error) {
	if found >= copySample && v.copied == nil {
		v.copied, err = v.cfg.Copier.WholePacks(ctx)
	}
	if has = found >= copySample && v.copied[p.ID]; has || err != nil {
		return has, err
	}
	if has, err = v.cfg.Copier.HasPack(ctx, p); errors.Is(err, bucket.ErrCold) {
		v.cold = err
		return true, nil
	}
	return has, err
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
