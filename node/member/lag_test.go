package member

import (
	"math"
	"testing"
	"time"

	"osteon/node/config"
)

// TestLag: a node that applies what comes is not behind, however busy the ring is; one that hears no leader, or applies nothing, is.
func TestLag(t *testing.T) {
	var l lag
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
	l.look(at(0), 0, 0, math.MaxInt64)
	if d := l.behind(at(0)); d < silenceMax {
		t.Errorf("a leader was never heard, and the node is %s behind", d)
	}
	for s := range 60 { // always a few entries under way
		l.look(at(s), uint64(100*s), uint64(100*s+5), 0)
	}
	if d := l.behind(at(60)); d > 3*time.Second {
		t.Errorf("busy, and %s behind", d)
	}
	for s := 60; s < 90; s++ { // an island
		l.look(at(s), 5905, 5905, time.Duration(s-60)*time.Second)
	}
	if d := l.behind(at(90)); d < 29*time.Second || d > 32*time.Second {
		t.Errorf("30 s without a leader, and %s behind", d)
	}
	l.look(at(91), 5905, 9000, 0)
	if d := l.behind(at(91)); d < 30*time.Second {
		t.Errorf("a leader again, nothing applied yet, and %s behind", d)
	}
	l.look(at(93), 9000, 9001, 0)
	if d := l.behind(at(93)); d > 2*time.Second {
		t.Errorf("applied what was missing, and %s behind", d)
	}
}

func TestLagOfAMember(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	late := newMember(config.Config{}, config.Env{Now: func() time.Time { return start.Add(12 * time.Second) }})
	late.caughtUp.Store(true)
	if late.lag.look(start, 7, 7, 0); late.Lag() != 12*time.Second {
		t.Errorf("12 s after all was applied the node is %s behind", late.Lag())
	}
}
