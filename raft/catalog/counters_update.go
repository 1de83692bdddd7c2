package catalog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"osteon/erasure/place"
)

const (
	// studyCost is the work of finding a study and its share, in rows.
	studyCost = 50
	// settleRows bounds one step of settleCounters.
	settleRows = 20_000
	// arrivalSkewMax is how far in the future an arrival may lie. A later time comes from a wrong
	// clock, and would hide all real arrivals until then.
	arrivalSkewMax = 24 * time.Hour
)

// A CountStep configures one call of CountChanges or CountOldStudies.
type CountStep struct {
	// Rows bounds the rows that the step reads. It still finishes the commit or study that it is at.
	Rows int
	// Sites returns the site of each present and former node. If that changes for a node that has
	// received instances, the count starts over. If Sites is nil, the last known sites apply.
	Sites func(context.Context) (map[place.NodeID]place.SiteID, error)
}

// CountChanges updates the counters for the studies that have changed, and reports whether more
// are waiting. Its error is ErrEdition until the ring has reached EditionCounters.
func (c *Catalog) CountChanges(ctx context.Context, step CountStep) (more bool, err error) {
	return c.runCount(ctx, step, func(r *countRun) error {
		if err := r.changes(); r.more || err != nil {
			return err
		}
		next, err := r.retimeDecided(c.retimeFrom)
		if err == nil {
			c.retimeFrom = next
		}
		return err
	})
}

// CountOldStudies is CountChanges for the packs and studies from before the counters began.
func (c *Catalog) CountOldStudies(ctx context.Context, step CountStep) (more bool, err error) {
	return c.runCount(ctx, step, func(r *countRun) error {
		if err := r.oldStudies(); r.more || err != nil {
			return err
		}
		return r.oldAbsent()
	})
}

// settleCounters counts every commit so far. Until then, notes and shares may name erased studies.
func (c *Catalog) settleCounters(ctx context.Context) (err error) {
	until, reached := c.Applied(), uint64(0)
	for more := true; more && reached < until; {
		more, err = c.runCount(ctx, CountStep{Rows: settleRows}, func(r *countRun) error {
			err := r.changes()
			reached = r.progress.note
			return err
		})
	}
	if errors.Is(err, ErrEdition) {
		return nil
	}
	return err
}

// A countRun reads one snapshot and writes one batch. Commits go on meanwhile: they add only notes
// with a higher index, which the next run finds.
type countRun struct {
	v        *view
	out      *state
	rowsMax  int
	sites    map[place.NodeID]place.SiteID
	latest   time.Time // of a credible arrival; zero without a clock
	progress counterProgress
	counted  map[string]bool
	arrived  arrivals
	gained   map[Group]int64 // studies, for each sender and station
	packs    *packTally
	more     bool
}

func (c *Catalog) runCount(ctx context.Context, step CountStep, work func(*countRun) error) (bool, error) {
	select {
	case c.counting <- struct{}{}:
		defer func() { <-c.counting }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	v, err := c.counterView(ctx)
	if err != nil {
		return false, err
	}
	defer v.close()
	r := &countRun{
		v: v, rowsMax: step.Rows,
		counted: map[string]bool{}, arrived: arrivals{}, gained: map[Group]int64{},
	}
	r.out = newState(v.shared.snapshot, c.uids, c.tables)
	defer r.out.close()
	if able, err := r.out.reached(EditionCounters); !able || err != nil {
		return false, firstError(err, ErrEdition)
	}
	if c.cfg.Now != nil {
		r.latest = c.cfg.Now().Add(arrivalSkewMax)
	}
	if r.progress, err = readCountProgress(v); err != nil {
		return false, err
	}
	if step.Sites == nil {
		r.sites = maps.Clone(r.progress.sites)
	} else if r.sites, err = step.Sites(ctx); err != nil {
		return false, err
	}
	db := v.shared.db
	batch := db.NewBatch()
	defer db.closeBatch(batch)
	if err = r.fill(batch, work); err == nil && !batch.Empty() {
		err = db.guarded(func() error { return batch.Commit(pebble.NoSync) })
	}
	// Readers of an older snapshot are right too, but they have more notes to account for.
	if err = firstError(err, c.unshare()); err != nil {
		return false, fmt.Errorf("count studies: %w", err)
	}
	return r.more, nil
}

// fill does the work, and puts its result into the batch.
func (r *countRun) fill(batch *pebble.Batch, work func(*countRun) error) error {
	for id, site := range r.progress.sites {
		if r.sites[id] != site {
			r.more = true
			anew := counterProgress{note: r.progress.note, again: r.progress.complete || r.progress.again}
			return batch.Set(keyCount(countProgress), anew.encode(), nil) // each share is then replaced
		}
	}
	before := r.progress.encode()
	var err error
	if r.packs, err = newPackTally(r.v); err != nil {
		return err
	}
	if err := firstError(work(r), r.saveArrivals(), r.packs.finish(r.v)); err != nil {
		return err
	}
	maps.Copy(r.out.writes, r.packs.rows)
	if row := r.progress.encode(); !bytes.Equal(row, before) {
		r.out.set(keyCount(countProgress), row)
	}
	return r.out.write(batch)
}

// isSpent reports whether the run must leave the next piece of work to another.
func (r *countRun) isSpent() bool {
	spent := r.v.stats.Examined + studyCost*len(r.counted) + packCost*r.packs.changes
	r.more = r.v.stats.Examined > 1 && spent > r.rowsMax
	return r.more
}

func (r *countRun) changes() error {
	if err := r.absentChanges(); r.more || err != nil {
		return err
	}
	next := keyCountNote(r.progress.note + 1)
	return r.v.walk(next, keyCount(countNote+1), func(key, row []byte) (bool, error) {
		if r.isSpent() {
			return false, nil
		}
		studies, err := decodeCountNote(row, r.noteArrival)
		for i := 0; i < len(studies) && err == nil; i++ {
			err = r.recount(studies[i])
		}
		r.progress.note = binary.BigEndian.Uint64(key[2:])
		r.out.delete(key)
		return true, firstError(err, r.takePackNote(r.progress.note))
	})
}

func (r *countRun) oldStudies() error {
	if err := r.oldPacks(); r.progress.complete || r.more || err != nil {
		return err
	}
	next := after(keyStudy(r.progress.study))
	err := r.v.walk(next, after(keyOf(tableStudy)), func(key, _ []byte) (bool, error) {
		if r.isSpent() {
			return false, nil
		}
		r.progress.study, _ = keyStringAt(key, 0)
		return true, r.recount(r.progress.study)
	})
	if !r.more {
		r.progress.study, r.progress.complete = "", true
	}
	return err
}

// recount replaces a study's share of the counters.
func (r *countRun) recount(uid string) error {
	if r.counted[uid] {
		return nil
	}
	r.counted[uid] = true
	defer r.v.keepVersions()()
	if err := r.indexPeople(uid); err != nil {
		return err
	}
	if err := r.relist(uid); err != nil {
		return err
	}
	share, err := r.measure(uid)
	if err != nil {
		return err
	}
	key, row := keyCountOf(countShare, uid), share.encode()
	stored, err := r.out.get(key)
	if err = firstError(err, r.markStudy(uid, row)); err != nil || bytes.Equal(stored, row) {
		return err
	}
	old, err := decodeStudyShare(stored)
	r.out.set(key, row)
	return firstError(err, r.add(old, -1), r.add(share, 1))
}

func (r *countRun) add(share studyShare, times int64) error {
	for g, amount := range share.groups {
		key := g.append(keyCountOf(countCounter, share.month))
		row, err := r.out.get(key)
		if err != nil {
			return err
		}
		sum, err := decodeAmount(row)
		if err != nil {
			return err
		}
		r.out.set(key, sum.plus(amount, times).encode())
		if g.Dimension == BySender || g.Dimension == ByStation {
			r.gained[g] += times
		}
	}
	return nil
}

// measure counts the instances that a study shows.
func (r *countRun) measure(uid string) (studyShare, error) {
	study, err := r.v.studyRow(uid)
	if study == nil || err != nil {
		return studyShare{}, err
	}
	share := studyShare{groups: map[Group]Amount{}}
	if day, err := time.Parse("20060102", study.date()); err == nil {
		share.month = day.Format("200601")
	}
	return share, r.v.eachShown(uid, "", func(series *seriesRow) (bool, error) {
		modality, station := Group{ByModality, series.modality}, stationGroup(series.set)
		return true, r.v.eachServed(series, nil, func(l Located, _ int32) bool {
			in := &l.Instance
			site, sender := r.sites[in.ReceivedBy], senderGroup(in)
			r.progress.sites[in.ReceivedBy] = site
			for _, g := range [...]Group{{}, modality, {BySite, string(site)}, sender, station} {
				sum := share.groups[g]
				share.groups[g] = Amount{1, sum.Instances + 1, sum.Bytes + in.Size}
			}
			r.noteArrival(sender, in.ReceivedAt)
			r.noteArrival(station, in.ReceivedAt)
			return true
		})
	})
}

func (r *countRun) isCredible(at time.Time) bool { return r.latest.IsZero() || at.Before(r.latest) }

func (r *countRun) noteArrival(g Group, at time.Time) {
	if r.isCredible(at) {
		r.arrived.note(g, at)
	}
}

func (r *countRun) saveArrivals() error {
	for g := range keySet(r.arrived, keySet(r.gained, nil)) {
		key := g.append(keyCount(countArrival))
		row, err := r.out.get(key)
		if err != nil {
			return err
		}
		source, err := decodeSourceRow(row)
		if err != nil {
			return err
		}
		if at, ok := r.arrived[g]; ok && (at.After(source.last) || !r.isCredible(source.last)) {
			source.last = at
		}
		source.studies += r.gained[g]
		if changed := source.encode(); !bytes.Equal(changed, row) {
			r.out.set(key, changed)
		}
	}
	return nil
}
