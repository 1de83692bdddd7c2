package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// This file holds the checks that refuse a Rewind in which moves or deletions meet an erasure.

// backupLag exceeds the time between two states of a backup.
const backupLag = time.Minute

const whyDeleted = "images of a patient were deleted, and that patient's erasure is incomplete"

// refuse notes that the Rewind cannot go back beyond a time. The latest such time counts, so that the
// admin needs only one more try.
func (w *Rewind) refuse(why string, at time.Time) {
	if w.refusal == nil || !at.Before(w.refusedAt) {
		w.refusedAt = at
		w.refusal = fmt.Errorf("%s, so going back could lose images or undo the erasure; choose a time after %s, or restore without --at",
			why, at.UTC().Add(backupLag).Format(time.RFC3339))
	}
}

// ownerErased returns when an erasure since the earlier catalog was about the patient of a study, or
// the zero time. It counts an erasure that had to keep some of that patient's studies. An unfinished
// one lasts until now.
func (w *Rewind) ownerErased(study string) (erased time.Time, _ error) {
	named, patient, err := w.patientOf(study)
	at, person := w.erasedID(patient)
	if person && (w.mayBeSince(at) || at.Equal(w.Then) && len(w.ongoing) > 0) { // dates can tie; see ringtime.go
		return at, err
	} else if w.RequestsAbout == nil || len(w.ongoing) == 0 || err != nil {
		return erased, err
	}
	owners, err := w.ownersSince(study, named)
	for _, owner := range owners {
		for _, id := range w.RequestsAbout(owner) {
			if at := w.ongoing[id]; at.After(erased) {
				erased = at
			}
		}
	}
	return erased, err
}

// noteOwners fills w.givenTo. It counts a correction that was made and undone since, because an
// erasure may have been requested in between.
func (w *Rewind) noteOwners(ctx context.Context) error {
	w.givenTo = map[string][]PatientKey{}
	return w.eachCorrection(ctx, func(old, last *CorrectionRecord) error {
		if old == nil && (last.Kind == MergePatient || last.Kind == MoveStudy) {
			target := string(last.target())
			w.givenTo[target] = append(w.givenTo[target], last.To)
		}
		return nil
	})
}

// ownersSince returns every ID that a study may have had since the earlier catalog. named is the ID
// in its images.
func (w *Rewind) ownersSince(study string, named PatientKey) (owners []PatientKey, _ error) {
	next, given := []PatientKey{named}, w.givenTo[string(appendStudyTarget(nil, study))]
	moves, err1 := w.s.rulings().moves(study)
	kept, err2 := w.n.rulings().moves(study)
	for _, r := range moves {
		isNew := slices.Contains(given, r.To) // separateErased may have repeated it
		if !isNew && slices.ContainsFunc(kept, func(k *CorrectionRecord) bool { return k.ID == r.ID }) {
			next = nil // that move has stood all the time
		}
		next = append(next, r.To)
	}
	next = append(next, given...)
	err := firstError(err1, err2)
	for seen := make(map[PatientKey]bool); len(next) > 0 && err == nil; next = next[1:] {
		p := next[0]
		if seen[p] {
			continue
		}
		target := appendPatientTarget(nil, p)
		owners, seen[p], next = append(owners, p), true, append(next, w.givenTo[string(target)]...)
		var made []*CorrectionRecord
		made, err = w.s.rulings().of(target)
		for _, r := range made {
			if r.Kind == MergePatient {
				next = append(next, r.To)
			}
		}
	}
	return owners, err
}

// checkMoves refuses to go back to a time at which an erased patient had a series that has moved on
// since. The series would be erased, return to that patient, or be shown where neither catalog has it.
func (w *Rewind) checkMoves(ctx context.Context) error {
	return w.eachCorrection(ctx, func(old, last *CorrectionRecord) error {
		homes, err := w.homesOf(old, last)
		for _, home := range homes {
			at, failed := w.ownerErased(home)
			if home != last.stored && w.Erased(home) {
				at = cmp.Or(last.UndoneAt, last.At)
			}
			if err = firstError(err, failed); !at.IsZero() {
				w.refuse(fmt.Sprintf("correction %d moved images of a patient or a study that has been erased since", last.Number), at)
			}
		}
		return err
	})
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

// checkRemains refuses to give deleted images back to an erased patient. That patient's study can
// outlast the erasure, because it is held or stores series that were moved to others. An incomplete
// erasure also leaves no mark that would keep a deleted study away. last is nil for such a study.
func (w *Rewind) checkRemains(old, last *studyRow) error {
	at, err := w.ownerErased(old.uid)
	if at.IsZero() || err != nil {
		return err
	}
	moved, err1 := w.n.hasMoved(old.uid)
	lost, err2 := w.hasLostVersions(Removal{Study: old.uid})
	switch {
	case moved && (lost || last == nil || old.instances > last.instances):
		w.refuse("a study of an erased patient stores series of other patients", at)
	case lost || last == nil:
		w.refuse(whyDeleted, at)
	}
	return firstError(err1, err2)
}

// checkMovedOut does the same for the series that a study stores, and that other studies showed.
func (w *Rewind) checkMovedOut(stored string) error {
	if moved, err := w.s.hasMoved(stored); !moved || err != nil {
		return err
	}
	all, err := w.s.seriesIn(stored, "")
	for _, series := range all {
		home, err1 := w.s.rulings().home(seriesName{stored, series.uid})
		isGone, err2 := w.isErasedStudy(home) // erase then removes the series
		if err = firstError(err, err1, err2); home == stored || isGone || err != nil {
			continue
		}
		at, err1 := w.ownerErased(home)
		if err = err1; at.IsZero() || err != nil {
			continue
		}
		lost, err2 := w.hasLostVersions(Removal{Study: stored, Series: series.uid})
		if err = err2; lost {
			w.refuse(whyDeleted, at)
		}
	}
	return err
}

// hasLostVersions reports whether a part of a study had a version that the newest catalog lacks.
func (w *Rewind) hasLostVersions(part Removal) (bool, error) {
	members, err := w.s.members(&part)
	for _, m := range members {
		if kept, err := w.n.version(m.in.Version); kept == nil || kept.limbo || err != nil {
			return err == nil, err
		}
	}
	return false, err
}

// checkGone refuses to erase a moved series that the newest catalog still has.
func (w *Rewind) checkGone(part Removal) error {
	left, err := w.n.members(&part)
	if len(left) == 0 || err != nil {
		return err
	}
	at := w.Then
	for _, ended := range w.ongoing {
		if ended.After(at) {
			at = ended
		}
	}
	w.refuse("a study of an erased patient showed a series that belongs to another", at)
	return nil
}
