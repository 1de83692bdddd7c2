package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// This file holds the checks that refuse a Rewind in which moved series meet an erasure.

// backupLag exceeds the time between two states of a backup.
const backupLag = time.Minute

func tooEarly(why string, at time.Time) error {
	return fmt.Errorf("%s, so going back could lose images or undo the erasure; choose a time after %s, or restore without --at",
		why, at.UTC().Add(backupLag).Format(time.RFC3339))
}

// ownerErased returns when an erasure since the earlier catalog was about the patient of a study, or
// the zero time. It counts an erasure that had to keep some of that patient's studies. An unfinished
// one lasts until now.
func (w *Rewind) ownerErased(study string) (erased time.Time, _ error) {
	_, patient, err := w.patientOf(study)
	if at, person := w.erasedID(patient); person && at.After(w.Then) {
		return at, err
	} else if w.RequestsAbout == nil || len(w.ongoing) == 0 || err != nil {
		return erased, err
	}
	ids, err := w.RequestsAbout(patient)
	for _, id := range ids {
		if i := slices.IndexFunc(w.ongoing, func(r *RequestRecord) bool { return r.ID == id }); i >= 0 {
			if at := cmp.Or(w.ongoing[i].Ended, w.s.now); at.After(erased) {
				erased = at
			}
		}
	}
	return erased, err
}

// checkMoves refuses to go back to a time at which an erased patient had a series that has moved on
// since. The series would be erased, return to that patient, or be shown where neither catalog has it.
func (w *Rewind) checkMoves(ctx context.Context) error {
	var number uint64
	var latest time.Time
	err := w.eachCorrection(ctx, func(old, last *CorrectionRecord) error {
		homes, err := w.homesOf(old, last)
		for _, home := range homes {
			erased, failed := w.ownerErased(home)
			isGone := home != last.stored && w.Erased(home)
			isTangled, at := isGone || !erased.IsZero(), cmp.Or(last.UndoneAt, last.At)
			if isTangled && !isGone && erased.Before(at) { // a time after the erasure will do
				at = erased
			}
			if isTangled && !at.Before(latest) {
				number, latest = last.Number, at
			}
			err = firstError(err, failed)
		}
		return err
	})
	if number == 0 || err != nil {
		return err
	}
	return tooEarly(fmt.Sprintf("correction %d moved images of a patient or a study that has been erased since", number), latest)
}

// homesOf returns the studies in which the earlier catalog may have what a changed move concerns. It
// leaves out those for which separateErased repeats the move or its undo.
func (w *Rewind) homesOf(old, move *CorrectionRecord) (homes []string, _ error) {
	isNew, isEnded := old == nil && !move.Undone(), old != nil && !old.Undone() && move.Undone()
	stored := cmp.Or(move.stored, move.Study)
	switch {
	case isNew && move.Kind == MoveSeries:
		homes = []string{stored, move.Study}
	case isEnded && move.Image && move.original.study != "" && move.original.study != stored:
		return []string{move.original.study}, nil
	case isNew && move.Kind == MoveStudy, isEnded && move.Kind == MoveSeries && move.Series == "":
	default:
		return nil, nil
	}
	made, err := w.s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, stored))
	for _, r := range made {
		isApart := r.Series != "" && move.Series != "" && r.Series != move.Series && !r.Image && !move.Image
		if r.Kind == MoveSeries && !r.Undone() && r.stored == stored && r.ID != move.ID && !isApart {
			homes = append(homes, r.ToUID)
		}
	}
	return homes, err
}

// checkRemains refuses to give images back to an erased patient. That patient's study can outlast the
// erasure, because it stores series that were moved to others.
func (w *Rewind) checkRemains(uid string) error {
	if moved, err := w.n.hasMoved(uid); !moved || err != nil {
		return err
	}
	at, err := w.ownerErased(uid)
	if at.IsZero() || err != nil {
		return err
	}
	return tooEarly("a study of an erased patient stores series of other patients", at)
}

// checkGone refuses to erase a moved series that the newest catalog still has.
func (w *Rewind) checkGone(part Removal) error {
	left, err := w.n.members(&part)
	if len(left) == 0 || err != nil {
		return err
	}
	at := w.Then
	for _, r := range w.ongoing {
		if ended := cmp.Or(r.Ended, w.s.now); ended.After(at) {
			at = ended
		}
	}
	return tooEarly("a study of an erased patient showed a series that belongs to another", at)
}
