package orders

import (
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// verb is what a message does to a step.
type verb int

const (
	verbNone   verb = iota
	verbNew         // orders the step
	verbChange      // changes the step, and orders it if it is unknown
	verbStatus      // changes only the state
)

// An order is one message, read.
type order struct {
	// patients are the trusted identifiers in PID-3, ours first.
	patients []catalog.PatientKey
	// named is the identifier under which new steps are kept.
	named catalog.PatientKey
	// at is the receipt time in the sender's zone, and sent is MSH-7.
	at, sent time.Time
	// site is where the appointments take place unless a change names another site.
	site    string
	changes []change
	// warnings are sentences for the log about values that were left out.
	warnings []string
	// version is that of the steps that the order changes.
	version int
}

// keepToVersion1 drops what a ring of edition 5 cannot store.
func (o *order) keepToVersion1() {
	o.version = 1
	if slices.ContainsFunc(o.changes, func(c change) bool { return c.values[keyPregnancy] != "" }) {
		o.warnings = append(o.warnings, "The pregnancy status was left out: finalize the upgrade, and replay the message.")
	}
	for i := range o.changes {
		c := &o.changes[i]
		c.origin = origin{}
		delete(c.values, keyPregnancy)
		delete(c.values, keyModalityClass)
	}
}

// A change is what a message says about one step.
type change struct {
	verb    verb
	state   state
	numbers numbers
	origin  origin
	// values is nil if the message does not describe a procedure.
	values values
	start  time.Time
	site   string
}

// differ reports whether two numbers are both known and not the same.
func differ(a, b string) bool { return a != "" && b != "" && a != b }

// same reports whether two numbers are both known and the same.
func same(a, b string) bool { return a != "" && a == b }

// fits reports whether a change can be about a step with these numbers.
func (c *change) fits(n numbers) bool {
	m := c.numbers
	if differ(m.Accession, n.Accession) || differ(m.Procedure, n.Procedure) || differ(m.Step, n.Step) {
		return false
	}
	if differ(m.Study, n.Study) && (c.verb == verbNew || !same(m.Step, n.Step) && !same(m.Placer, n.Placer) && !same(m.Filler, n.Filler)) {
		return false
	}
	// A step ID within one accession or study outranks the order numbers.
	named := same(m.Step, n.Step) && (same(m.Accession, n.Accession) || same(m.Study, n.Study))
	if !named && (differ(m.Placer, n.Placer) || differ(m.Filler, n.Filler)) {
		return false
	}
	return same(m.accession(), n.accession()) || same(m.Placer, n.Placer) || same(m.Filler, n.Filler) || same(m.Study, n.Study)
}

// fitted reports whether a change names a step by a Study UID that a later message has replaced.
func (c *change) fitted(o *order, s *step) bool {
	n := s.Numbers
	n.Study = c.numbers.Study
	had := func(f formerItem) bool { return f.Study == n.Study }
	return o.at.Before(s.Changed) && slices.ContainsFunc(s.Former, had) && c.fits(n)
}

// aim drops the numbers that a cancellation has of its own. Some systems make it a new order, with
// a new accession number and Study UID, that refers to the old one by its order numbers.
func (c *change) aim(own, others []*step) {
	n := c.numbers
	named := func(s *step) bool {
		return s.ordered() && (same(n.Accession, s.Values.get(dicom.AccessionNumber)) || same(n.Study, s.Study) &&
			!same(n.Placer, s.Numbers.Placer) && !same(n.Filler, s.Numbers.Filler))
	}
	if c.verb != verbStatus || c.state != cancelled && c.state != discontinued || n.Accession == "" ||
		slices.ContainsFunc(own, named) || slices.ContainsFunc(others, named) {
		return
	}
	for _, c.numbers = range []numbers{
		n, {Placer: n.Placer, Filler: n.Filler, Procedure: n.Procedure, Step: n.Step}, {Placer: n.Placer, Filler: n.Filler},
	} {
		if slices.ContainsFunc(own, func(s *step) bool { return s.ordered() && c.fits(s.Numbers) }) {
			return
		}
	}
	c.numbers = n
}

// accession returns the accession number, or the order number that stands in for it.
func (n numbers) accession() string {
	for _, number := range []string{n.Accession, n.Filler} {
		if number != "" {
			return number
		}
	}
	return n.Placer
}

// likeness ranks the steps that a change fits.
func (c *change) likeness(s *step) (score int) {
	for _, alike := range []bool{
		same(c.numbers.Step, s.StepID),
		same(c.numbers.Study, s.Study),
		same(c.values.get(dicom.RequestedProcedureCodeSequence), s.Values.get(dicom.RequestedProcedureCodeSequence)),
		same(c.values.get(dicom.Modality), s.Values.get(dicom.Modality)),
		!s.State.final(),
	} {
		if score *= 2; alike {
			score++
		}
	}
	return score
}

// reorders reports whether a change orders a cancelled step anew. Some systems move an appointment
// in this way. A repeat of an earlier message has a start time that the step has had.
func (c *change) reorders(o *order, s *step) bool {
	return c.verb == verbNew && s.State == cancelled && o.at.After(s.StateAt) && !o.sent.Before(s.Sent) &&
		!c.start.IsZero() && len(s.Starts) > 0 && !slices.ContainsFunc(s.Starts, c.start.Equal)
}

// apply changes a step. It reports false if the change is outdated, says nothing, or tried to reopen
// a step that has ended.
func (c *change) apply(o *order, s *step) (taken bool) {
	if o.at.Before(s.Reordered) && c.state.final() {
		return false // it ended the earlier appointment
	}
	known := len(s.Values)
	s.raise(o.version)
	if c.reorders(o, s) {
		s.reopen(o.at)
	}
	// A new order that was written before the step's last message is a repeat under a new control ID.
	repeat := c.verb == verbNew && !o.sent.IsZero() && o.sent.Before(s.Sent)
	taken = !s.State.final() || c.state.final()
	if c.values != nil && (c.verb != verbStatus || !s.ordered()) {
		c.describe(o, s, taken && !repeat && !o.at.Before(s.Changed))
	}
	switch {
	case c.state == "" || !taken:
	case c.state.final() && !s.State.final(), !repeat && !o.at.Before(s.StateAt):
		s.State, s.StateAt = c.state, o.at
	}
	if !c.start.IsZero() && len(s.Starts) < startsMax && !slices.ContainsFunc(s.Starts, c.start.Equal) {
		s.Starts = append(s.Starts, c.start)
	}
	if o.sent.After(s.Sent) {
		s.Sent = o.sent
	}
	return taken && (s.Changed.Equal(o.at) || s.StateAt.Equal(o.at) || len(s.Values) > known)
}

// describe copies the values of a change into a step. Unless the change is the newest, it only
// fills in what no other message has set or deleted.
func (c *change) describe(o *order, s *step, newest bool) {
	if !s.ordered() {
		s.Values, newest = values{}, true
	}
	_, hadStart := s.Values[dicom.ScheduledProcedureStepStartDate.Keyword()]
	if _, hasStart := c.values[dicom.ScheduledProcedureStepStartDate.Keyword()]; hasStart && (newest || !hadStart) {
		s.Start = c.start
	}
	accession := s.Values.get(dicom.AccessionNumber)
	for keyword, text := range c.values {
		if _, known := s.Values[keyword]; newest || !known {
			s.Values[keyword] = text
		}
	}
	if newest {
		s.Numbers, s.Changed = c.numbers.or(s.Numbers), o.at
	} else {
		s.Numbers = s.Numbers.or(c.numbers)
	}
	// An order number only stands in for the accession number until a message gives one.
	if s.Numbers.Accession != "" {
		s.Values.set(dicom.AccessionNumber, s.Numbers.Accession)
	} else if accession != "" {
		s.Values.set(dicom.AccessionNumber, accession)
	}
	if newest && c.site != "" {
		s.Site = c.site
	}
}
