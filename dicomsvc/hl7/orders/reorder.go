package orders

import (
	"time"

	"osteon/dicomsvc/hl7"
)

// reopen schedules a cancelled step again.
func (s *step) reopen(at time.Time) {
	if s.State, s.StateAt = scheduled, at; s.Version > 1 {
		s.Reordered = at
	}
}

// raise brings a step up to a version.
func (s *step) raise(version int) {
	if version > s.Version {
		s.MaybeReordered = s.maybeReordered()
		s.Version = version
	}
}

// maybeReordered returns the latest time at which version 1, which records no reorder, can have had
// one. It is zero if there was none.
func (s *step) maybeReordered() time.Time {
	if s.Version == 1 && !s.StateAt.IsZero() && len(s.Starts) > 1 {
		return s.Changed
	}
	return s.MaybeReordered
}

// admitLateState refuses a state that an unrecorded reorder may have undone. A second run of such a
// message looks like a message that an island has delivered late.
func (c change) admitLateState(o *order, own, others []*step) error {
	c.aim(own, others)
	for _, s := range c.targets(o, own, nil) {
		changesNothing := c.state == "" || c.state == s.State || s.State.final() || o.at.Before(s.Reordered)
		if changesNothing || !o.at.Before(s.maybeReordered()) {
			continue
		}
		mayBeUndone := !o.at.After(s.StateAt)
		if !c.state.final() { // a reorder by release 5f0cbb5 leaves StateAt at the cancellation
			mayBeUndone = o.at.After(s.StateAt) && s.State == scheduled
		}
		if mayBeUndone {
			return hl7.Faultf(hl7.CodeDuplicateKey, "ORC-1", "a later message may have ordered this step anew. "+
				"If this status still holds, send it as a new message")
		}
	}
	return nil
}
