// Package clock keeps a node's time right while a machine's clock is wrong.
//
// A Clock gives two times. Now is the time of most machines of the ring, and dates all that the
// node does. Trusted advances only by the time that a running node has measured. Work that cannot
// be undone waits while the two differ, because a jump of all clocks looks like a long power cut.
//
// Each time is kept as an offset from the monotonic clock, which nobody can set. The package does
// no I/O: its caller asks the other nodes, and saves the trusted time for the next start.
package clock

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stepMin is the smallest change of the machine's clock that counts as a step.
	stepMin = time.Second
	// skewMax is how far the machine's clock may be from the others' and still be used.
	skewMax = 5 * time.Second
	// Slack is the gap to the trusted time that is accepted at once. It covers a restart.
	Slack = 5 * time.Minute
	// A larger gap is accepted once it has lasted as long as it is large. That holds up to jumpMax
	// for a jump, and up to outageMax for a time in which no node ran. The rest needs an admin.
	jumpMax   = time.Hour
	outageMax = 7 * 24 * time.Hour
	// Now follows a jump up to outageMax, and a time in which no node ran up to followedMax.
	followedMax = 180 * 24 * time.Hour
)

// A Clock is safe for concurrent use.
type Clock struct {
	machine func() time.Time
	start   time.Time

	mu    sync.Mutex // serializes changes; readers take no lock
	state atomic.Pointer[state]
}

// A Reading is the answer of another node.
type Reading struct {
	// At is the time of this Clock at which the other node read its own.
	At time.Time
	// Machine is the time of its machine. Trusted is its trusted time, or zero.
	Machine, Trusted time.Time
}

// The durations in a state are offsets, except for since. A published state never changes.
type state struct {
	own, most, now, trusted time.Duration
	// peers and peersTrusted are from the last Compare. They stay valid on an island.
	peers, peersTrusted []time.Duration
	// since is the uptime at which most last jumped. hasJumped is set if that led away from trusted.
	since                                    time.Duration
	hasJumped, hasTrust, isGuess, isCompared bool
}

// New returns a Clock that shows the machine's time until it learns more.
func New(machine func() time.Time) *Clock {
	c := &Clock{machine: machine, start: machine()}
	c.state.Store(&state{})
	return c
}

// Resume takes Trusted, HasJumped and IsGuess from before the start, unless Trusted is zero.
func (c *Clock) Resume(saved State) {
	if saved.Trusted.IsZero() {
		return
	}
	c.change(func(s *state, uptime time.Duration) {
		s.trusted, s.hasTrust = c.offset(saved.Trusted, uptime), true
		s.hasJumped, s.isGuess = saved.HasJumped, saved.IsGuess
	})
}

// Compare takes the readings of other nodes. With this node they must be a majority.
func (c *Clock) Compare(readings []Reading) {
	c.change(func(s *state, _ time.Duration) {
		s.peers, s.peersTrusted = nil, nil
		for _, r := range readings {
			uptime := r.At.Sub(c.start)
			s.peers = append(s.peers, c.offset(r.Machine, uptime))
			if !r.Trusted.IsZero() {
				s.peersTrusted = append(s.peersTrusted, c.offset(r.Trusted, uptime))
			}
		}
		if (!s.hasTrust || s.isGuess) && len(s.peersTrusted) > 0 {
			s.trusted, s.hasTrust = slices.Max(s.peersTrusted), true
		}
		if !s.isCompared { // to learn the others' time is no jump
			s.most, s.isCompared, s.isGuess = s.median(), true, false
		}
	})
}

// ExpectOthers says that other nodes exist. Until they answer, they count as showing this time, so
// the machine's clock cannot jump alone.
func (c *Clock) ExpectOthers() {
	c.change(func(s *state, _ time.Duration) {
		if len(s.peers) == 0 {
			s.peers = []time.Duration{s.most}
		}
	})
}

// Confirm trusts the time of most machines. The other nodes follow at their next Compare.
func (c *Clock) Confirm() {
	c.change(func(s *state, _ time.Duration) { s.trusted, s.hasTrust = s.median(), true })
}

// Now returns the node's time. It has the machine's monotonic reading, so durations and deadlines
// stay right when the time is corrected.
func (c *Clock) Now() time.Time {
	s, r := c.current()
	return c.timeAt(s.now, s, r)
}

// Machine returns the time of the machine's own clock.
func (c *Clock) Machine() time.Time { return c.machine() }

// Trusted returns a time that has certainly come. It is Now until the first Resume or Compare.
func (c *Clock) Trusted() time.Time {
	s, r := c.current()
	if !s.hasTrust {
		return c.timeAt(s.now, s, r)
	}
	return c.timeAt(min(s.now, s.trusted), s, r)
}

// A State describes a Clock.
type State struct {
	// Most is the time of most machines. Trusted is zero until a majority has agreed on a time.
	Most, Trusted time.Time
	// IsCompared is set once a majority has answered, and IsSettled while Most is trusted.
	IsCompared, IsSettled bool
	// IsPlausible is set if IsCompared is, or if the machine's clock fits the trusted time.
	IsPlausible bool
	// IsGuess is set if Trusted gives way to that of the other nodes at the first Compare.
	IsGuess bool
	// IsCorrected is set while Now is not the machine's time.
	IsCorrected bool
	// HasJumped is set if most clocks left the trusted time while this node ran.
	HasJumped bool
	// NeedsAdmin is set if only Confirm or the return of the clocks settles the time.
	NeedsAdmin bool
}

// State returns the present state.
func (c *Clock) State() State {
	s, r := c.current()
	st := State{Most: c.timeAt(s.most, s, r).Round(0), IsCompared: s.isCompared, IsGuess: s.isGuess, IsCorrected: s.now != s.own}
	st.IsPlausible = s.isCompared || s.hasTrust && s.isNear(s.trusted)
	if s.hasTrust {
		st.Trusted = c.timeAt(s.trusted, s, r).Round(0)
		st.IsSettled, st.HasJumped = s.isCompared && s.trusted == s.most, s.hasJumped
		st.NeedsAdmin = s.isCompared && !s.maySettle()
	}
	return st
}

// A sample is one reading of the machine's clock.
type sample struct {
	raw         time.Time
	uptime, own time.Duration
}

func (c *Clock) sample() sample {
	raw := c.machine()
	uptime := raw.Sub(c.start)
	if isMonotonic(c.start) && !isMonotonic(raw) { // package time drops the reading after 2157
		uptime = time.Since(c.start)
	}
	return sample{raw, uptime, c.offset(raw, uptime)}
}

func (c *Clock) offset(t time.Time, uptime time.Duration) time.Duration {
	return t.Sub(c.start.Round(0).Add(uptime))
}

func (c *Clock) timeAt(offset time.Duration, s *state, r sample) time.Time {
	if offset == s.own {
		return r.raw
	}
	return shiftWall(c.start.Add(r.uptime), offset)
}

// current judges a step of the machine's clock before anybody sees the new time.
func (c *Clock) current() (*state, sample) {
	if s, r := c.state.Load(), c.sample(); (r.own - s.own).Abs() < stepMin {
		return s, r
	}
	return c.change(func(*state, time.Duration) {})
}

func (c *Clock) change(edit func(s *state, uptime time.Duration)) (*state, sample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, r := *c.state.Load(), c.sample()
	if (r.own - s.own).Abs() > Slack { // the others may have stepped too, so only new readings count
		s.peers = slices.Repeat([]time.Duration{s.most}, len(s.peers))
	}
	s.own = r.own
	edit(&s, r.uptime)
	s.decide(r.uptime)
	c.state.Store(&s)
	return &s, r
}

// median returns the middle of all clocks. Of two in the middle it takes the earlier, unless they
// are far apart and the later is nearer to the trusted time. A middle clock that no other one
// supports gives way to the clock that is nearest to the trusted time.
func (s *state) median() time.Duration {
	all := append([]time.Duration{s.own}, s.peers...)
	slices.Sort(all)
	middle, later, known := all[(len(all)-1)/2], all[len(all)/2], s.now
	if s.hasTrust {
		known = s.trusted
	}
	if later-middle > Slack && (later-known).Abs() < (middle-known).Abs() {
		middle = later
	}
	alike := slices.DeleteFunc(slices.Clone(all), func(other time.Duration) bool { return (other - middle).Abs() > Slack })
	if len(alike) == 1 && s.hasTrust {
		middle = slices.MinFunc(all, func(a, b time.Duration) int { return cmp.Compare((a - known).Abs(), (b - known).Abs()) })
	}
	if (middle - s.own).Abs() <= skewMax {
		return s.own
	}
	return middle
}

func (s *state) decide(uptime time.Duration) {
	most := s.median()
	if (most - s.most).Abs() > Slack {
		s.since, s.hasJumped = uptime, s.isCompared && (most-s.trusted).Abs() > (s.most-s.trusted).Abs()
	}
	if s.most = most; s.isCompared {
		s.advanceTrust(uptime)
	}
	// What got an earlier date would expire when the clocks return.
	gap := most - s.trusted
	if s.now = most; s.hasTrust && (gap < -Slack || gap > followedMax || gap > outageMax && s.hasJumped) {
		s.now = s.trusted
	}
}

func (s *state) advanceTrust(uptime time.Duration) {
	if !s.hasTrust {
		s.trusted, s.hasTrust, s.hasJumped = s.most, s.isAgreed(), false
		return
	}
	for _, peer := range s.peersTrusted { // it ran while this node did not, or an admin told it
		if s.isNear(peer) || s.trusted < peer && peer < s.most {
			s.trusted = peer
		}
	}
	if s.isNear(s.trusted) || s.maySettle() && uptime-s.since >= (s.most-s.trusted).Abs() {
		s.trusted, s.hasJumped = s.most, false
	}
}

func (s *state) isNear(offset time.Duration) bool { return (offset - s.most).Abs() <= Slack }

// isAgreed reports whether more than half of the clocks show about the same time.
func (s *state) isAgreed() bool {
	far := slices.DeleteFunc(append([]time.Duration{s.own}, s.peers...), s.isNear)
	return 2*len(far) < len(s.peers)+1
}

func (s *state) maySettle() bool {
	gap := s.most - s.trusted
	return gap.Abs() <= jumpMax || !s.hasJumped && gap > 0 && gap <= outageMax
}
