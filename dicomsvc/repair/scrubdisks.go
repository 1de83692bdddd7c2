package repair

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/load"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// A ScrubDeadline says whether a node can read all its shards within ScrubPolicy.Every.
type ScrubDeadline struct {
	// Rate is ScrubPolicy.Rate. Needed is the lowest Rate that meets the deadline on a node without
	// clients, and NeededBusy on one that always has some.
	Rate, Needed, NeededBusy int64
	// Behind is how far the round lags behind its schedule although the node has been reading for
	// long. It is 0 for a small lag.
	Behind time.Duration
}

// Deadline returns the outlook of the round. It reads neither the catalog nor a disk.
func (p *Scrubber) Deadline() ScrubDeadline {
	now, every := p.cfg.Now(), p.cfg.Policy.Every
	p.mu.Lock()
	defer p.mu.Unlock()
	var bytes int64
	for _, held := range p.held {
		bytes += held
	}
	d := ScrubDeadline{Rate: p.cfg.Policy.Rate, Needed: rateFor(bytes, every)}
	d.NeededBusy = d.Needed * flow.BusyShare
	if lag := p.lag(now); lag > every/scrubLateShare && !p.readingSince.IsZero() && now.Sub(p.readingSince) > scrubLateAfter {
		d.Behind = lag
	}
	return d
}

func rateFor(bytes int64, within time.Duration) int64 {
	return int64(math.Ceil(float64(bytes) / max(1, within.Seconds())))
}

// lag returns how long ago the next part fell due, by the round's schedule or by its own age. The
// caller holds mu.
func (p *Scrubber) lag(now time.Time) time.Duration {
	part := slices.IndexFunc(p.read[:], p.cursor.Started.After)
	if part < 0 {
		return 0
	}
	every := p.cfg.Policy.Every
	return max(now.Sub(p.cursor.Started)-every/patrolParts*time.Duration(part), now.Sub(p.read[part])-every)
}

// keepWeighing runs beside the readers, because a round that is too slow can stay in one part for
// days.
func (p *Scrubber) keepWeighing(ctx context.Context) {
	for pause := scrubLook; load.Pause(ctx, pause) == nil; {
		began := p.cfg.Now()
		p.cfg.Ring.Jobs().Report(ctx, "plan the rate of scrubbing", p.weigh(ctx))
		pause = load.IdlePause(p.cfg.Now().Sub(began), scrubLookMax)
	}
}

// weigh notes the bytes on each disk of this node.
func (p *Scrubber) weigh(ctx context.Context) error {
	loads, err := catalog.DiskLoads(ctx, p.cfg.Catalog.Reader)
	if err != nil {
		return err
	}
	held := map[place.DiskID]int64{}
	for slot, l := range loads {
		if slot.Node == p.self && p.store.Keeps(slot.Disk) {
			held[slot.Disk] += l.Bytes
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = held
	return nil
}

// diskRate returns the bytes a second to read from a disk. It is negative, for no limit but the
// node's, if the round was asked for or is late.
func (p *Scrubber) diskRate(disk place.DiskID) int64 {
	now, every := p.cfg.Now(), p.cfg.Policy.Every
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hurry || p.lag(now) > every/patrolParts {
		return -1
	}
	return max(scrubDiskRateMin, scrubHeadroom*rateFor(p.held[disk], every))
}

// readPacks checks and repairs the shards that some packs have here, with one reader for each disk.
func (p *Scrubber) readPacks(ctx context.Context, packs []*catalog.Pack, round uint64) error {
	shards := map[place.DiskID][]shardOf{}
	for _, pack := range packs {
		for i, slot := range pack.Placement {
			if slot.Node == p.self && !(plant.Is(plant.PatrolStopsShort) && i == len(pack.Placement)-1) {
				shards[slot.Disk] = append(shards[slot.Disk], shardOf{pack.ID, i})
			}
		}
	}
	var readers sync.WaitGroup
	failures := make(chan error, len(shards))
	for disk, list := range shards {
		readers.Go(func() { // ends with its list, the round or ctx
			if err := p.readDisk(ctx, disk, list, round); err != nil {
				failures <- err
			}
		})
	}
	readers.Wait()
	close(failures)
	if err := <-failures; err != nil || len(packs) == 0 {
		return err
	}
	last := packs[len(packs)-1]
	return p.inRound(round, func() {
		p.cursor.Pack, p.cursor.Encode, p.cursor.Updated = last.ID, last.Encode, p.cfg.Now()
	})
}

func (p *Scrubber) readDisk(ctx context.Context, disk place.DiskID, shards []shardOf, round uint64) error {
	own := p.cfg.Meter.Scheduler().Pace(p.cfg.Now)
	pace := func(n int64) error {
		p.mendDue(ctx) // damage that a client has met does not wait for the round
		if err := own.Wait(ctx, n, func() flow.Rates { return flow.Steady(max(0, p.diskRate(disk))) }); err != nil {
			return err
		}
		return p.pace.Wait(ctx, n, func() flow.Rates { return flow.Yielding(p.cfg.Policy.Rate) })
	}
	for _, key := range shards {
		pack, err := p.wanted(ctx, key) // the shard may have moved since it was listed
		if err != nil {
			return err
		}
		if pack == nil {
			continue
		}
		good, err := p.Verify(ctx, pack, key.index, pace)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			p.put(ctx, key, err)
		}
		err = p.inRound(round, func() {
			if p.cursor.Checked++; !good {
				p.cursor.Bad++
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// inRound calls change under mu, or returns errNewRound.
func (p *Scrubber) inRound(round uint64, change func()) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cursor.Round != round {
		return errNewRound
	}
	change()
	return nil
}

// holding calls f while it holds a token of the semaphore.
func holding(ctx context.Context, semaphore chan struct{}, f func() error) error {
	select {
	case semaphore <- struct{}{}:
		defer func() { <-semaphore }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
