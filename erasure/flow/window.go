package flow

import (
	"cmp"
	"time"
)

// This file decides how many bytes of a class may be under way to a site. Like LEDBAT (RFC 6817),
// it takes the delay above the shortest round trip for the length of the line's queue. Like FAST
// TCP, it sets the window to what the measured rate needs for that round trip and a target queue,
// plus a constant. The constant makes equal classes share a line, and lets each make progress.

// A goal is what a class aims at.
type goal struct {
	queue time.Duration
	extra float64 // bytes
	// isStrict is set while a higher class uses the lines. Heavy and Background then give way to a
	// queue for as long as that lasts. Otherwise, a queue that outlasts a period counts as part of the
	// round trip, because the hospital's own traffic may fill the line all day.
	isStrict bool
}

// goalOf returns the goal of a class while the active classes use the lines of either node.
func goalOf(c Class, active set, base time.Duration) goal {
	short := 5*time.Millisecond + base/8
	switch {
	case c == Person && active.hasAbove(c):
		return goal{short, 12 << 10, true}
	case c == Background || active.hasAbove(c):
		return goal{short, 6 << 10, active.hasAbove(c)}
	case c == Heavy:
		return goal{max(50*time.Millisecond, 2*base), 48 << 10, false}
	}
	return goal{max(100*time.Millisecond, 4*base), 64 << 10, false}
}

// firstWindows bound the window of each class after a pause.
var firstWindows = [classes]float64{Store: 512 << 10, Person: 512 << 10, Heavy: 256 << 10, Background: 64 << 10}

const (
	windowMax = 32 << 20
	// A stream sends its share of the window in framesAtOnce frames, within these bounds. On a fast
	// line it sends fewer that last up to frameTime, because each acknowledgement costs CPU time.
	frameTime          = 2 * time.Millisecond
	framesAtOnce       = 8
	frameMin, frameMax = 1 << 10, 256 << 10
	// The shortest round trip is that of this period and the one before. When a period begins, the
	// streams of all nodes let the queue run empty, so that it does not count as part of the round trip.
	period, drainMax = 5 * time.Second, time.Second
)

// A route is the way to one site. Scheduler.mu guards it.
type route struct {
	lanes [classes]lane
	// base is the round trip without a queue. Heavy and Background do not let it grow while they are strict.
	base             time.Duration
	shortest, before time.Duration // in this period and in the one before
	began            time.Time     // of this period
	used             time.Time
}

// A lane is the traffic of one class on a route.
type lane struct {
	window    float64
	streams   int           // that have bytes under way
	delivered int64         // acknowledged bytes
	rate      float64       // of the last round, in bytes a second
	longest   time.Duration // about the longest delay of late
	drain     time.Duration // how long the queue needed to run empty when this period began
	drained   time.Time     // the beginning of that period
	used      time.Time
	goal      goal
	round     round
}

// A round lasts until a frame that was sent in it is acknowledged.
type round struct {
	number int64
	delay  time.Duration // the shortest, so that a late reader does not look like a queue
	rate   float64       // the highest
	isFull bool          // a stream has waited for the window
}

// A flight is a frame that is not acknowledged yet.
type flight struct {
	class            Class
	bytes            int
	at               time.Time
	delivered, round int64 // of its lane when it was sent
}

// aim sets the goal of a class that is about to send. The window shrinks at once if the goal does.
func (r *route) aim(c Class, active set, now time.Time) {
	l, g := &r.lanes[c], goalOf(c, active, r.base)
	if !isActive(r.used, now) && !g.isStrict && c != Background { // the path may have changed
		r.began = time.Time{}
	}
	switch {
	case l.window == 0 || l.streams == 0 && !isActive(l.used, now):
		l.window, l.rate, l.longest = min(cmp.Or(l.window, windowMax), firstWindows[c]), 0, 0
		if g.isStrict {
			l.window = min(l.window, 4*g.extra)
		}
	case g.extra < l.goal.extra:
		l.window = min(l.window, l.rate*(r.base+g.queue).Seconds()+g.extra)
	}
	l.goal, l.used, r.used = g, now, now
}

// isDraining reports whether the lane lets its queue run empty, because a period has just begun.
func (l *lane) isDraining(now time.Time) bool {
	began := now.Truncate(period)
	if !began.Equal(l.drained) {
		l.drained, l.drain = began, min(l.longest, drainMax)
	}
	return now.Sub(began) < l.drain
}

// acknowledge learns from the delay of a frame.
func (r *route) acknowledge(f flight, now time.Time) {
	l, delay := &r.lanes[f.class], now.Sub(f.at)
	if l.delivered += int64(f.bytes); delay < 0 { // the clock was set back
		return
	}
	delay = max(delay, time.Microsecond)
	if began := now.Truncate(period); !began.Equal(r.began) {
		if r.before = r.shortest; began.Sub(r.began) != period {
			r.before = delay
		}
		r.shortest, r.began = delay, began
	}
	r.shortest = min(r.shortest, delay)
	if base := min(r.shortest, r.before); !l.goal.isStrict || f.class == Person || r.base == 0 || base < r.base {
		r.base = base
	}
	l.used, r.used, l.longest = now, now, max(delay, l.longest-l.longest/8)
	if l.round.delay == 0 || delay < l.round.delay {
		l.round.delay = delay
	}
	l.round.rate = max(l.round.rate, float64(l.delivered-f.delivered)/delay.Seconds())
	if f.round == l.round.number {
		l.adjust(r.base)
	}
}

// adjust ends a round.
func (l *lane) adjust(base time.Duration) {
	g := l.goal
	queue, fitting := l.round.delay-base, l.round.rate*(base+g.queue).Seconds()+g.extra
	switch {
	case queue > g.queue:
		l.window = fitting
	case !l.round.isFull: // the streams had less to send, which says nothing about the line
	case !g.isStrict && queue < g.queue/4 && l.round.rate*base.Seconds() > l.window/4:
		l.window = max(l.window, fitting, 2*l.window)
	default:
		l.window = max(l.window, fitting)
	}
	l.window = min(l.window, windowMax)
	l.rate, l.round = l.round.rate, round{number: l.round.number + 1}
}
