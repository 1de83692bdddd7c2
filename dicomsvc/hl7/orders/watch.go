package orders

import (
	"cmp"
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// No message announces a correction that a person makes or undoes. The leader learns of it from the
// change feed and from the notes of undos, and updates that patient's entries. A slow sweep covers
// gaps in the feed, and the time before edition 6.

// Run keeps the patients of the entries current and removes old steps, until ctx ends.
func (svc *Service) Run(ctx context.Context) {
	w := &watcher{Service: svc}
	watch := job.Job{Name: "update patients on the worklist", Every: watchEvery, Step: func(ctx context.Context) (err error) {
		if svc.cfg.Ring.Leads() {
			err = cmp.Or(w.readFeed(ctx), svc.followUndos(ctx), w.sweepSome(ctx))
		} else {
			*w = watcher{Service: svc}
		}
		return cmp.Or(err, svc.followChanged(ctx))
	}}
	prepare := job.Job{Name: "prepare waiting orders for the worklist", Every: prepareEvery, Step: svc.prepare}
	svc.cfg.Ring.Run(ctx, append(svc.cfg.Ring.Records().Upkeep(), watch, prepare)...)
}

// PatientChanged has Run update the entries of a patient, and of those who were ever merged with it.
func (svc *Service) PatientChanged(patient catalog.PatientKey) { svc.changed.Store(patient, true) }

// followChanged handles the calls of PatientChanged. One patient's error does not hold up the others.
func (svc *Service) followChanged(ctx context.Context) (first error) {
	var patients []catalog.PatientKey
	for key := range svc.changed.Range {
		patients = append(patients, key.(catalog.PatientKey))
	}
	for _, patient := range patients {
		svc.changed.Delete(patient)
		if err := svc.followFamily(ctx, patient); err != nil {
			first = cmp.Or(first, err)
			svc.PatientChanged(patient)
		}
	}
	return first
}

func (svc *Service) followUndos(ctx context.Context) error {
	if svc.cfg.Undos == nil {
		return nil
	}
	return svc.cfg.Undos(ctx, svc.followFamily)
}

func (svc *Service) followFamily(ctx context.Context, patient catalog.PatientKey) error {
	merged, err := svc.cfg.Catalog.MergedKeys(ctx, patient)
	if err != nil {
		return err
	}
	family := []catalog.PatientKey{patient}
	for _, key := range merged {
		corrections, err := catalog.CorrectionsNaming(ctx, svc.cfg.Catalog.Reader, key)
		if err != nil {
			return err
		}
		for _, c := range corrections {
			if c.Kind == catalog.MergePatient && c.Undone() {
				family = append(family, c.Patient, c.To)
			}
		}
	}
	return svc.follow(ctx, svc.cfg.Ring.AsSystem(), family, func(catalog.PatientKey) (bool, error) { return false, nil })
}

// A watcher is the leader's progress.
type watcher struct {
	*Service
	position uint64 // in the change feed
	sweep    sweep
	// The last sweep began at this time and index of the log, before or after edition 6.
	began     time.Time
	applied   uint64
	finalized bool
}

func (w *watcher) readFeed(ctx context.Context) (err error) {
	if w.position == 0 {
		last, err := w.cfg.Catalog.LastChange(ctx)
		if err != nil {
			return err
		}
		w.position = last - min(last, changesAgain)
	}
	w.position, _, err = job.Follow(ctx, w.cfg.Catalog.Reader, w.position, job.Follower{
		Pages: watchPages,
		Gap:   func(uint64) error { w.began = time.Time{}; return nil },
		Page: func(changes []catalog.ChangeEntry) error {
			for _, c := range changes {
				if c.Kind != catalog.ChangeCorrected {
					continue
				}
				if claim, err := w.cfg.Catalog.Claim(ctx, c.StudyInstanceUID); err == nil {
					w.PatientChanged(claim.Named)
				} else if !status.IsNotFound(err) {
					return err
				}
			}
			return nil
		},
	})
	return err
}

// sweepSome continues the sweep, or begins one if it is due.
func (w *watcher) sweepSome(ctx context.Context) error {
	now, applied, finalized := w.cfg.Now(), w.cfg.Catalog.Applied(), w.cfg.Catalog.Reached(catalog.EditionRecords)
	every, steps := sweepEvery, sweepSteps
	if !finalized {
		every, steps = earlySweepEvery, earlySweepSteps
	}
	due := applied != w.applied && now.Sub(w.began).Abs() >= every
	if finalized != w.finalized || due && len(w.sweep.sites) == 0 {
		w.sweep, w.began, w.applied, w.finalized = w.newSweep(now.Add(-sweepBack)), now, applied, finalized
	}
	return w.advance(ctx, &w.sweep, steps)
}

// A sweep refreshes the open steps that are due from a time on, site by site.
type sweep struct {
	from       time.Time
	sites      []string // those that are not finished
	index, key string   // of the last step that it read at the first of these sites
}

func (svc *Service) newSweep(from time.Time) sweep {
	p := sweep{from: from}
	for _, n := range svc.cfg.Ring.Nodes() {
		if !slices.Contains(p.sites, string(n.Site)) {
			p.sites = append(p.sites, string(n.Site))
		}
	}
	return p
}

// advance takes a sweep over some more steps. It leaves a step that fails to followChanged.
func (svc *Service) advance(ctx context.Context, p *sweep, steps int) (first error) {
	for ; len(p.sites) > 0; p.sites, p.index, p.key = p.sites[1:], "", "" {
		low := cmp.Or(p.index, stepIndex(p.sites[0], p.from))
		for record, err := range svc.cfg.Catalog.WorkBetween(ctx, catalog.WorkOrder, low, siteIndex(p.sites[0])) {
			if err != nil || steps == 0 {
				return cmp.Or(first, err)
			}
			if record.Index == p.index && record.Key <= p.key {
				continue
			}
			p.index, p.key, steps = record.Index, record.Key, steps-1
			s, err := decodeStep(record)
			if err == nil && !s.State.final() {
				if err = svc.refresh(ctx, svc.cfg.Ring.AsSystem(), s, false); err != nil {
					svc.PatientChanged(s.patient())
				}
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}
