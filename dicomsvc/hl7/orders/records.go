package orders

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	rec "osteon/dicomsvc/internal/record"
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

func isStepKey(key string) bool { return strings.HasPrefix(key, stepPrefix) }

var stepTable = rec.Register(rec.Kind[*step]{
	Number: catalog.WorkOrder, Name: "orders", Holds: isStepKey,
	Rules: rec.Rules{
		Identity: rec.FollowsMerges, Erasure: rec.GoesWithPerson, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Decode: decodeStep,
	Encode: func(s *step) (rec.Row, error) { return rec.JSON(stepKey(s.ID), s.base, stepIndex(s.Site, s.due()), s) },
	Envelope: func(from rec.Source, s *step) (rec.Envelope, error) {
		return rec.Envelope{
			Patients: []catalog.PatientKey{s.patient()}, Studies: []string{s.Study}, Since: s.First, Expires: s.due().Add(kept),
			Terms: []string{changeTerm(from.Changed)},
		}, nil
	},
	Parts: func(from rec.Source, s *step) (removals []rec.Change, err error) {
		for _, h := range append(s.hashes(), patientHash(s.patient())) {
			number, err := numberTable.Load(from.Context, from.Catalog, numberKey(h, s.ID))
			if err != nil {
				return nil, err
			}
			removals = append(removals, numberTable.Remove(number.Key, number.Base))
		}
		return removals, nil
	},
	// The step's worklist entry may have changed since the erasure, and would pass for a new one.
	BeforeErasure: func(from rec.Source, s *step) ([]rec.Change, error) {
		entry, err := from.Catalog.Record(from.Context, catalog.WorkScheduled, s.Study+"/"+s.StepID)
		if entry.Number == 0 || !s.listed() {
			return nil, err
		}
		return []rec.Change{rec.Removal(entry)}, nil
	},
})

// A number has its own expiry, because its step may have other numbers by now.
var numberTable = rec.Register(rec.Plain(rec.Kind[rec.Row]{
	Number: catalog.WorkOrder, Name: "numbers of orders", Holds: func(key string) bool { return !isStepKey(key) },
	Rules: rec.Rules{
		Identity: rec.NamesNobody, Erasure: rec.GoesWithMain, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.Carried,
	},
	Envelope: func(from rec.Source, _ rec.Row) (rec.Envelope, error) {
		return rec.Envelope{Expires: from.Changed.Add(kept)}, nil
	},
	Needed: func(from rec.Source, r rec.Row) (bool, error) {
		_, key, _ := strings.Cut(r.Key, "/")
		step, err := from.Catalog.Record(from.Context, catalog.WorkOrder, key)
		return step.Number != 0, err
	},
}))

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

// reload replaces the changed steps that the catalog has otherwise, and reports whether it did.
func (b *book) reload(ctx context.Context) (replaced bool, err error) {
	for _, s := range b.changed {
		stored, err := b.catalog.Record(ctx, catalog.WorkOrder, stepKey(s.ID))
		if err != nil {
			return false, err
		}
		if stored.Number <= s.base || bytes.Equal(stored.Body, stepTable.Put(s).Record().Body) {
			continue
		}
		now, err := decodeStep(stored)
		if err != nil {
			return false, err
		}
		*s, replaced = *now, true
	}
	return replaced, nil
}

// puts returns the changes that store the book's steps. A step's numbers come before the step, so
// a crash cannot leave a step that no message finds.
func (b *book) puts(ctx context.Context) (puts []rec.Change, err error) {
	for _, s := range b.changed {
		for _, h := range append(s.hashes(), patientHash(s.patient())) {
			_, err := b.catalog.Work(ctx, catalog.WorkOrder, numberKey(h, s.ID))
			if errors.Is(err, catalog.ErrNotFound) {
				puts = append(puts, numberTable.Put(rec.Row{Key: numberKey(h, s.ID), Index: numberIndex(h), Body: []byte(numberBody)}))
			} else if err != nil {
				return nil, err
			}
		}
		puts = append(puts, stepTable.Put(s))
	}
	return puts, nil
}
