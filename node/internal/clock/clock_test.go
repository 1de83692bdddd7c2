package clock

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

// A ring is a set of machines in a time that the test moves.
type ring struct {
	*testing.T
	right  time.Time
	wrong  []time.Duration
	clocks []*Clock
}

func newRing(t *testing.T, nodes int) *ring {
	r := &ring{t, time.Now(), make([]time.Duration, nodes), make([]*Clock, nodes)}
	for i := range nodes {
		r.start(i, State{})
	}
	r.pass(time.Minute)
	return r
}

func (r *ring) start(i int, saved State) {
	r.clocks[i] = New(func() time.Time { return shiftWall(r.right, r.wrong[i]) })
	r.clocks[i].Resume(saved)
}

func (r *ring) powerCut(lasts, wrong time.Duration) {
	saved := r.clocks[0].State()
	r.right = r.right.Add(lasts)
	for i := range r.clocks {
		r.wrong[i] = wrong
		r.start(i, saved)
	}
	r.pass(time.Second)
}

func (r *ring) setAll(wrong time.Duration) {
	for i := range r.wrong {
		r.wrong[i] = wrong
	}
	r.pass(time.Second)
}

func (r *ring) pass(d time.Duration) {
	r.right = r.right.Add(d)
	for _, c := range r.clocks {
		var readings []Reading
		for _, other := range r.clocks {
			if other != c {
				readings = append(readings, Reading{c.Now(), other.machine().Round(0), other.State().Trusted})
			}
		}
		c.Compare(readings)
	}
}

// want checks by how much Now and Trusted are ahead at each node.
func (r *ring) want(now, trusted time.Duration, settled bool) {
	r.Helper()
	for i, c := range r.clocks {
		gotNow, gotTrusted := c.Now().Round(0).Sub(r.right), c.Trusted().Round(0).Sub(r.right)
		if gotNow != now || gotTrusted != trusted || c.State().IsSettled != settled || c.Now().Sub(r.right) != 0 {
			r.Fatalf("node %d of %v: now %v, trusted %v, %+v; want %v, %v, settled %t", i, r.wrong, gotNow, gotTrusted, c.State(), now, trusted, settled)
		}
	}
}

func TestAMinorityOfClocksChangesNothing(t *testing.T) {
	jumps := []time.Duration{0, 6 * time.Minute, -6 * time.Minute, 2 * time.Hour, -3 * time.Hour, 20 * day, 11 * year, -10 * year}
	for seed := range uint64(50) {
		dice := rand.New(rand.NewPCG(seed, 65))
		r := newRing(t, 2+dice.IntN(5))
		for range 40 {
			i := dice.IntN(len(r.clocks) / 2)
			r.wrong[i] = jumps[dice.IntN(len(jumps))]
			r.want(0, 0, true)
			if dice.IntN(3) == 0 {
				r.start(i, r.clocks[i].State())
			}
			r.pass(time.Duration(dice.Int64N(int64(day))))
			r.want(0, 0, true)
		}
	}
}

// A reading can be some seconds old, so two clocks can seem wrong although they took turns.
func TestClocksThatAllDifferChangeNothing(t *testing.T) {
	r := newRing(t, 3)
	r.wrong[1], r.wrong[2] = 2*time.Hour, 20*day
	r.pass(time.Second)
	r.want(0, 0, true)
}

func TestAllClocksJump(t *testing.T) {
	for _, nodes := range []int{1, 2, 3} {
		for jump, shown := range map[time.Duration]time.Duration{11 * year: 0, 2 * day: 2 * day, -3 * time.Hour: 0, -10 * year: 0} {
			r := newRing(t, nodes)
			r.setAll(jump)
			r.want(shown, 0, false)
			r.powerCut(0, jump)
			r.pass(60 * day)
			r.want(shown, 0, false)
			r.setAll(0)
			r.want(0, 0, true)
			r.setAll(jump)
			r.clocks[0].Confirm()
			r.pass(time.Second)
			r.want(jump, jump, true)
		}
	}
}

func TestAllNodesStartLater(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		r := newRing(t, nodes)
		r.powerCut(time.Minute, 0)
		r.want(0, 0, true)
		r.powerCut(2*day, 0)
		r.pass(day)
		r.want(0, -2*day, false)
		r.pass(day)
		r.want(0, 0, true)
		r.powerCut(0, 20*day)
		r.pass(year)
		r.want(20*day, 0, false)
		r.powerCut(3*time.Hour, -10*year)
		r.want(-3*time.Hour, -3*time.Hour, false)
		r.setAll(0)
		r.pass(3 * time.Hour)
		r.want(0, 0, true)
	}
}

func TestANodeLearnsTheTrustedTime(t *testing.T) {
	r := newRing(t, 3)
	r.start(0, State{Trusted: r.right.Round(0).Add(-year)})
	r.pass(time.Second)
	r.want(0, 0, true)
	r.powerCut(0, 20*day)
	for _, saved := range []State{{}, {Trusted: r.clocks[0].Now().Round(0), IsGuess: true}} {
		r.start(0, saved)
		r.pass(time.Second)
		r.want(20*day, 0, false)
	}
	r.powerCut(0, year)
	r.want(0, 0, false)
}

func TestANodeDoesNotJumpBeforeTheOthersAnswer(t *testing.T) {
	r := newRing(t, 1)
	r.clocks[0].ExpectOthers()
	r.wrong[0] = 2 * time.Hour
	r.want(0, 0, true)
}

func TestShiftKeepsDeadlines(t *testing.T) {
	now := time.Now()
	if got := shiftWall(now, -11*year); got.Sub(now) != 0 || got.Round(0).Sub(now) != -11*year {
		t.Errorf("%v became %v", now, got)
	}
}

func TestAClockBeyondTheRangeOfMonotonicTimes(t *testing.T) {
	var wrong time.Duration
	c := New(func() time.Time { return shiftWall(time.Now(), wrong) })
	c.Compare(nil)
	if wrong = 150 * year; c.Trusted().Year() > time.Now().Year()+1 || c.State().IsSettled {
		t.Errorf("got %+v", c.State())
	}
}

// The other clock may be right again, so its last reading must not make a majority with a step.
func TestAStepWaitsForNewReadings(t *testing.T) {
	r := newRing(t, 3)
	r.wrong[1] = 20 * day
	r.pass(time.Second)
	r.wrong[0], r.wrong[1] = 2*time.Hour, 0
	if off := r.clocks[0].Now().Round(0).Sub(r.right); off.Abs() > time.Second {
		t.Errorf("the node's time is off by %s", off)
	}
}
