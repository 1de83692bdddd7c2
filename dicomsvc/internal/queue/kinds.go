package queue

import (
	"math"
	"time"
)

// The kinds of destinations. Entries store these names.
const (
	Send      = "" // a user's send or a route, by C-STORE or STOW-RS
	Webhook   = "webhook"
	Forward   = "forward"
	HL7       = "hl7"
	IAN       = "ian"
	MPPS      = "mpps"
	Rejection = "rejection"
)

// A policy says in which order, and for how long, the entries of a kind are tried.
type policy struct {
	// subscribed marks a kind whose destination has asked for all events. It needs edition 6.
	subscribed bool
	// ordered means that an entry waits for all earlier entries of its destination.
	ordered bool
	// An entry fails once it has been refused for refusedFor. If it blocks no other entry, it
	// gets refusalsMin attempts in any case. The pause between attempts grows up to refusedPause.
	refusedFor, refusedPause time.Duration
	// An entry fails once its destination was unreachable at unreachableTries attempts and the entry
	// has waited for unreachableFor.
	unreachableFor time.Duration
	// failedKept is how long a failed entry stays. Zero means until a person retries or cancels it.
	failedKept time.Duration
}

const (
	day = 24 * time.Hour
	// longWeekend outlasts four days on which nobody reads an alert.
	longWeekend = 4 * day
	forever     = time.Duration(math.MaxInt64)

	refusalsMin      = 5
	unreachableTries = 10
	// lateRefusedFor replaces refusedFor for an ordered entry whose event is older than that. It lets
	// a destination start up after a long outage, but keeps refusals from adding up to weeks.
	lateRefusedFor = 30 * time.Minute
	// pauseFirst is the pause after the first failure, and pauseMax the longest pause of an
	// unreachable destination. A destination may ask for up to retryAfterMax.
	pauseFirst    = 5 * time.Second
	pauseMax      = 5 * time.Minute
	retryAfterMax = day
	// AnswerWait is how long an entry waits for a later answer. Some archives commit at night.
	AnswerWait = day
	// doneKept is how long a finished entry is listed, and remembers what its destination has.
	doneKept = 7 * day
)

// policyOf returns the policy of a kind. A program's own kind of sink has that of Send.
func policyOf(kind string) policy {
	switch kind {
	case Webhook:
		return policy{refusedFor: longWeekend, refusedPause: 4 * time.Hour, unreachableFor: longWeekend}
	case Forward:
		return policy{subscribed: true, refusedFor: forever, refusedPause: day, unreachableFor: forever}
	case HL7, IAN, MPPS, Rejection:
		return policy{subscribed: true, ordered: true, refusedFor: 3 * day, refusedPause: 15 * time.Minute, unreachableFor: forever, failedKept: 30 * day}
	}
	return policy{refusedPause: pauseMax, unreachableFor: longWeekend}
}

// Subscribed reports whether the destinations of a kind have asked for all events. The other kinds
// are sends and routes.
func Subscribed(kind string) bool { return policyOf(kind).subscribed }
