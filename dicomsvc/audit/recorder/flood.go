package recorder

import (
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
)

// Each minute, this many different failures keep their details.
const (
	failuresPerCaller = 100
	failuresUnproven  = 500 // of all callers who have not proved a name
)

// several stands for the details that a flood has lost.
const several = "(several)"

// A floodGate bounds the records of failures. Callers who have proved a name have an allowance
// each, so a stranger's flood cannot hide their failures.
type floodGate struct {
	since    time.Time
	callers  map[floodSource]int
	unproven int
}

type floodSource struct{ kind, name, from string }

// admit reports whether a failure may keep its details. If not, it strips r to a summary, which
// further failures of the same source share.
func (g *floodGate) admit(r *audit.Record, now time.Time) bool {
	if g.callers == nil || now.Sub(g.since).Abs() > time.Minute {
		*g = floodGate{since: now, callers: map[floodSource]int{}}
	}
	source := floodSource{kind: r.Kind, name: r.User}
	proven := r.User != "" && access.Action(r.Action) != access.SignIn
	if !proven {
		source = floodSource{from: r.From}
	}
	crowded := !proven && g.unproven >= failuresUnproven
	if !crowded {
		g.callers[source]++
		if g.callers[source] <= failuresPerCaller+1 && !proven { // the summary is a record too
			g.unproven++
		}
		if g.callers[source] <= failuresPerCaller {
			return true
		}
	}
	r.Operation, r.Object, r.Subjects, r.Session, r.Emergency, r.Reason = several, "", nil, "", "", ""
	r.Outcome = "refused: too many different failures to record each"
	if r.Denied {
		r.Outcome = "denied: too many different failures to record each"
	}
	if !proven {
		r.User, r.OnBehalfOf = several, ""
	}
	if crowded && g.callers[source] <= failuresPerCaller {
		r.From = several
	}
	return false
}
