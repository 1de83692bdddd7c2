package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file refuses an undo that would change nothing.

// refuseIdleUndo returns status.ErrConflict if undoing the corrections of one decision would change
// nothing. The first is the one that the person named. Those in undone count as undone already.
func refuseIdleUndo(ctx context.Context, s *Service, together []*catalog.CorrectionRecord, undone map[[16]byte]bool) (refusal error) {
	for i, r := range together {
		why, err := whyIdle(ctx, s, r, undone)
		if why == "" || err != nil {
			return err
		}
		refusal = cmp.Or(refusal, fmt.Errorf("%w: undoing correction %d would change nothing, because %s", status.ErrConflict, r.Number, why))
		if i == 0 && r.Kind == catalog.MoveStudy && !r.Undone() { // the named study would stay where it is
			break
		}
	}
	return refusal
}

func whyIdle(ctx context.Context, s *Service, r *catalog.CorrectionRecord, undone map[[16]byte]bool) (string, error) {
	const minute = "2006-01-02 15:04 MST"
	if r.Undone() {
		return "it was undone at " + r.UndoneAt.In(time.UTC).Format(minute), nil
	}
	switch by, isDeleted, err := catalog.Overtaken(ctx, s.catalog.Reader, r, undone); {
	case err != nil:
		return "", err
	case isDeleted:
		return "its images were deleted since", nil
	case by != nil:
		return fmt.Sprintf("the later correction %d (%s, %s) has replaced it; undo that one first", by.Number, by.Kind, by.At.In(time.UTC).Format(minute)), nil
	}
	// An unreadable header may have other values, so it leaves the undo to the person.
	if repeats, _ := catalog.OnlyRepeats(ctx, s.catalog.Reader, r, undone, func(l catalog.Located) (catalog.CompleteStudy, error) {
		return readingOf(s, l.Instance.StudyInstanceUID).values(ctx, l)
	}); repeats {
		return "the values that it sets were there before it; to change them, make a new correction", nil
	}
	return "", ctx.Err()
}

// twinsOf returns the corrections in force that made has repeated directly. Neither could be undone alone.
func twinsOf(ctx context.Context, c *catalog.Reader, made *catalog.CorrectionRecord) (twins []*catalog.CorrectionRecord, _ error) {
	if made.Undone() || made.Ahead || !slices.Contains([]catalog.CorrectionKind{catalog.CorrectPatient, catalog.CorrectStudy, catalog.CorrectSeries}, made.Kind) {
		return nil, nil
	}
	all, err := catalog.CorrectionsNaming(ctx, c, made.Patient, made.Study)
	for _, r := range slices.Backward(all) {
		if r.Number >= made.Number || r.Undone() || r.Kind != made.Kind || r.Patient != made.Patient || r.Study != made.Study || r.Series != made.Series {
			continue
		} else if r.Ahead || r.IsAutomatic() || !setsTheSame(&r.Correction, &made.Correction) {
			break
		}
		twins = append(twins, r)
	}
	return twins, err
}

// refuseIdleRestore returns status.ErrConflict if a restore would end no rejection.
func refuseIdleRestore(ctx context.Context, c *catalog.Catalog, what Removal) error {
	why, err := catalog.WhyNothingToRestore(ctx, c, what)
	if status.IsNotFound(err) {
		return status.ErrNoStudy
	} else if why != "" {
		return fmt.Errorf("%w: there is nothing to restore, because %s", status.ErrConflict, why)
	}
	return err
}
