package repair

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
)

// errBehind: the catalog here may lack what the ring has decided.
var errBehind = errors.New("not known whether the catalog is behind")

// compareIfDue begins or continues the comparison of the catalog with the disks. One that was asked
// for starts over, and does not rest.
func (p *Scrubber) compareIfDue(ctx context.Context) error {
	p.mu.Lock()
	asked := p.asked
	due := asked || !p.cfg.Now().Before(p.compareAt)
	p.asked, p.comparing = false, due
	p.mu.Unlock()
	if !due {
		return nil
	}
	most := compareAtOnce
	if asked {
		p.compared, most = 0, math.MaxInt
	}
	pause, err := p.compare(ctx, most)
	if errors.Is(err, errBehind) {
		p.compared, pause, err = 0, compareAgain, nil
	}
	p.compareAt = p.cfg.Now().Add(pause)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.comparing = false
	return err
}

// compare holds the catalog against the disks both ways, part by part. It rebuilds the missing
// shards, and then quarantines those that the ring does not know. It stops after most packs or files
// unless it has found a missing shard, and returns the time until the next call.
func (p *Scrubber) compare(ctx context.Context, most int) (pause time.Duration, err error) {
	pause = compareEvery
	for calm := 0; p.compared < 2*patrolParts; p.compared++ {
		if calm >= most && len(p.missing) == 0 {
			return min(time.Duration(calm)*compareRest, compareRestMax), nil
		}
		var seen int
		if p.compared < patrolParts {
			seen, err = p.findMissing(ctx, p.compared)
		} else if !p.cfg.Ring.Following() {
			seen, err = p.strays(ctx, byte(p.compared-patrolParts))
		}
		if err != nil {
			return 0, err
		}
		if calm += seen; p.compared == patrolParts-1 && p.rebuildMissing(ctx) {
			pause, most = p.backoff, math.MaxInt // only another comparison finds those shards again
		}
	}
	if !p.cfg.Ring.Following() {
		if err := p.expire(ctx); err != nil {
			return 0, err
		}
	}
	p.compared = 0
	return pause, nil
}

// making returns what holds back the making of a missing shard: the pace of repair, so that a disk that was replaced fills as fast as
// the shards of a lost node are made elsewhere.
func (p *Scrubber) making(ctx context.Context, pack *catalog.Pack, missing int) func(n int64) error {
	live := map[place.NodeID]bool{}
	for _, n := range p.cfg.Ring.Nodes() {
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
		return p.repairer.wait(ctx, n, boost)
	}
}

// strays puts the shards whose encode the ring does not know into quarantine. They are what a sealer wrote after its encode
// was given up, or what a disk from elsewhere brought along.
// It returns how many files it has looked at.
func (p *Scrubber) strays(ctx context.Context, first byte) (int, error) {
	files, err := p.store.Shards(first)
	if err != nil {
		return 0, err
	}
	unknown, err := p.unknown(ctx, files)
	if err != nil {
		return 0, err
	}
	if err := p.misplaced(ctx, files); err != nil {
		return 0, err
	}
	for _, name := range unknown {
		err := p.store.Quarantine(name, "unknown")
		if errors.Is(err, shard.ErrNotFound) {
			continue // collected meanwhile
		}
		if err != nil {
			return 0, err
		}
		p.cfg.Meter.Stats().ShardsQuarantined.Add(1)
		p.cfg.Log.Warn("shard unknown to the catalog was quarantined", "encode", name.Encode, "shard", name.Index)
	}
	return len(files), nil
}

// misplaced tells repair of shards that the catalog has elsewhere than on the disk where they lie: a disk that was away while they were
// made again elsewhere brought them back, or the node ended while it moved them from one disk to another.
func (p *Scrubber) misplaced(ctx context.Context, files []erasure.ShardFile) error {
	if len(p.store.Disks()) < 2 {
		return nil
	}
	for _, f := range files {
		e, err := p.cfg.Catalog.Encode(ctx, f.Encode)
		if status.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if e.State != catalog.EncodeSealed || f.Index >= len(e.Placement) {
			continue // whoever seals or collects it looks after it
		}
		if slot := e.Placement[f.Index]; slot.Node != p.self || slot.Disk != f.Disk {
			p.repairer.noteStray(shardName{f.Encode, f.Index}, stray{pack: e.Pack, generation: e.Generation})
		}
	}
	return nil
}

// unknown returns those of the shards whose encode has no record although the catalog here has caught up with the ring: an encode is
// recorded before its first byte is written. errBehind when it cannot catch up now.
func (p *Scrubber) unknown(ctx context.Context, names []erasure.ShardFile) ([]erasure.ShardFile, error) {
	names, err := p.unrecorded(ctx, names)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	if !plant.Is(plant.QuarantinedWhileBehind) {
		if err := p.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
			return nil, fmt.Errorf("%w: %w", errBehind, err)
		}
	}
	return p.unrecorded(ctx, names)
}

func (p *Scrubber) unrecorded(ctx context.Context, names []erasure.ShardFile) (out []erasure.ShardFile, err error) {
	for _, name := range names {
		_, err := p.cfg.Catalog.Encode(ctx, name.Encode)
		if status.IsNotFound(err) {
			out = append(out, name)
		} else if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// expire deletes what has been in quarantine for long and is still unknown to the ring.
func (p *Scrubber) expire(ctx context.Context) error {
	kept, err := p.store.Quarantined()
	if err != nil || len(kept) == 0 || p.cfg.Now().Sub(kept[0].At) < p.cfg.Policy.Keep {
		return err
	}
	now, err := p.cfg.Ring.Time(ctx)
	if err != nil {
		return nil // the shards stay until the ring trusts its clocks
	}
	for _, k := range kept {
		if now.Sub(k.At) < p.cfg.Policy.Keep {
			break // the oldest come first
		}
		unknown, err := p.unknown(ctx, []erasure.ShardFile{{Name: shard.Name{Encode: k.Encode, Index: k.Index}}})
		if err != nil {
			return err
		}
		if len(unknown) == 0 {
			continue
		}
		if err := p.store.Discard(k); err != nil {
			return err
		}
		p.cfg.Log.Info("shard in quarantine deleted", "encode", k.Encode, "shard", k.Index, "since", k.At)
	}
	return nil
}

// putBack looks in quarantine for a shard that belongs here after all, and reports whether it has its place again.
func (p *Scrubber) putBack(encode place.EncodeID, index int) bool {
	kept, err := p.store.Quarantined()
	for i := len(kept) - 1; err == nil && i >= 0; i-- {
		if k := kept[i]; k.Encode == encode && k.Index == index {
			err = p.store.PutBack(k)
			if err == nil {
				return true
			}
		}
	}
	if err != nil {
		p.cfg.Log.Error("restoring a shard from quarantine failed", "encode", encode, "shard", index, "err", err)
	}
	return false
}
