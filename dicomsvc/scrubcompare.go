package dicomsvc

import (
	"context"
	"errors"
	"fmt"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
)

// errBehind: the catalog here may lack what the ring has decided.
var errBehind = errors.New("not known whether the catalog is behind")

// compare holds the catalog against the disk both ways: a shard that belongs here and is missing is mended, one that the ring does
// not know is put into quarantine.
func (p *patrol) compare(ctx context.Context) error {
	a := p.archive
	var last place.PackID
	for more := true; more; {
		packs, err := a.catalog.PacksAfter(ctx, last, scrubPage)
		if err != nil {
			return err
		}
		for _, pack := range packs {
			last = pack.ID
			for i, slot := range pack.Placement {
				if slot.Node != a.cfg.Self || !a.store.Keeps(slot.Disk) {
					continue
				}
				has, err := a.store.HasShard(slot.Disk, pack.Encode, i)
				if err == nil && !has {
					_, err = p.attend(ctx, pack, i, p.making(ctx, pack, i))
				}
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if err != nil {
					p.put(ctx, shardOf{pack.ID, i}, err)
				}
			}
		}
		more = len(packs) == scrubPage
	}
	for first := range patrolParts {
		if err := p.strays(ctx, byte(first)); err != nil {
			return err
		}
	}
	return p.expire(ctx)
}

// making returns what holds back the making of a missing shard: the pace of repair, so that a disk that was replaced fills as fast as
// the shards of a lost node are made elsewhere.
func (p *patrol) making(ctx context.Context, pack *catalog.Pack, missing int) func(n int64) error {
	a := p.archive
	live := map[place.NodeID]bool{}
	for _, n := range a.cfg.Topology() {
		live[n.ID] = n.Live
	}
	plan := packPlan{margin: -pack.Geometry.K, away: 1, hurt: true, moves: []place.Move{{}}}
	for i, slot := range pack.Placement {
		if i != missing && live[slot.Node] {
			plan.margin++
		}
	}
	boost := boostOf(&plan)
	return func(n int64) error {
		p.mendDue(ctx)
		return a.repairs.pace.wait(ctx, int(n), boost)
	}
}

// strays puts the shards whose encode the ring does not know into quarantine. They are what a sealer wrote after its encode
// was given up, or what a disk from elsewhere brought along.
func (p *patrol) strays(ctx context.Context, first byte) error {
	files, err := p.archive.store.Shards(first)
	if err != nil {
		return err
	}
	unknown, err := p.unknown(ctx, files)
	if err != nil {
		return err
	}
	if err := p.misplaced(ctx, files); err != nil {
		return err
	}
	for _, name := range unknown {
		err := p.archive.store.Quarantine(name, "unknown")
		if errors.Is(err, shard.ErrNotFound) {
			continue // collected meanwhile
		}
		if err != nil {
			return err
		}
		p.archive.meter.Stats().ShardsQuarantined.Add(1)
		p.archive.cfg.Log.Warn("shard of an unknown encode put into quarantine", "encode", name.Encode, "shard", name.Index)
	}
	return nil
}

// misplaced tells repair of shards that the catalog has elsewhere than on the disk where they lie: a disk that was away while they were
// made again elsewhere brought them back, or the node ended while it moved them from one disk to another.
func (p *patrol) misplaced(ctx context.Context, files []erasure.ShardFile) error {
	a := p.archive
	if len(a.store.Disks()) < 2 {
		return nil
	}
	for _, f := range files {
		e, err := a.catalog.Encode(ctx, f.Encode)
		if isNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if e.State != catalog.EncodeSealed || f.Index >= len(e.Placement) {
			continue // whoever seals or collects it looks after it
		}
		if slot := e.Placement[f.Index]; slot.Node != a.cfg.Self || slot.Disk != f.Disk {
			a.repairs.noteStray(shardName{f.Encode, f.Index}, stray{pack: e.Pack, generation: e.Generation})
		}
	}
	return nil
}

// unknown returns those of the shards whose encode has no record although the catalog here has caught up with the ring: an encode is
// recorded before its first byte is written. errBehind when it cannot catch up now.
func (p *patrol) unknown(ctx context.Context, names []erasure.ShardFile) ([]erasure.ShardFile, error) {
	names, err := p.unrecorded(ctx, names)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	if catchUp := p.archive.cfg.CatchUp; catchUp != nil && !plant.Is(plant.QuarantinedWhileBehind) {
		soon, cancel := context.WithTimeout(ctx, freshPatience)
		defer cancel()
		if err := catchUp(soon); err != nil {
			return nil, fmt.Errorf("%w: %w", errBehind, err)
		}
	}
	return p.unrecorded(ctx, names)
}

func (p *patrol) unrecorded(ctx context.Context, names []erasure.ShardFile) (out []erasure.ShardFile, err error) {
	for _, name := range names {
		_, err := p.archive.catalog.Encode(ctx, name.Encode)
		if isNotFound(err) {
			out = append(out, name)
		} else if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// expire deletes what has been in quarantine for long and is still unknown to the ring.
func (p *patrol) expire(ctx context.Context) error {
	a := p.archive
	kept, err := a.store.Quarantined()
	if err != nil {
		return err
	}
	for _, k := range kept {
		if a.cfg.Now().Sub(k.At) < a.cfg.Scrub.Keep {
			break // the oldest come first
		}
		unknown, err := p.unknown(ctx, []erasure.ShardFile{{Name: shard.Name{Encode: k.Encode, Index: k.Index}}})
		if err != nil {
			return err
		}
		if len(unknown) == 0 {
			continue
		}
		if err := a.store.Discard(k); err != nil {
			return err
		}
		a.cfg.Log.Info("shard in quarantine deleted", "encode", k.Encode, "shard", k.Index, "since", k.At)
	}
	return nil
}

// putBack looks in quarantine for a shard that belongs here after all, and reports whether it has its place again.
func (p *patrol) putBack(encode place.EncodeID, index int) bool {
	kept, err := p.archive.store.Quarantined()
	for i := len(kept) - 1; err == nil && i >= 0; i-- {
		if k := kept[i]; k.Encode == encode && k.Index == index {
			err = p.archive.store.PutBack(k)
			if err == nil {
				return true
			}
		}
	}
	if err != nil {
		p.archive.cfg.Log.Error("shard not put back from quarantine", "encode", encode, "shard", index, "err", err)
	}
	return false
}
