package queue

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/internal/job"
)

// A Verdict says what follows from a failed attempt.
type Verdict uint8

// The verdicts.
const (
	Unreachable Verdict = iota // the whole lane pauses; this holds for every error but a Failure
	Refused                    // the entry is tried again, and the destination may take others
	Final                      // another attempt would fail in the same way
	Gone                       // the study or step no longer exists
	Skipped                    // it exists, but has nothing for this destination
	Postponed                  // it waits, for any length of time, until a person has answered a question
	Partial                    // all that is here was delivered, and it waits for the rest; see Rest
)

// A Failure is an error with a verdict.
type Failure struct {
	Verdict Verdict
	// Err is stored and logged, so it must hold no secret and no patient data. Reason is the
	// destination's own text, which may.
	Err    error
	Reason string
	// After is the least pause before a refused entry is tried again.
	After time.Duration
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

// Fail returns a Failure.
func Fail(v Verdict, err error) error { return &Failure{Verdict: v, Err: err} }

// VerdictOf returns the verdict of an error.
func VerdictOf(err error) Verdict {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Verdict
	}
	return Unreachable
}

// retryAfter returns the pause that an error asks for, or zero. Such an error has a method that
// returns the HTTP header Retry-After, which holds seconds or a date (RFC 9110 §10.2.3).
func retryAfter(err error, now time.Time) time.Duration {
	var asking interface{ RetryAfter() string }
	if !errors.As(err, &asking) {
		return 0
	}
	header := strings.TrimSpace(asking.RetryAfter())
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, retryAfterMax)
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), 0), retryAfterMax)
	}
	return 0
}

// settle decides the state of an entry after an attempt, or after a later answer.
func (e *Entry) settle(failure error, now time.Time) {
	isDelivered := failure == nil || VerdictOf(failure) == Partial
	if isDelivered && e.Denied != "" {
		failure, isDelivered = Fail(Refused, errors.New(e.Denied)), false
	}
	if e.Error, e.Reason, e.Denied = "", "", ""; failure != nil {
		e.Error = job.Cause(failure)
	}
	if !isDelivered {
		e.Awaits = nil
	}
	var after time.Duration
	if f, ok := errors.AsType[*Failure](failure); ok {
		e.Reason, after = f.Reason, f.After
	}
	p, waited := policyOf(e.Kind), now.Sub(e.Queued)
	switch verdict := VerdictOf(failure); {
	case len(e.Awaits) > 0:
		e.State, e.Due = Awaiting, now.Add(AnswerWait)
	case failure == nil:
		e.end(Sent, now)
	case verdict == Partial:
		e.State, e.Refusals, e.Due = Waiting, 0, now.Add(restWait)
	case verdict == Gone && e.Restored:
		e.end(Failed, now)
		e.Error = "the restored ring has nothing to send for it; retry it once the study is back, or cancel it"
	case verdict == Gone, verdict == Skipped:
		e.end(Cancelled, now)
	case verdict == Postponed:
		if e.Refusals == 0 {
			e.Refused = now
		}
		e.State, e.Refusals, e.Due = Waiting, 1, now.Add(job.Backoff(e.ID, e.Tries, pauseFirst, pauseMax))
	case verdict == Final:
		e.end(Failed, now)
	case verdict == Refused:
		if e.Refusals++; e.Refusals == 1 || e.Refused.IsZero() {
			e.Refused = now
		}
		if p.ordered && waited >= p.refusedFor {
			p.refusedFor = lateRefusedFor
		}
		if (p.ordered || e.Refusals >= refusalsMin) && max(now.Sub(e.Refused), 0) >= p.refusedFor && p.refusedFor != forever {
			e.end(Failed, now)
		} else {
			e.State, e.Due = Waiting, now.Add(max(after, job.Backoff(e.ID, e.Refusals, pauseFirst, p.refusedPause)))
		}
	case e.Tries >= unreachableTries && waited >= p.unreachableFor && p.unreachableFor != forever:
		e.end(Failed, now)
	default: // without an order it goes to the back, in case this entry is what breaks the destination
		e.State, e.Due = Waiting, now
	}
}

// rests reports whether an entry or a pause is not due yet. A time beyond the longest pause comes
// from a wrong clock, and is ignored.
func (e *Entry) rests(now time.Time) bool {
	var longest time.Duration
	switch {
	case e.Asked:
		longest = retryAfterMax
	case e.State == "":
		longest = pauseMax
	case e.State == Awaiting:
		longest = AnswerWait
	case e.AwaitsRest():
		longest = restWait
	case e.Refusals > 0:
		longest = policyOf(e.Kind).refusedPause
	}
	return e.Due.After(now) && e.Due.Sub(now) <= longest+longest/10
}
