package queue

import (
	"errors"
	"strings"
	"time"
)

const (
	// oldCopy begins the error of an entry whose AE has not followed a change. Entries store it.
	oldCopy = "the AE keeps its old copy of this corrected study: "
	// unchecked is the error of an entry whose AE did not finish its answer about its copy.
	unchecked = "the AE broke off the C-FIND that checks its copy; check the study there, then retry or cancel this entry"
	// followWait is how long an AE may take to apply a change before a curator is asked.
	followWait = 2 * time.Minute
)

// RouteIsOff is the reason why an entry of a route that is off does not leave.
const RouteIsOff = "the route is off"

// ErrRejectedThere fails an entry that is marked Rejected.
var ErrRejectedThere = Fail(Final, errors.New(oldCopy+"it may have images that were rejected since; remove them there, then cancel this entry"))

// IsOldCopy reports whether the error of an entry comes from OldCopy.
func IsOldCopy(text string) bool { return strings.HasPrefix(text, oldCopy) }

// OldCopy returns the failure of an entry whose AE has not followed a correction or a rejection.
// previous is the error of the last attempt. The AE gets followWait to apply the change. Then the
// entry fails, and stays until a curator retries or cancels it.
func OldCopy(previous, why string) error {
	f := &Failure{Verdict: Refused, After: followWait, Err: errors.New(oldCopy + why + "; correct the study there, then retry or cancel this entry")}
	if IsOldCopy(previous) {
		f.Verdict = Final
	}
	return f
}

// Unchecked returns the failure of an entry whose check broke off. The check is tried once more
// after followWait, and then the entry fails.
func Unchecked(previous string) error {
	if previous == unchecked {
		return Fail(Final, errors.New(unchecked))
	}
	return &Failure{Verdict: Refused, After: followWait, Err: errors.New(unchecked)}
}

// renewFollowWait gives the AE followWait again, because it is about to get something new.
func (e *Entry) renewFollowWait() {
	if IsOldCopy(e.Error) {
		e.Error = ""
	}
}
