package health_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/health"
	"osteon/node/nodetest"
)

func TestWrongClocksAndBrokenLinksAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		a, b, _ := r.Found("a1", "a"), r.Join("b1", "b"), r.Join("c1", "c")
		r.AwaitReady()
		expect := func(when string, seconds int, want ...string) {
			time.Sleep(time.Duration(seconds) * time.Second)
			var got []string
			for key, f := range findingsByKey(t, a) {
				if f.Check == "clock" || strings.HasPrefix(f.Check, "link") {
					got = append(got, key)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		b.Clock.Set(time.Minute)
		expect("one clock is ahead", 20, "clock@b1")
		r.Net.Cut("b1", "c1")
		expect("one link is cut", 50, "clock@b1", "link/b1/c1")
		if f := findingsByKey(t, a)["link/b1/c1"]; f.Health != health.HealthWarn || !strings.Contains(f.Found, "a1 relays") {
			t.Errorf("got %+v, want a warning that names the relay", f)
		}
		const kindRelay = 17 // an earlier release resets such streams
		a.Node().Member().Link().Handle(kindRelay, nil)
		a.Node().Member().Link().MarkDown(b.Node().ID())
		expect("no node relays", 50, "clock@b1", "link/b1/c1")
		if f := findingsByKey(t, a)["link/b1/c1"]; f.Health != health.HealthBad {
			t.Errorf("got %+v, want a fault", f)
		}
		r.Net.Heal()
		b.Clock.Set(0)
		expect("both are repaired", 30)
	})
}
