package curate

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// The change feed does not show an undo for a patient without studies, and the node that took the
// undo may stop before it has called its hook. So each undo is proposed with a note, which stays in
// the catalog until the leader has handled it.

// undonePatient returns the survivor of a merge, or the patient of a patient's correction.
func undonePatient(r *catalog.CorrectionRecord) (_ catalog.PatientKey, ok bool) {
	if r.Kind == catalog.MergePatient {
		return r.To, true
	}
	return r.Patient, r.Kind == catalog.CorrectPatient
}

// undoNotes returns the commands to propose with the undo of r. Before edition 6 there are none,
// because an older leader would never remove them.
func undoNotes(c *catalog.Catalog, r *catalog.CorrectionRecord) []catalog.Command {
	if _, ok := undonePatient(r); !ok || !c.Reached(catalog.EditionRecords) {
		return nil
	}
	// The log index keeps the note of a refused attempt apart from that of a later one.
	return []catalog.Command{setting.Undone.Key(fmt.Sprintf("%x/%d", r.ID, c.Applied())).Put(true)}
}

// FollowUndos calls follow for the undos that were not followed yet, with the patients that AfterUndo
// describes. If follow fails, a later call at any node repeats that undo. The others go on.
func FollowUndos(ctx context.Context, s *Service, now time.Time, follow func(catalog.PatientKey) error) (first error) {
	var removals []catalog.Command
	for note, err := range setting.Undone.Each(ctx, s.catalog) {
		if err != nil {
			return err
		}
		r, err := notedUndo(ctx, s.catalog.Reader, note.ID)
		if r != nil {
			if now.Sub(r.UndoneAt).Abs() < undoHookTime {
				continue
			}
			if patient, _ := undonePatient(r); patient.ID != "" { // an erasure empties it
				err = follow(patient)
			}
		}
		if first = cmp.Or(first, err); err != nil {
			continue
		}
		if removals = append(removals, note.Remove()); len(removals) == undoNotesAtOnce {
			break
		}
	}
	if len(removals) == 0 {
		return first
	}
	return cmp.Or(first, s.decide(ctx, s.cfg.Ring.AsNode(), removals...))
}

// notedUndo returns the correction of a note, or nil if the catalog does not have it as undone.
func notedUndo(ctx context.Context, c *catalog.Reader, note string) (*catalog.CorrectionRecord, error) {
	text, _, _ := strings.Cut(note, "/")
	id, err := hex.DecodeString(text)
	if err != nil || len(id) != 16 {
		return nil, fmt.Errorf("%w note of an undo: %q", catalog.ErrMalformed, note)
	}
	r, err := c.Correction(ctx, [16]byte(id))
	if status.IsNotFound(err) || err == nil && !r.Undone() {
		return nil, nil
	}
	return r, err
}
