package health_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/nodetest"
)

func TestANodeThatNobodyReachesSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isCorrected := false
		r := nodetest.New(t, nodetest.Config{Configure: func(_ string, cfg *config.Config) {
			if isCorrected {
				cfg.Link.Advertise = cfg.Link.Listen
			}
		}})
		defer r.Close()
		a, b, _ := r.Found("a1", "a"), r.Join("b1", "b"), r.Join("c1", "c")
		r.AwaitReady()
		const logged, key = "no other node reaches this node", "link.advertise@b1"
		r.Net.Isolate("b1")
		time.Sleep(time.Minute)
		if r.Net.Heal(); r.Logged(logged) {
			t.Error("a node with the right address reports it")
		}

		b.Stop()
		moved := r.Clone(b, "moved")
		moved.Start()
		time.Sleep(time.Minute)
		want := b.Config().Link.Listen + "; they see it at " + moved.Config().Link.Listen
		status, err := moved.Node().Health().Status(t.Context())
		if err != nil || !r.Logged(logged) {
			t.Errorf("the log is silent, or status fails: %v", err)
		}
		for door, all := range map[string][]health.Finding{
			"status":       status.Concerns,
			"doctor":       moved.Node().Health().Doctor(t.Context()).Findings,
			"another node": {findingsByKey(t, a)[key]},
		} {
			if !slices.ContainsFunc(all, func(f health.Finding) bool { return strings.Contains(f.Found, want) }) {
				t.Errorf("%s has %+v, want %q", door, all, want)
			}
		}

		moved.Stop()
		isCorrected = true
		moved.Start()
		time.Sleep(time.Minute)
		if f, found := findingsByKey(t, a)[key]; found {
			t.Errorf("after the correction: %+v", f)
		}
	})
}
