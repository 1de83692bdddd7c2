package orders

import "time"

const (
	// stepsMax bounds the steps in one message, and the steps that share one number.
	stepsMax = 256
	// stationsMax bounds the station AE titles of one step.
	stationsMax = 64
	// allergiesMax bounds the allergies in an entry.
	allergiesMax = 128
	// startsMax is how many of its start times a step remembers, to recognise repeats.
	startsMax = 32

	// A weight or height beyond these has the wrong unit, or is a placeholder.
	weightKilogramsMin, weightKilogramsMax = 0.2, 700
	heightMetresMin, heightMetresMax       = 0.15, 3

	// shortChars and longChars are the lengths of DICOM's SH and LO values. AE and CS are as
	// long as SH.
	shortChars = 16
	longChars  = 64
	// numberChars is the length that HL7 allows for an order number.
	numberChars = 199

	// kept is how long a step is remembered after its appointment and its last message. It exceeds
	// the 90 days of a worklist entry.
	kept = 100 * 24 * time.Hour

	// The leader reads up to watchPages of the change feed every watchEvery. A new leader goes back by
	// changesAgain entries, which the previous one may have left.
	watchEvery   = 500 * time.Millisecond
	watchPages   = 16
	changesAgain = 1024
	// A sweep begins every sweepEvery if anything was written, and reads sweepSteps at a time. It covers
	// a step until sweepBack after its appointment.
	sweepEvery = 6 * time.Hour
	sweepSteps = 4
	sweepBack  = 3 * 24 * time.Hour
	// Before edition 6 the stored entries hold merges, and an older node does not report an undo.
	earlySweepEvery = 15 * time.Second
	earlySweepSteps = 256

	// For prepareFor after a worklist query, a node enters the waiting orders every prepareEvery.
	prepareEvery = time.Second
	prepareFor   = 15 * time.Minute

	// calendarFor is how long a Calendar relies on the index of changes. changeLateMax allows for the
	// time that a change takes to reach a node, and for the difference between two clocks.
	calendarFor   = 15 * time.Minute
	changeLateMax = 30 * time.Second
)
