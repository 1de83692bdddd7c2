package orders

import (
	"slices"
	"time"

	"osteon/dicomsvc/hl7"
)

// Version 1 of a step lacks Reordered, and an older node would drop that field. So it keeps the time
// in Starts, set back by reorderYearsBack. No appointment lies there, and the leap days are the same.
const reorderYearsBack = 1600

// reorderIn returns the time of the reorder that an element of Starts stands for, if it does.
func (s *step) reorderIn(start time.Time) (time.Time, bool) {
	at := start.AddDate(reorderYearsBack, 0, 0)
	return at, !at.After(s.Changed)
}

// reopen schedules a cancelled step again.
func (s *step) reopen(at time.Time) {
	if s.State = scheduled; s.Version > 1 {
		s.Reordered = at
		return
	}
	s.Starts = slices.DeleteFunc(s.Starts, func(start time.Time) bool {
		_, isReorder := s.reorderIn(start)
		return isReorder
	})
	s.Starts = append(s.Starts, at.UTC().AddDate(-reorderYearsBack, 0, 0))
}

// isReorderedAfter reports whether a message of that time is about an earlier appointment.
func (s *step) isReorderedAfter(received time.Time) bool {
	return s.Reordered.After(received) || slices.ContainsFunc(s.Starts, func(start time.Time) bool {
		at, isReorder := s.reorderIn(start)
		return isReorder && at.After(received)
	})
}

// admitLateState refuses a state that a reorder by release 5f0cbb5 may have undone. That release
// records no reorder, so a second run looks like a message that an island has delivered late.
func (c change) admitLateState(o *order, own, others []*step) error {
	c.aim(own, others)
	for _, s := range c.targets(o, own, nil) {
		mayBeReordered := s.Version == 1 && !s.State.final() && !s.StateAt.IsZero() &&
			len(s.Starts) > 1 && o.at.Before(s.Changed)
		if !mayBeReordered || c.state == "" || c.state == s.State || s.isReorderedAfter(o.at) {
			continue
		}
		// A first run has set StateAt if it ended the step, and has not if it found the step cancelled.
		mayHaveRun := !o.at.After(s.StateAt)
		if !c.state.final() {
			mayHaveRun = o.at.After(s.StateAt) && s.State == scheduled
		}
		if mayHaveRun {
			return hl7.Faultf(hl7.CodeDuplicateKey, "ORC-1", "a later message may have ordered this step anew. "+
				"If this status still holds, send it as a new message")
		}
	}
	return nil
}
