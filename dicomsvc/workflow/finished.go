package workflow

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Most stored entries are finished, and a query for open work must not read them. So an entry's class
// starts with its state. A performed step changes that state, and a job then corrects the class.
// Queries do not depend on the job: they also read the entries of all steps in progress.
const (
	classOpen     = "o"
	classFinished = "f"
)

// The lists of performed steps, the latest first.
const (
	allPerformed = "all"
	inProgress   = "running"
)

func isFinished(word string) bool { return word == stepCompleted || word == stepDiscontinued }

func entryKey(step catalog.StepID) string { return WorklistItem{step.StudyInstanceUID, step.ID}.key() }

// entryClass returns the state of an entry, its modality, a bar and its candidate modalities.
func entryClass(s rec.Source, entry *dicom.Dataset) (string, error) {
	const steps = dicom.ScheduledProcedureStepSequence
	class := classOpen
	state, err := stateOf(s.Context, s.Catalog, entry)
	text := func(path ...dicom.Tag) string { return strings.Join(valuesAt(entry, path...), `\`) }
	if state.Final() || state == catalog.PerformedUnchanged && isFinished(text(steps, dicom.ScheduledProcedureStepStatus)) {
		class = classFinished
	}
	return class + text(steps, dicom.Modality) + "|" + text(candidatesTag), err
}

// stepsIn returns the scheduled steps that the N-CREATE of a performed step names.
func stepsIn(created *dicom.Dataset) (steps []catalog.StepID) {
	for _, item := range dicom.ItemsOf(created, dicom.ScheduledStepAttributesSequence) {
		steps = append(steps, catalog.StepID{StudyInstanceUID: item.String(dicom.StudyInstanceUID), ID: item.String(dicom.ScheduledProcedureStepID)})
	}
	return steps
}

func performedTerms(s rec.Source, created *dicom.Dataset) ([]string, error) {
	position := fmt.Sprintf("%016x", math.MaxInt64-max(s.Changed.UnixNano(), 0))
	terms := []string{rec.Listed(allPerformed, position)}
	for _, step := range stepsIn(created) {
		if state, _, err := s.Catalog.StepStatus(s.Context, step); err != nil || state == catalog.PerformedInProgress && step.ID != "" {
			return append(terms, rec.Listed(inProgress, position)), err
		}
	}
	return terms, nil
}

// skipFinished narrows a search of entries to those that may be open.
func (s *search) skipFinished(ctx context.Context, waiting map[catalog.StepID]catalog.PerformedState) error {
	for step, state := range waiting {
		if !state.Final() {
			s.also = append(s.also, entryKey(step))
		}
	}
	for row, err := range performedTable.Select(ctx, s.svc.cfg.Ring.Records(), rec.Selection{Prefixes: []string{inProgress}}) {
		if errors.Is(err, rec.ErrNoIndex) {
			return nil
		} else if err != nil {
			return err
		}
		created, err := decodeSet(row.Body)
		if err != nil {
			return err
		}
		for _, step := range stepsIn(created) {
			s.also = append(s.also, entryKey(step))
		}
	}
	keep := s.keep
	s.keep = func(class string) bool { return strings.HasPrefix(class, classOpen) && keep(class) }
	return nil
}

// A classifier corrects the classes of the entries that performed steps name.
type classifier struct {
	*Service
	seen uint64 // the last work event that it has handled
}

func (c *classifier) step(ctx context.Context) error {
	if !c.cfg.Ring.Records().Indexed(catalog.WorkScheduled) {
		return nil
	}
	events, _, err := c.cfg.Catalog.WorkEvents(ctx, c.seen, classifyAtOnce)
	if err != nil || len(events) == 0 {
		return err
	}
	if events[0].Number > c.seen+1 { // the feed has dropped some
		if err := c.checkOpen(ctx); err != nil {
			return err
		}
	}
	keys := map[string]bool{}
	for _, e := range events {
		if e.Performed == "" {
			continue
		}
		messages, err := c.cfg.Catalog.Performed(ctx, e.Performed)
		if status.IsNotFound(err) {
			continue
		} else if err != nil {
			return err
		}
		for _, step := range messages[0].Steps {
			keys[entryKey(step)] = true
		}
	}
	if err = c.classify(ctx, keys); err == nil {
		c.seen = events[len(events)-1].Number
	}
	return err
}

// checkOpen looks for finished steps among the entries up to today that count as open.
func (c *classifier) checkOpen(ctx context.Context) error {
	keys, open := map[string]bool{}, rec.Selection{Prefixes: []string{byClass + classOpen}, High: c.today()}
	for row, err := range worklistTable.Select(ctx, c.cfg.Ring.Records(), open) {
		if errors.Is(err, rec.ErrNoIndex) {
			break // the job that indexes the records reads their states itself
		} else if err != nil {
			return err
		}
		study, id, _ := strings.Cut(row.Key, "/")
		state, _, err := c.cfg.Catalog.StepStatus(ctx, catalog.StepID{StudyInstanceUID: study, ID: id})
		if state.Final() {
			keys[row.Key] = true
		}
		if err == nil && len(keys) == classifyAtOnce {
			err = c.classify(ctx, keys)
			clear(keys)
		}
		if err != nil {
			return err
		}
	}
	return c.classify(ctx, keys)
}

func (c *classifier) classify(ctx context.Context, keys map[string]bool) error {
	var changes []rec.Change
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		some, err := worklistTable.Rewrap(ctx, c.cfg.Ring.Records(), key)
		if err != nil {
			return err
		}
		changes = append(changes, some...)
	}
	return c.cfg.Ring.Records().Apply(ctx, changes...)
}

// latestPerformed yields the stored performed steps that a scope covers, at least the latest most.
func (svc *Service) latestPerformed(ctx context.Context, s *scope, most int) iter.Seq2[catalog.PerformedStep, error] {
	return func(yield func(catalog.PerformedStep, error) bool) {
		for row, err := range performedTable.Select(ctx, svc.cfg.Ring.Records(), rec.Selection{Prefixes: []string{allPerformed}}) {
			if errors.Is(err, rec.ErrNoIndex) {
				svc.cfg.Catalog.PerformedSteps(ctx)(yield)
				return
			}
			var covered bool
			var messages []catalog.PerformedMessage
			if err == nil {
				covered, err = s.coversPerformed(ctx, row.Key)
			}
			if covered {
				messages, err = svc.cfg.Catalog.Performed(ctx, row.Key)
			}
			if status.IsNotFound(err) || err == nil && !covered {
				continue
			}
			step := catalog.PerformedStep{SOPInstanceUID: row.Key}
			for _, m := range messages {
				if step.State = max(step.State, m.State); m.Number == 1 {
					step.First = m.At
				}
				if m.Create {
					step.Steps = m.Steps
				}
			}
			if most--; !yield(step, err) || most <= 0 {
				return
			}
		}
	}
}
