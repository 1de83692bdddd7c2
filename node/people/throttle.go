package people

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

const (
	// forgetAfter is how long a count of failures outlives its last failure.
	forgetAfter = time.Hour
	// countsMax bounds the counts of failures, and the addresses that are remembered as familiar.
	countsMax = 1 << 16
	// runningMax bounds the attempts that one address runs at once, because a failure counts only
	// after its check. A whole hospital may share the address.
	runningMax = 128
)

// A backoff allows some failures, and then doubles the wait from one second up to a limit.
type backoff struct {
	free    int
	longest time.Duration
}

var (
	// byPair slows one address that guesses one user's password.
	byPair = backoff{5, 15 * time.Minute}
	// byUser slows many addresses that guess one user's password.
	byUser = backoff{10, time.Minute}
	// byAddress slows one address that tries many users. A whole ward may share the address.
	byAddress = backoff{50, 10 * time.Second}
)

// A source is a user, an address, or a user at an address.
type source struct{ user, address string }

type failures struct {
	count int
	last  time.Time
}

// A throttle slows the guessing of passwords on this node. It treats known and unknown names alike.
// An address from which a user has signed in is subject to byPair alone, so that guesses from other
// addresses cannot lock that user out.
type throttle struct {
	now func() time.Time

	mu       sync.Mutex
	failed   map[source]failures
	familiar map[source]struct{}
	running  map[string]chan struct{} // by user; closed when the attempt ends
	busy     map[string]int           // running attempts by address
}

func newThrottle(now func() time.Time) *throttle {
	return &throttle{now: now, failed: map[source]failures{}, familiar: map[source]struct{}{}, running: map[string]chan struct{}{}, busy: map[string]int{}}
}

// try runs check unless the caller has to wait. Attempts for one user run one after the other, so
// parallel guesses gain nothing. An attempt for which check returns an error does not count.
func (t *throttle) try(ctx context.Context, user, address string, check func() (bool, error)) (bool, error) {
	pair := source{user, network(address)}
	for {
		other, err := t.begin(pair)
		if err != nil {
			return false, err
		}
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	defer t.end(pair)
	ok, err := check()
	if err == nil {
		t.count(pair, ok)
	}
	return ok, err
}

// tooMany returns a Refusal that asks the caller to wait, rounded up to whole seconds.
func tooMany(what string, wait time.Duration) error {
	wait = (wait + time.Second - 1).Truncate(time.Second)
	return &Refusal{Status: http.StatusTooManyRequests, RetryAfter: wait, What: what, Remedy: fmt.Sprintf("try again in %s", wait)}
}

// begin starts an attempt, or returns a Refusal, or the user's running attempt.
func (t *throttle) begin(pair source) (other chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	wait := t.wait(pair, byPair)
	_, familiar := t.familiar[pair]
	if !familiar {
		wait = max(wait, t.wait(source{user: pair.user}, byUser), t.wait(source{address: pair.address}, byAddress))
	}
	if wait > 0 {
		return nil, tooMany("too many sign-ins have failed", wait)
	}
	if !familiar && t.busy[pair.address] >= runningMax {
		return nil, tooMany("too many sign-ins from this address are running", time.Second)
	}
	if other = t.running[pair.user]; other == nil {
		t.running[pair.user] = make(chan struct{})
		t.busy[pair.address]++
	}
	return other, nil
}

func (t *throttle) end(pair source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.running[pair.user])
	delete(t.running, pair.user)
	if t.busy[pair.address]--; t.busy[pair.address] == 0 {
		delete(t.busy, pair.address)
	}
}

func (t *throttle) wait(of source, b backoff) time.Duration {
	f := t.failed[of]
	if f.count < b.free {
		return 0
	}
	delay := min(b.longest, time.Second<<min(f.count-b.free, 20))
	return min(delay, f.last.Add(delay).Sub(t.now())) // the clock may have been set back
}

func (t *throttle) count(pair source, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ok {
		delete(t.failed, pair)
		if len(t.familiar) >= countsMax {
			clear(t.familiar)
		}
		t.familiar[pair] = struct{}{}
		return
	}
	now := t.now()
	// When the table is full, the lowest counts go first: new names cannot push out a real target.
	for floor := 0; len(t.failed) >= countsMax || floor > 0 && len(t.failed) > countsMax/2; floor = 2*floor + 1 {
		maps.DeleteFunc(t.failed, func(_ source, f failures) bool { return f.count <= floor || now.Sub(f.last) > forgetAfter })
	}
	for _, of := range []source{pair, {user: pair.user}, {address: pair.address}} {
		f := t.failed[of]
		if now.Sub(f.last) > forgetAfter {
			f.count = 0
		}
		t.failed[of] = failures{f.count + 1, now}
	}
}

// network returns the address, or its /64 for IPv6, because one machine can use all of those.
func network(address string) string {
	if a, err := netip.ParseAddr(address); err == nil && a.Is6() {
		return netip.PrefixFrom(a, 64).Masked().String()
	}
	return cmp.Or(address, "unknown")
}
