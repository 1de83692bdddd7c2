package alert

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// outageKey is the key of the one incident that covers all unreachable nodes.
const outageKey = "outage"

// rebuildPart keeps an incident open until the redundancy is back. No node can have this name.
const rebuildPart = "(rebuild)"

// costsRedundancy reports whether a fault's incident must outlast the fault until repair is done.
func costsRedundancy(key string) bool {
	check, _, _ := strings.Cut(key, " ")
	return slices.Contains([]string{outageKey, "disk", "redundancy", "repair", "replacement"}, check)
}

// A watch turns the watcher's views into incidents. A new watcher starts counting from zero.
type watch struct {
	round int
	// sightings counts how often each part was seen lately.
	sightings map[partID]sighting
	// absent counts since when, and for how many rounds, a part of an open incident was not seen.
	absent map[partID]sighting
	// excused holds the last round in which a fault counted as a consequence of an outage.
	excused map[string]int
	// down names the nodes that did not answer in the last round.
	down []string
	// Before the round outageUntil, new warnings count as such consequences. Other faults are put
	// off before shiftUntil, which is while nodes go and return.
	outageUntil, shiftUntil int
	// putOff counts those rounds for each fault, so that a crash loop cannot hide it.
	putOff map[string]int
	// outageRounds counts the rounds for which the outage has been open.
	outageRounds int
	// pauseRounds counts the rounds for which any site has been paused.
	pauseRounds int
	// degraded is that of the last view.
	degraded bool
}

type partID struct{ key, part string }

type sighting struct {
	first            time.Time
	count, lastRound int
}

func newWatch() *watch {
	return &watch{
		sightings: map[partID]sighting{}, absent: map[partID]sighting{}, excused: map[string]int{},
		putOff: map[string]int{},
	}
}

// observe opens, changes and ends the ledger's incidents.
func (w *watch) observe(l *ledger, v view) {
	w.round++
	w.degraded = v.degraded
	maps.DeleteFunc(w.sightings, func(_ partID, s sighting) bool {
		return w.round-s.lastRound > forgetRounds
	})
	maps.DeleteFunc(w.excused, func(_ string, last int) bool { return w.round-last > catchUpRounds })
	maps.DeleteFunc(w.putOff, func(key string, _ int) bool { return !v.shows(key, incident{}) })
	w.observeOutage(l, v)
	open := 0
	for key, in := range l.Incidents {
		if key == outageKey || !in.isOpen() {
			continue
		}
		open++
		// A fault is not over just because the nodes that reported it have gone silent.
		witnesses := in.Faults[0].Nodes
		unknown := slices.ContainsFunc(witnesses, v.isDown) && !slices.ContainsFunc(witnesses, v.isUp)
		if !v.shows(key, in) && !unknown {
			w.update(l, key, v.now, nil, in.Faults)
		}
	}
	for _, f := range v.faults {
		isNew := !l.Incidents[f.Key].isOpen()
		if w.excuses(f, l.Incidents[outageKey], v) || isNew && open >= incidentsMax {
			w.forgetAbsence(f.Key)
			continue
		}
		if isNew {
			open++
		}
		w.update(l, f.Key, v.now, severities(f), []Fault{f})
	}
}

func (w *watch) observeOutage(l *ledger, v view) {
	var lost []string
	for _, n := range v.down {
		// A pause that begins after the failure does not end the incident.
		if !n.Paused || slices.Contains(l.Incidents[outageKey].Parts, n.Name) {
			lost = append(lost, n.Name)
		}
	}
	if w.pauseRounds++; !slices.ContainsFunc(slices.Concat(v.up, v.down), isPaused) {
		w.pauseRounds = 0
	}
	if l.Incidents[outageKey].isOpen() || w.pauseRounds > 0 {
		w.outageUntil = w.round + confirmRounds
	}
	if w.outageRounds++; !l.Incidents[outageKey].isOpen() {
		w.outageRounds = 0
	}
	if down := names(v.down); !slices.Equal(down, w.down) {
		w.down, w.shiftUntil = down, w.round+confirmRounds
	}
	if !v.isPausedIsland() {
		w.update(l, outageKey, v.now, lost, v.outage(lost))
	}
}

// excuses reports whether a fault belongs to an outage or a pause, and needs no message of its own.
// A fault that the outage's message did not list is news if it is critical or needs a decision,
// or once the outage or the pause has lasted for settleRounds.
func (w *watch) excuses(f Fault, outage incident, v view) bool {
	if !f.FollowsOutage {
		return false
	}
	isListed := outage.isOpen() &&
		slices.ContainsFunc(outage.Faults, func(g Fault) bool { return g.Key == f.Key })
	isOverdue := w.outageRounds > settleRounds && v.shows(outageKey, outage) ||
		w.pauseRounds > settleRounds && !outage.isOpen()
	if isOverdue {
		delete(w.excused, f.Key)
	}
	isNews := f.Critical || isOverdue || f.NeedsDecision && outage.isOpen()
	if isListed || v.isPausedIsland() || w.round < w.outageUntil && !isNews {
		w.excused[f.Key] = w.round
	}
	if w.round < w.shiftUntil && w.putOff[f.Key] < confirmRounds {
		w.putOff[f.Key]++
		return true
	}
	return w.excused[f.Key] > 0
}

// update takes the parts of one incident that are seen now, and the faults that describe them.
func (w *watch) update(l *ledger, key string, now time.Time, seen []string, faults []Fault) {
	in := l.Incidents[key]
	rebuilds := len(seen) == 0 && w.degraded && costsRedundancy(key)
	if slices.Contains(in.Parts, rebuildPart) && (rebuilds || len(seen) > 0) {
		delete(w.absent, partID{key, rebuildPart}) // it stays until a new fault takes its place
	}
	began, grew := w.countNew(key, in, seen, now)
	ended, shrank := w.countGone(key, in, seen, now)
	switch {
	case grew: // also takes the parts that were seen a round later, such as the rest of a site
		if in.isOpen() {
			in.Worsened++
		}
		if !slices.ContainsFunc(in.Parts, func(part string) bool { return slices.Contains(seen, part) }) {
			in.Began = began // also if the incident is held open for an earlier fault
		}
		in.Parts = slices.DeleteFunc(union(in.Parts, seen), func(part string) bool {
			// A part that only the hold has kept is dropped, so that its return is news.
			return part == rebuildPart || w.absent[partID{key, part}].count >= confirmRounds
		})
	case shrank && rebuilds:
		in.Parts = []string{rebuildPart}
	case shrank:
		in.Parts = seen
	default:
		return
	}
	if in.Ended = ended; in.isOpen() {
		in.Faults, in.Ended = faults, time.Time{}
	}
	if now.Sub(in.Changed).Abs() > flapWindow {
		in.Recent = 0
	}
	if now.After(in.Changed) { // later relies on this order, also if a clock is wrong
		in.Changed = now
	}
	in.Revision, in.Recent, in.Notified = in.Revision+1, in.Recent+1, nil
	l.Incidents[key] = in
	maps.DeleteFunc(w.sightings, func(id partID, _ sighting) bool { return id.key == key })
	w.forgetAbsence(key)
}

func (w *watch) forgetAbsence(key string) {
	maps.DeleteFunc(w.absent, func(id partID, _ sighting) bool { return id.key == key })
}

// countNew reports whether a part that the incident lacks was seen often enough, and since when.
func (w *watch) countNew(key string, in incident, seen []string, now time.Time) (time.Time, bool) {
	for _, part := range seen {
		if slices.Contains(in.Parts, part) {
			continue
		}
		s := w.sightings[partID{key, part}]
		if s.count == 0 {
			s.first = now
		}
		s.count, s.lastRound = s.count+1, w.round
		if w.sightings[partID{key, part}] = s; s.count >= confirmRounds {
			return s.first, true
		}
	}
	return time.Time{}, false
}

// countGone reports whether parts of the incident are gone, all of those for long enough, and when
// the last one went. The nodes of a site that return one by one thus make one message.
func (w *watch) countGone(key string, in incident, seen []string, now time.Time) (time.Time, bool) {
	var last sighting
	for _, part := range in.Parts {
		id := partID{key, part}
		if slices.Contains(seen, part) {
			delete(w.absent, id)
			continue
		}
		s := w.absent[id]
		if s.count++; s.count == 1 {
			s.first = now
		}
		if w.absent[id] = s; last.count == 0 || s.count < last.count {
			last = s
		}
	}
	needed := confirmRounds
	if in.flaps() {
		needed = flapRounds
	}
	return last.first, last.count >= needed
}
