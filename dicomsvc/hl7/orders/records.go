package orders

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

const stepPrefix = "step/"

// numberBody is the body of a record that leads from a number to a step.
const numberBody = `{"version":1}`

func stepKey(id string) string         { return stepPrefix + id }
func numberKey(hash, id string) string { return hash + "/" + stepKey(id) }
func numberIndex(hash string) string   { return "number/" + hash + "/" }

func siteIndex(site string) string { return stepPrefix + hash(site) + "/" }

func stepIndex(site string, due time.Time) string {
	return siteIndex(site) + due.UTC().Format("20060102150405")
}

// stepsUnder returns the IDs of the steps that have the number with this hash.
func stepsUnder(ctx context.Context, r *catalog.Reader, hash string) (ids []string, err error) {
	for record, err := range r.WorkBetween(ctx, catalog.WorkOrder, numberIndex(hash), numberIndex(hash)) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, strings.TrimPrefix(record.Key, numberKey(hash, "")))
	}
	return ids, nil
}

// puts returns the changes that store the book's steps. A step's numbers come before the step, so
// a crash cannot leave a step that no message finds.
func (b *book) puts(ctx context.Context) (puts []catalog.PutWork, err error) {
	for _, s := range b.changed {
		for _, h := range append(s.hashes(), patientHash(s.patient())) {
			_, err := b.catalog.Work(ctx, catalog.WorkOrder, numberKey(h, s.ID))
			if errors.Is(err, catalog.ErrNotFound) {
				puts = append(puts, catalog.PutWork{Key: numberKey(h, s.ID), Index: numberIndex(h), Body: []byte(numberBody)})
			} else if err != nil {
				return nil, err
			}
		}
		body, err := json.Marshal(s)
		if err != nil {
			return nil, fmt.Errorf("encode order record: %w", err)
		}
		puts = append(puts, catalog.PutWork{Key: stepKey(s.ID), Base: s.base, Index: stepIndex(s.Site, s.due()), Body: body})
	}
	return puts, nil
}

// propose makes changes to records of kind WorkOrder, and waits until the local catalog has them.
// It returns the first refusal.
func (svc *Service) propose(ctx context.Context, by catalog.Principal, puts []catalog.PutWork) error {
	if len(puts) == 0 {
		return nil
	}
	commands := make([]catalog.Command, len(puts))
	for i, put := range puts {
		put.Kind = catalog.WorkOrder
		if _, err := io.ReadFull(svc.cfg.Rand, put.Change[:]); err != nil {
			return fmt.Errorf("name a change: %w", err)
		}
		commands[i] = put
	}
	results, index, err := svc.cfg.Catalog.Do(ctx, by, commands...)
	if err == nil {
		err = svc.cfg.Catalog.WaitApplied(ctx, index)
	}
	for _, result := range results {
		if err == nil {
			err = result.Err()
		}
	}
	return err
}

// Run keeps the patients of the entries current and removes old steps, until ctx ends. Only the
// leader does the work.
func (svc *Service) Run(ctx context.Context) {
	var sweeping sync.WaitGroup
	sweeping.Go(func() { svc.runSweeps(ctx) })
	defer sweeping.Wait()
	for range cluster.Ticks(ctx, forgetEvery) {
		if !svc.cfg.Ring.Leads() {
			continue
		}
		now, err := svc.cfg.Ring.Time(ctx)
		if err == nil {
			err = svc.forget(ctx, now.Add(-kept))
		}
		if err != nil && ctx.Err() == nil {
			svc.cfg.Log.Warn("old orders not removed, will be tried again", "err", err)
		}
	}
}

// forget removes the steps that were due before a time, and then the numbers that lead nowhere.
func (svc *Service) forget(ctx context.Context, before time.Time) error {
	limit := before.UTC().Format("20060102150405")
	err := svc.removeWhere(ctx, stepPrefix, func(record catalog.WorkRecord) (bool, error) {
		return record.Index[strings.LastIndexByte(record.Index, '/')+1:] < limit, nil
	})
	if err != nil {
		return err
	}
	return svc.removeWhere(ctx, "number/", func(record catalog.WorkRecord) (bool, error) {
		if !record.At.Before(before.Add(kept / 2)) {
			return false, nil // its step may be about to be written
		}
		_, key, _ := strings.Cut(record.Key, "/")
		_, err := svc.cfg.Catalog.Work(ctx, catalog.WorkOrder, key)
		if errors.Is(err, catalog.ErrNotFound) {
			return true, nil
		}
		return false, err
	})
}

// removeWhere removes the records whose index begins with prefix and for which old reports true.
func (svc *Service) removeWhere(ctx context.Context, prefix string, old func(catalog.WorkRecord) (bool, error)) error {
	var removals []catalog.PutWork
	for record, err := range svc.cfg.Catalog.WorkBetween(ctx, catalog.WorkOrder, prefix, prefix) {
		if err != nil {
			return err
		}
		if remove, err := old(record); err != nil {
			return err
		} else if remove {
			removals = append(removals, catalog.PutWork{Key: record.Key, Base: record.Number})
		}
	}
	for batch := range slices.Chunk(removals, forgetAtOnce) {
		if err := svc.propose(ctx, svc.cfg.Ring.AsSystem(), batch); err != nil && !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
	return nil
}
