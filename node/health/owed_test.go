package health_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/health"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

// The alert for a study that is owed for long goes on when what is owed cannot be counted in time.
func TestOwedStaysWhenItCannotBeCounted(t *testing.T) {
	synctest.Test(t, owedStays)
}

func owedStays(t *testing.T) {
	r := nodetest.New(t, nodetest.Config{})
	defer r.Close()
	n := r.Found("a1", "a").Node()
	r.AwaitReady()
	notDue := `{"since":"1990-01-01T00:00:00Z","tries":1,"at":"` + time.Now().Format(time.RFC3339) + `","asked":["1.9"]}`
	if err := n.Member().Do(t.Context(), n.Member().System(), catalog.PutSetting{Key: "owed/VNA/7/1.2.3", Value: []byte(notDue)}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // the node moves the record into its queue, and a count meanwhile can see it in both places
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if count, _, err := n.Health().Owed(over); err == nil {
		t.Errorf("%d are owed, although nothing was ever counted", count)
	}
	for _, ctx := range []context.Context{t.Context(), over} {
		if count, oldest, err := n.Health().Owed(ctx); err != nil || count != 1 || oldest < health.DeliveryAlarm {
			t.Errorf("%d are owed for %v, %v; want 1 for years", count, oldest, err)
		}
	}
}
