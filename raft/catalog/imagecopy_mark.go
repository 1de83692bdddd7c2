package catalog

import (
	"context"
	"maps"
	"slices"
)

// A double is the hidden half of a moved image: the original while the move is in force, otherwise
// the copy. One cause of its rejection marks it. Only a move or an undo ends that cause, so a double
// stays hidden when the other half is deleted.

// doubleBit is the mark in the byte of a reason, in rows and in a Reject.
const doubleBit = 0x80

func appendReason(b []byte, reason Reason, double bool) []byte {
	if double {
		reason |= doubleBit
	}
	return append(b, byte(reason))
}

func decodeReason(d *decoder) (_ Reason, double bool) {
	reason := Reason(d.byte())
	if reason == RejectedForWorklist|doubleBit {
		return RejectedForWorklist, true
	}
	return reason, false
}

func (c Reject) edition() int {
	if c.double {
		return EditionIdentity
	}
	return 1
}

func (c cause) isDouble() bool  { return c.double }
func (c causes) isDouble() bool { return slices.ContainsFunc(c, cause.isDouble) }

// unmarked returns the causes that a Restore can end.
func (c causes) unmarked() causes { return slices.DeleteFunc(slices.Clone(c), cause.isDouble) }

// hideDoubles marks instances of a study. In a full row the mark replaces the last cause.
func (s *state) hideDoubles(study string, uids []string) error {
	mark := cause{reason: RejectedForWorklist, at: s.now, double: true}
	for _, uid := range uids {
		known, err := s.causes(study, uid)
		if err == nil && !known.isDouble() {
			err = s.setCauses(study, uid, append(known[:min(len(known), maxCauses-1)], mark))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// causesAfterDeletion returns what stays of the causes of a deleted instance. A moved original keeps its
// mark until the undo, because it may be sent again, and then perhaps with other bytes.
func (s *state) causesAfterDeletion(study, uid string) (causes, error) {
	known, err := s.causes(study, uid)
	if i := slices.IndexFunc(known, cause.isDouble); i >= 0 && !isImageCopy(study, uid) {
		return known[i : i+1], err
	}
	return nil, err
}

// WasMovedAway reports whether a move in force hides whatever a study stores under a SOP Instance UID.
func WasMovedAway(ctx context.Context, r *Reader, study, uid string) (moved bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err1 := v.get(keyRejection(study, uid))
		known, err2 := decodeCauses(row)
		moved = known.isDouble() && !isImageCopy(study, uid)
		return firstError(err1, err2)
	})
	return moved, err
}

// isMovedOriginal reports whether a move in force names exactly this version.
func (s *state) isMovedOriginal(in *Instance) (bool, error) {
	if able, err := s.reached(EditionIdentity); !able || err != nil {
		return false, err
	}
	made, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, in.StudyInstanceUID))
	return slices.ContainsFunc(made, func(r *CorrectionRecord) bool {
		return r.Image && !r.Undone() && r.Version == in.Version
	}), err
}

// refuseMoved refuses to give a moved original another UID, under which it would have no mark.
func (s *state) refuseMoved(in *Instance) (refusal Result, _ error) {
	moved, err := s.isMovedOriginal(in)
	if moved {
		refusal = refuse(CodeRaced, "this version was moved to another study; discard it, or undo the move")
	}
	return refusal, err
}

// refuseDoubles refuses a Restore if all rejected instances among parts are doubles.
func (s *state) refuseDoubles(parts map[string][]string) (refusal Result, _ error) {
	for _, study := range slices.Sorted(maps.Keys(parts)) {
		for _, uid := range parts[study] {
			switch known, err := s.causes(study, uid); {
			case err != nil || len(known) > 0 && !known.isDouble():
				return Result{}, err
			case len(known) == 0:
			case isImageCopy(study, uid):
				refusal = refuse(CodeRaced, "the image is a copy from an undone or interrupted move, "+
					"and may be another patient's; use its original, or send that again if it was deleted")
			default:
				refusal = refuse(CodeRaced, "the image was moved to another study; "+
					"if it belongs here, undo that correction with osteon qc undo")
			}
		}
	}
	return refusal, nil
}

// forgetDoubles removes the marks of copies that never arrived, if a whole study was deleted.
func (s *state) forgetDoubles(deleted *Removal) error {
	if deleted.Series != "" || len(deleted.Instances) > 0 {
		return nil
	}
	keys, err := s.keysWith(keyRejectionsOf(deleted.Study))
	for _, key := range keys {
		uid, _ := keyStringAt([]byte(key), 1)
		known, err := s.causes(deleted.Study, uid)
		if known.isDouble() && isImageCopy(deleted.Study, uid) {
			err = s.setCauses(deleted.Study, uid, nil)
		}
		if err != nil {
			return err
		}
	}
	return err
}
