package backlog

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	// exactItemsMax is how many waiting items a read goes through while the ring works off a backlog:
	// about two seconds of work.
	exactItemsMax = 32768
	// draftBatch is how many items are added to a draft at once.
	draftBatch = 1024
	// draftEvery is the shortest pause between two updates of the draft in the background.
	draftEvery = time.Second
)

// draftView answers reads while the pending set overflows. It keeps a catalog.Draft that has all
// waiting items. On an island the catalog stands still, so the draft only grows, and every answer
// is exact. When the ring applies entries again, each draft is out of date at once:
//
//   - A read that names studies or instances gets the present catalog plus their items. See
//     ofSubject for the exceptions.
//   - Another search waits for a new draft if at most exactItemsMax items wait. Otherwise it uses
//     the last draft, which has this node's new arrivals but not the latest log entries.
//   - A retrieval by patient or series always waits for a new draft: it must miss no study.
type draftView struct {
	pending *pendingSet
	catalog *catalog.Catalog
	now     func() time.Time

	building *semaphore.Weighted // held while a new draft is made; taken before turn
	turn     *semaphore.Weighted // guards what follows

	current *draft // nil: none
	closed  bool
}

type draft struct {
	*catalog.Draft
	began      uint64 // generation of the pending set when the catalog was copied
	generation uint64 // up to which it has been given items
}

func (v *draftView) init(pending *pendingSet, cat *catalog.Catalog, now func() time.Time) {
	v.pending, v.catalog, v.now = pending, cat, now
	v.building, v.turn = semaphore.NewWeighted(1), semaphore.NewWeighted(1)
}

// run keeps the draft up to date while the pending set overflows, so that reads find little to do.
// It works at most half of the time.
func (v *draftView) run(ctx context.Context, jobs *job.Runner) {
	const name = "index waiting instances"
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.pending.overflow.opened:
		}
		for rest := draftEvery; load.Pause(ctx, rest) == nil && v.pending.overflows(); {
			began := v.now()
			r, err := v.exact(ctx)
			rest = max(draftEvery, v.now().Sub(began))
			if jobs.Report(ctx, name, err); err == nil {
				r.Close()
			} else {
				rest = max(rest, readAgainAfter)
			}
		}
		jobs.Forget(name)
	}
}

// reader returns a reader for a subject, which may be empty. The caller closes it.
func (v *draftView) reader(ctx context.Context, about Subject) (*catalog.Reader, error) {
	r, err := v.extended(ctx, false)
	switch most := v.pending.exactLimit(); {
	case r != nil || err != nil:
	case about.isNamed():
		r, err = v.ofSubject(ctx, about, most)
	case !about.Outline && v.pending.size() > most:
		r, err = v.extended(ctx, true)
	}
	if r == nil && err == nil {
		r, err = v.exact(ctx)
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: the instances that wait here for the catalog cannot be listed; ask another node: %w", status.ErrUnavailable, err)
	}
	return r, err
}

// ofSubject returns a reader of the present catalog and the items of a subject, with those that
// moves connect with it. It also has the first item of each other study of the same patients,
// because those may put a study in question. It returns nil if these are more than most instances.
func (v *draftView) ofSubject(ctx context.Context, about Subject, most int) (*catalog.Reader, error) {
	waiting := v.pending.snapshot(0) // before the catalog's, as in rebuildOverlay
	defer waiting.close()
	present, err := v.catalog.With(nil)
	if err != nil {
		return nil, err
	}
	defer present.Close()
	if about.Studies, err = catalog.SourcesOf(ctx, present, about.Studies...); err != nil {
		return nil, err
	}
	items, fits, err := waiting.itemsOf(about, most)
	if !fits {
		return nil, err
	}
	unsettled, err := catalog.UnsettledAround(ctx, present, append(studiesOf(items), about.Studies...), about.Instances)
	if err != nil {
		return nil, err
	}
	if len(unsettled) > 0 {
		if items, fits, err = waiting.itemsOf(Subject{Studies: append(unsettled, studiesOf(items)...)}, most); !fits {
			return nil, err
		}
	}
	patients, err := patientIDs(ctx, present, about.Studies, items)
	if err != nil {
		return nil, err
	}
	if items, fits, err = waiting.withStudiesOf(patients, items, most); !fits {
		return nil, err
	}
	return present.Extend(items)
}

// patientIDs returns the Patient IDs of some studies and items, with those that merges connect with
// them. It leaves out placeholders, which name nobody.
func patientIDs(ctx context.Context, r *catalog.Reader, studies []string, items []catalog.AddItem) (map[string]bool, error) {
	keys := map[catalog.PatientKey]bool{}
	for i := range items {
		keys[items[i].PatientKey] = true
	}
	for _, uid := range append(studiesOf(items), studies...) {
		claim, err := r.Claim(ctx, uid)
		if err != nil && !status.IsNotFound(err) {
			return nil, err
		}
		keys[claim.Patient] = true
	}
	ids := map[string]bool{}
	for key := range keys {
		if catalog.PlaceholderID(key.ID) {
			continue
		}
		merged, err := r.MergedKeys(ctx, key)
		if err != nil {
			return nil, err
		}
		for _, k := range merged {
			ids[k.ID] = true
		}
	}
	return ids, nil
}

// extended gives the current draft the new arrivals and returns its reader. It returns nil if there
// is no draft, or if the catalog has moved on and the caller does not accept that.
func (v *draftView) extended(ctx context.Context, acceptOld bool) (*catalog.Reader, error) {
	if err := v.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer v.turn.Release(1)
	d := v.current
	isUsable := func() bool { return d != nil && (acceptOld || d.Applied() >= v.catalog.Applied()) }
	if !isUsable() {
		return nil, nil
	}
	arrivals := v.pending.snapshot(d.generation)
	defer arrivals.close()
	if !isUsable() { // an arrival may have been applied, and left the pending set, just now
		return nil, nil
	}
	if err := d.add(ctx, arrivals); err != nil {
		if ctx.Err() == nil {
			v.replace(nil)
		}
		return nil, err
	}
	return d.Reader()
}

// exact returns a reader that has all that this node knew at the call. It makes a new draft if
// necessary; callers who wait meanwhile share that.
func (v *draftView) exact(ctx context.Context) (*catalog.Reader, error) {
	generation, applied := v.pending.now(), v.catalog.Applied()
	if err := v.building.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer v.building.Release(1)
	if r, err := v.extended(ctx, false); r != nil || err != nil {
		return r, err
	}
	if r, err := v.madeSince(ctx, generation, applied); r != nil || err != nil {
		return r, err
	}
	d, err := v.build(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.turn.Acquire(ctx, 1); err != nil {
		d.Close()
		return nil, err
	}
	defer v.turn.Release(1)
	v.replace(d)
	if v.closed {
		defer v.replace(nil)
	}
	return d.Reader()
}

// madeSince returns a reader of the current draft if that is no older than a generation of the
// pending set and an index of the log, else nil.
func (v *draftView) madeSince(ctx context.Context, generation, applied uint64) (*catalog.Reader, error) {
	if err := v.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer v.turn.Release(1)
	if d := v.current; d != nil && d.began >= generation && d.Applied() >= applied {
		return d.Reader()
	}
	return nil, nil
}

// build makes a draft of the present. The items are taken before the catalog is copied: one that
// is applied in between is in both, never in neither.
func (v *draftView) build(ctx context.Context) (*draft, error) {
	waiting := v.pending.snapshot(0)
	defer waiting.close()
	copied, err := v.catalog.NewDraft()
	if err != nil {
		return nil, err
	}
	d := &draft{Draft: copied, began: waiting.generation}
	if err := d.add(ctx, waiting); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// add gives the draft the items of a snapshot. After an error it may have some of them.
func (d *draft) add(ctx context.Context, waiting *pendingSnapshot) error {
	var batch []catalog.AddItem
	for e, err := range waiting.all {
		if err == nil {
			err = ctx.Err()
		}
		if err == nil && len(batch) == draftBatch {
			err, batch = d.Add(batch), batch[:0]
		}
		if err != nil {
			return err
		}
		batch = append(batch, *e.Item)
	}
	if len(batch) > 0 {
		if err := d.Add(batch); err != nil {
			return err
		}
	}
	d.generation = waiting.generation
	return nil
}

// replace makes d the current draft; turn is held.
func (v *draftView) replace(d *draft) {
	if v.current != nil {
		v.current.Close() // the catalog logs a failure
	}
	v.current = d
}

// expire removes the draft once the pending set fits into memory again.
func (v *draftView) expire() {
	if !v.pending.overflows() && v.turn.TryAcquire(1) {
		defer v.turn.Release(1)
		v.replace(nil)
	}
}

// close removes the draft for good.
func (v *draftView) close() {
	_ = v.turn.Acquire(context.Background(), 1) // fails only when its context ends
	defer v.turn.Release(1)
	v.closed = true
	v.replace(nil)
}
