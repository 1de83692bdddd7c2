package cluster

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"osteon/dicomsvc/load"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/raft/catalog"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	// demandWeeks is how far back the arrivals count, and demandSamples how many packs are read.
	demandWeeks   = 3
	demandSamples = 2048
	// demandKept is how long one measurement serves, unless the archive grows by a tenth.
	demandKept = 5 * time.Minute
	// heldKept is that time for the bytes on each disk, while room is short. Repair turns free bytes
	// into held ones. A node with an old figure would expect others to take shards that they refuse.
	heldKept = 10 * time.Second
)

// measuredDemand is the last measurement.
type measuredDemand struct {
	mu sync.Mutex // held over a measurement, so that callers share it

	room.Demand
	at        time.Time
	last      uint32 // the number of the last pack
	hasIntake bool   // PerDay was measured since
	failed    error

	heldAt  time.Time
	heldFor time.Duration // heldKept, or longer if the measurement is slow
}

// Reserve returns the room that background work must leave at each of the nodes. It follows from
// the catalog, so all nodes agree on it, also after a restore. A failed measurement must not stop
// repair: it is reported as a job's failure, and the last one stays in force.
func (v *View) Reserve(ctx context.Context, nodes []place.Node) room.Reserve {
	d := v.demand
	d.mu.Lock()
	defer d.mu.Unlock()
	err := v.measureDemand(ctx, false)
	reserve, isAmple := d.Largest(nodes)
	if !isAmple {
		err = v.measureDemand(ctx, true)
		reserve = d.Reserve(nodes, room.Strongest(nodes, v.Survive(), v.SurviveByRules()...))
	}
	v.Jobs().Report(ctx, "measure the daily intake", err)
	return reserve
}

// Demand returns the measurement from which Reserve follows.
func (v *View) Demand(ctx context.Context) (room.Demand, error) {
	v.demand.mu.Lock()
	defer v.demand.mu.Unlock()
	err := v.measureDemand(ctx, true)
	return v.demand.Demand, err
}

// measureDemand renews an old measurement. The caller holds its lock.
func (v *View) measureDemand(ctx context.Context, withIntake bool) error {
	d, cat, now := v.demand, v.cfg.Catalog.Reader, orStill(v.cfg.Now)()
	last, err := cat.LastPack(ctx)
	if err == nil && (now.Sub(d.at).Abs() >= demandKept || last-d.last > d.last/10) {
		d.at, d.last, d.hasIntake = now, last, false
		d.failed = d.measureHeld(ctx, cat, orStill(v.cfg.Now))
	} else if err == nil && withIntake && now.Sub(d.heldAt).Abs() >= d.heldFor {
		err = d.measureHeld(ctx, cat, orStill(v.cfg.Now))
	}
	if withIntake && !d.hasIntake {
		d.hasIntake, d.failed = true, errors.Join(d.failed, d.measureIntake(ctx, cat))
	}
	if ctx.Err() != nil { // the next caller must not inherit this one's error
		d.at = time.Time{}
	}
	return errors.Join(err, d.failed)
}

func (d *measuredDemand) measureHeld(ctx context.Context, r *catalog.Reader, now func() time.Time) error {
	d.heldAt = now()
	loads, err := catalog.DiskLoads(ctx, r)
	d.heldFor = load.IdlePause(now().Sub(d.heldAt), heldKept)
	if err != nil {
		return err
	}
	d.Held = map[place.DiskID]int64{}
	for slot, held := range loads {
		d.Held[slot.Disk] += held.Bytes
	}
	return nil
}

func (d *measuredDemand) measureIntake(ctx context.Context, r *catalog.Reader) error {
	perDay, age, err := arrivals(ctx, r)
	if err == nil {
		d.PerDay, d.Age = perDay, age
	}
	return err
}

// arrivals estimates the stored bytes of new studies in a day. A pack counts by the date of its
// study, so a reseal is no arrival.
func arrivals(ctx context.Context, r *catalog.Reader) (perDay int64, oldest time.Duration, err error) {
	now, err1 := r.Time(ctx)
	last, err2 := r.LastPack(ctx)
	err = errors.Join(err1, err2)
	firstIn := func(after, to int) *catalog.Pack {
		for p, failed := range r.PacksBetween(ctx, uint32(after), uint32(to)) {
			err = errors.Join(err, failed)
			return p
		}
		return nil
	}
	old := sort.Search(int(last), func(after int) bool {
		p := firstIn(after, int(last))
		return p == nil || now.Sub(p.SealedAt) < demandWeeks*week
	})
	var weeks [demandWeeks]int64
	if old > 0 {
		oldest = demandWeeks * week
	}
	step := (int(last)-old)/demandSamples + 1
	for after := old; after < int(last) && err == nil; after += step {
		p := firstIn(after, after+1)
		if p == nil {
			continue
		}
		study, failed := r.Study(ctx, p.Study)
		if errors.Is(failed, catalog.ErrNotFound) {
			continue
		} else if failed != nil {
			return 0, 0, failed
		}
		age := max(0, now.Sub(study.Last))
		if oldest = max(oldest, age); age < demandWeeks*week {
			weeks[age/week] += int64(step) * p.StreamBytes
		}
	}
	return usualDay(weeks, oldest), oldest, err
}

// usualDay returns a day of the middle week, which ignores one burst or holiday. An archive that is
// too young for that gets its mean.
func usualDay(weeks [demandWeeks]int64, age time.Duration) int64 {
	if age >= demandWeeks*week {
		slices.Sort(weeks[:])
		return weeks[demandWeeks/2] / int64(week/day)
	}
	var sum int64
	for _, bytes := range weeks {
		sum += bytes
	}
	return sum / int64(max(1, age/day))
}
