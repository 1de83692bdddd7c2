package repair

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// This file rebuilds the shards that belong on this node and have no file.

// A missingShard is small, because a node with empty disks lists millions.
type missingShard struct {
	pack   place.PackID
	day    int32 // of the study, since 1970
	index  uint16
	parity uint8 // 0 or 1
	last   uint8 // 1 for the last missing shard of its pack
}

// A Shortfall counts the packs whose shards a node has yet to rebuild in place.
type Shortfall struct {
	// Looked is when the node last counted. It is zero until the first count.
	Looked time.Time
	// Left counts the packs with a missing or damaged shard, and Failed those whose last attempt failed.
	Left, Failed int
	// Lost counts those of Failed of which the ring has too few shards.
	Lost int
	// Stranded counts the packs with too few places on live nodes. Only a restore counts them.
	Stranded int
}

// Shortfall returns the progress with missing shards.
func (p *Scrubber) Shortfall() Shortfall {
	anyDown := slices.ContainsFunc(p.cfg.Ring.Nodes(), func(n place.Node) bool { return !n.Live && !n.Vacant })
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.shortfall
	if !anyDown { // the count is as old as the download
		s.Stranded = 0
	}
	failed := map[place.PackID]bool{}
	for key, d := range p.damaged {
		if d.tries > 0 {
			failed[key.pack] = failed[key.pack] || d.beyond
		}
	}
	for _, isLost := range failed {
		if isLost {
			s.Lost++
		}
	}
	s.Failed += len(failed)
	s.Left = int(p.queued.Load()) + s.Failed
	return s
}

// findMissing adds the missing shards of a part to p.missing, and returns how many packs it has.
// During a restore it also opens each file, which ransomware may have overwritten.
func (p *Scrubber) findMissing(ctx context.Context, part int) (packs int, err error) {
	if part == 0 {
		p.missing, p.stranded = nil, 0
		p.queued.Store(0)
	}
	var restored *ringView
	if p.cfg.HasCopy() && p.cfg.Ring.Restoring() {
		restored = new(p.repairer.view())
	}
	err = p.eachBatch(ctx, part, lastBefore(part), func(batch []*catalog.Pack) error {
		packs += len(batch)
		for _, pack := range batch {
			if restored != nil && !retrieve.ShardsOf(pack).Decodable(restored.live) {
				p.stranded++
			}
			for i, slot := range pack.Placement {
				if slot.Node != p.self || !p.store.Keeps(slot.Disk) {
					continue
				}
				if has, err := p.store.HasShard(slot.Disk, pack.Encode, i); err != nil {
					p.put(ctx, shardOf{pack.ID, i}, err)
				} else if !has || restored != nil && !p.store.Reaches(ctx, retrieve.ShardsOf(pack), i) {
					p.missing = append(p.missing, missingShard{pack.ID, p.studyDay(ctx, pack), uint16(i), uint8(min(1, i/pack.Geometry.K)), 0})
				}
			}
			if n := len(p.missing) - 1; n >= 0 && p.missing[n].pack == pack.ID && p.missing[n].last == 0 {
				p.missing[n].last = 1
				p.queued.Add(1)
			}
		}
		return ctx.Err()
	})
	return packs, err
}

// studyDay returns the Study Date, because a migration or a reseal gives old studies new packs. If
// it is missing or later than the arrival, the day of the arrival counts.
func (p *Scrubber) studyDay(ctx context.Context, pack *catalog.Pack) int32 {
	s, err := p.cfg.Catalog.Study(ctx, pack.Study)
	if err != nil {
		return 0 // the day only orders the work
	}
	day := s.First
	if d, err := dicom.Decode(s.StudyAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{}); err == nil {
		if dated, err := time.Parse("20060102", d.String(dicom.StudyDate)); err == nil && dated.Before(day) {
			day = dated
		}
	}
	return int32(day.Unix() / (24 * 60 * 60))
}

// rebuildMissing empties p.missing, newest study first. All data shards come before all parity,
// which the ring can then compute without downloading the pack again. It reports whether more shards
// have failed than the list of damaged shards holds. The next search is then due after p.backoff.
func (p *Scrubber) rebuildMissing(ctx context.Context) (overflowed bool) {
	slices.SortStableFunc(p.missing, func(a, b missingShard) int {
		return cmp.Or(cmp.Compare(a.parity, b.parity), cmp.Compare(b.day, a.day))
	})
	p.mu.Lock()
	p.shortfall = Shortfall{Looked: p.cfg.Now(), Stranded: p.stranded}
	p.mu.Unlock()
	var workers errgroup.Group
	workers.SetLimit(repairsAtOnce)
	for i := 0; i < len(p.missing) && ctx.Err() == nil; i++ {
		workers.Go(func() error { // ends with its shard or ctx
			defer p.queued.Add(-int64(p.missing[i].last))
			p.rebuildOne(ctx, shardOf{p.missing[i].pack, int(p.missing[i].index)})
			return nil
		})
	}
	_ = workers.Wait() // failures are listed as damage
	p.missing = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.backoff = min(max(2*p.backoff, compareAgain), compareEvery); p.shortfall.Failed == 0 {
		p.backoff = 0
	}
	return p.backoff > 0
}

func (p *Scrubber) rebuildOne(ctx context.Context, key shardOf) {
	p.mu.Lock()
	taken := p.busy[key] || p.damaged[key] != nil && p.damaged[key].tries > 0 // mendDue retries it
	p.mu.Unlock()
	if taken {
		return
	}
	pack, err := p.wanted(ctx, key)
	if pack != nil {
		_, err = p.Verify(ctx, pack, key.index, p.making(ctx, pack, key.index))
	}
	if err != nil && ctx.Err() == nil {
		p.put(ctx, key, err)
	}
}

// awaitsTurn reports whether a parity shard is left to rebuildMissing. Other nodes report it as
// damaged when they try to rebuild the pack's data shards.
func (p *Scrubber) awaitsTurn(ctx context.Context, pack *catalog.Pack, i int) bool {
	p.mu.Lock()
	d := p.damaged[shardOf{pack.ID, i}]
	untried := d != nil && d.tries == 0
	p.mu.Unlock()
	if !p.cfg.HasCopy() || !untried || i < pack.Geometry.K || p.queued.Load() == 0 {
		return false
	}
	return !p.store.Reaches(ctx, retrieve.ShardsOf(pack), i)
}

// workInRestore only rebuilds, because the catalog may not know every file yet. It looks often,
// because the restore adds packs.
func (p *Scrubber) workInRestore(ctx context.Context) error {
	p.compared = 0
	if began := p.cfg.Now(); !began.Before(p.compareAt) {
		for part := range patrolParts {
			if _, err := p.findMissing(ctx, part); err != nil {
				return err
			}
		}
		pause := max(repairTick, surveyShare*p.cfg.Now().Sub(began))
		if p.rebuildMissing(ctx) {
			pause = p.backoff
		}
		p.compareAt = p.cfg.Now().Add(pause)
	}
	p.mendDue(ctx)
	return ctx.Err()
}
