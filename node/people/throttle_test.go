package people

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// guesser tries passwords on a throttle with a clock of its own.
type guesser struct {
	*throttle
	t     *testing.T
	clock time.Time
}

func newGuesser(t *testing.T) *guesser {
	g := &guesser{t: t, clock: time.Unix(1e9, 0)}
	g.throttle = newThrottle(func() time.Time { return g.clock })
	return g
}

// guess returns how long the throttle asks to wait, or 0 if it checked the password.
func (g *guesser) guess(user, address string, right bool) time.Duration {
	_, err := g.try(g.t.Context(), user, address, func() (bool, error) { return right, nil })
	if refused, ok := errors.AsType[*Refusal](err); ok {
		return refused.RetryAfter
	}
	return 0
}

func TestGuessesSlowDown(t *testing.T) {
	g := newGuesser(t)
	for range byPair.free {
		if wait := g.guess("alice", "192.0.2.1", false); wait != 0 {
			t.Fatalf("an early guess waits %s", wait)
		}
	}
	for want := time.Second; want < 2*byPair.longest; want *= 2 {
		wait := g.guess("alice", "192.0.2.1", true)
		if wait != min(want, byPair.longest) {
			t.Fatalf("the right password waits %s, want %s", wait, want)
		}
		g.clock = g.clock.Add(wait)
		g.guess("alice", "192.0.2.1", false)
	}
	g.clock = g.clock.Add(byPair.longest)
	if g.guess("alice", "192.0.2.1", true)+g.guess("alice", "192.0.2.1", false)+g.guess("alice", "192.0.2.1", true) != 0 {
		t.Error("a sign-in does not clear the failures")
	}
}

func TestGuessesFromElsewhereDoNotLockAUserOut(t *testing.T) {
	g := newGuesser(t)
	g.guess("alice", "192.0.2.1", true)
	for i := range byUser.free {
		g.guess("alice", fmt.Sprint("198.51.100.", i), false)
	}
	if g.guess("alice", "198.51.100.200", false) == 0 {
		t.Error("guesses from many addresses are not slowed")
	}
	if wait := g.guess("alice", "192.0.2.1", true); wait != 0 {
		t.Errorf("alice waits %s at her own desk", wait)
	}
}

func TestOneNetworkThatTriesManyUsersSlowsDown(t *testing.T) {
	g := newGuesser(t)
	for i := range byAddress.free {
		g.guess(fmt.Sprint("user", i), fmt.Sprintf("2001:db8::%x", i), false)
	}
	if g.guess("another", "2001:db8::ffff", false) == 0 || g.guess("another", "2001:db8:1::1", false) != 0 {
		t.Error("want only the guessing network slowed")
	}
}

func TestParallelGuessesGainNothing(t *testing.T) {
	g := newGuesser(t)
	var checked atomic.Int64
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			g.try(t.Context(), "alice", "192.0.2.1", func() (bool, error) { checked.Add(1); runtime.Gosched(); return false, nil })
		})
	}
	all.Wait()
	if checked.Load() != int64(byPair.free) {
		t.Errorf("%d guesses were checked, want %d", checked.Load(), byPair.free)
	}
}

func TestAFloodOfNamesIsBoundedAndKeepsItsTarget(t *testing.T) {
	g := newGuesser(t)
	for range byPair.free {
		g.guess("alice", "192.0.2.1", false)
	}
	for i := range countsMax / 2 {
		g.guess(fmt.Sprint("user", i), fmt.Sprintf("10.0.%d.%d", i>>8, i&255), false)
	}
	if len(g.failed) > countsMax+3 || g.guess("alice", "192.0.2.1", false) == 0 {
		t.Errorf("%d counts; want at most %d, with that of alice", len(g.failed), countsMax)
	}
}

func TestOneAddressRunsABoundedNumberOfAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuesser(t)
		g.guess("alice", "192.0.2.1", true)
		var checking, refused atomic.Int64
		release := make(chan struct{})
		for i := range 1000 {
			go func() {
				_, err := g.try(t.Context(), fmt.Sprint("user", i), "192.0.2.1", func() (bool, error) { checking.Add(1); <-release; return true, nil })
				if r, ok := errors.AsType[*Refusal](err); ok && r.Status == 429 && r.RetryAfter > 0 {
					refused.Add(1)
				}
			}()
		}
		synctest.Wait()
		if checking.Load() != 128 || refused.Load() != 1000-128 {
			t.Errorf("%d attempts run and %d were refused, want 128 to run and the rest refused", checking.Load(), refused.Load())
		}
		if g.guess("bob", "192.0.2.2", true)+g.guess("alice", "192.0.2.1", true) != 0 {
			t.Error("another address, or a user who signed in from this one before, has to wait")
		}
		close(release)
		synctest.Wait()
		if wait := g.guess("carol", "192.0.2.1", true); wait != 0 {
			t.Errorf("the address waits %s after its attempts have ended", wait)
		}
	})
}
