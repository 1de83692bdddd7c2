package node

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"osteon/raft/catalog"
)

// The alert for a study that is owed for long goes on when what is owed cannot be counted in time.
func TestOwedStaysWhenItCannotBeCounted(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "a1"))
	if _, err := Init(t.Context(), cfg, Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, cfg)
	defer n.end(t)
	await(t, "ready", func() bool { return n.Ready() == nil })
	notDue := `{"since":"2020-01-01T00:00:00Z","tries":1,"at":"` + time.Now().Format(time.RFC3339) + `","asked":["1.9"]}`
	if err := n.do(t.Context(), catalog.PutSetting{Key: "owed/VNA/7/1.2.3", Value: []byte(notDue)}); err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if count, _, err := n.owed(over); err == nil {
		t.Errorf("%d are owed, although nothing was ever counted", count)
	}
	for _, ctx := range []context.Context{t.Context(), over} {
		if count, oldest, err := n.owed(ctx); err != nil || count != 1 || oldest < deliveryAlarm {
			t.Errorf("%d are owed for %v, %v; want 1 for years", count, oldest, err)
		}
	}
}
