package workflow

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Unassigned is the Scheduled Station AE Title of a step that any station may perform. A query
// for one station finds such a step, and the answer names that station.
const Unassigned = "UNASSIGNED"

// An Overlay adds what HL7 messages say to the stored worklist. Its methods need no quorum.
type Overlay interface {
	// Waiting returns the entries that acknowledged orders will add or replace. A nil data set
	// stands for an entry that they will remove. The caller changes nothing in the result.
	Waiting(ctx context.Context) (map[WorklistItem]*dicom.Dataset, error)
	// Follow updates the patient attributes of an entry after merges and updates of the patient.
	Follow(ctx context.Context, entry *dicom.Dataset) error
}

// SetOverlay makes all later reads of the worklist use o.
func (svc *Service) SetOverlay(o Overlay) { svc.overlay.Store(&o) }

// waitingEntries returns the overlay's changes, ordered by index. A removal has no body.
func (svc *Service) waitingEntries(ctx context.Context) ([]catalog.WorkRecord, error) {
	o := svc.overlay.Load()
	if o == nil {
		return nil, nil
	}
	entries, err := (*o).Waiting(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	records := make([]catalog.WorkRecord, 0, len(entries))
	for item, set := range entries {
		record := catalog.WorkRecord{Kind: catalog.WorkScheduled, Key: item.key()}
		if set != nil {
			if record.Body, err = encodeSet(set); err != nil {
				return nil, err
			}
			record.Index = stepOf(set).String(dicom.ScheduledProcedureStepStartDate)
		}
		records = append(records, record)
	}
	slices.SortFunc(records, compareRecords)
	return records, nil
}

func compareRecords(a, b catalog.WorkRecord) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Key, b.Key))
}

func stepOf(entry *dicom.Dataset) *dicom.Dataset {
	return entry.Get(dicom.ScheduledProcedureStepSequence).Items[0]
}

// scheduled yields the stored entries between two dates and all waiting entries, by date.
func (svc *Service) scheduled(ctx context.Context, low, high string) iter.Seq2[catalog.WorkRecord, error] {
	return func(yield func(catalog.WorkRecord, error) bool) {
		// The waiting entries are read first, so that one that is applied meanwhile is not missed.
		waiting, err := svc.waitingEntries(ctx)
		if err != nil {
			yield(catalog.WorkRecord{}, err)
			return
		}
		replaced := map[string]bool{}
		for _, record := range waiting {
			replaced[record.Key] = true
		}
		waiting = slices.DeleteFunc(waiting, func(r catalog.WorkRecord) bool { return r.Body == nil })
		for record, err := range svc.cfg.Catalog.WorkBetween(ctx, catalog.WorkScheduled, low, high) {
			if err != nil {
				yield(record, fmt.Errorf("%w: %w", status.ErrResources, err))
				return
			}
			for ; len(waiting) > 0 && compareRecords(waiting[0], record) < 0; waiting = waiting[1:] {
				if !yield(waiting[0], nil) {
					return
				}
			}
			if !replaced[record.Key] && !yield(record, nil) {
				return
			}
		}
		for _, record := range waiting {
			if !yield(record, nil) {
				return
			}
		}
	}
}

// scheduledItem returns one entry, waiting or stored. It returns nil if there is none.
func (svc *Service) scheduledItem(ctx context.Context, item WorklistItem) (*catalog.WorkRecord, error) {
	waiting, err := svc.waitingEntries(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(waiting, func(r catalog.WorkRecord) bool { return r.Key == item.key() })
	switch {
	case at < 0:
		return svc.work(ctx, catalog.WorkScheduled, item.key())
	case waiting[at].Body == nil:
		return nil, nil
	}
	return &waiting[at], nil
}

// present returns an entry as a caller sees it: with the patient's current attributes, and
// assigned to the given station if it has none. station may be empty.
func (svc *Service) present(ctx context.Context, body []byte, station string) ([]byte, error) {
	entry, err := decodeSet(body)
	if err != nil {
		return nil, err
	}
	if o := svc.overlay.Load(); o != nil {
		if err := (*o).Follow(ctx, entry); err != nil {
			return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
		}
	}
	if step := stepOf(entry); station != "" && step.String(dicom.ScheduledStationAETitle) == Unassigned {
		step.SetStrings(dicom.ScheduledStationAETitle, station)
	}
	return encodeSet(entry)
}

// storedKeys returns the keys for the attributes that present leaves alone, and the one station
// that the query names, if any. Matching these keys first saves most entries from being decoded.
func storedKeys(keys []catalog.Key) (stored []catalog.Key, station string) {
	const patientGroup = 0x0010
	for _, k := range keys {
		if k.Tag.Group() == patientGroup {
			continue
		}
		if k.Tag == dicom.ScheduledProcedureStepSequence {
			at := slices.IndexFunc(k.Item, func(k catalog.Key) bool { return k.Tag == dicom.ScheduledStationAETitle })
			if at >= 0 {
				if title := strings.TrimSpace(onlyValue(k.Item[at])); !strings.ContainsAny(title, `*?"`) {
					station = title
				}
				k.Item = slices.Delete(slices.Clone(k.Item), at, at+1)
			}
		}
		stored = append(stored, k)
	}
	return stored, station
}
