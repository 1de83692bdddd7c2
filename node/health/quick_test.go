package health_test

import (
	"testing"
	"testing/synctest"

	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestAnOpenRequestWarnsAndADrainDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		n := r.Found("a1", "a")
		r.AwaitReady()
		officer := catalog.Principal{Kind: catalog.PrincipalPerson, Name: "officer"}
		if f, warned := findingsByKey(t, n)["requests"]; warned {
			t.Errorf("without a request: %+v", f)
		}
		ask := catalog.Request{ID: [16]byte{1}, Kind: catalog.SetLimits, Why: "test"}
		ask.Limits.PerDay = 1000
		if err := n.Node().Archive().Request(t.Context(), officer, ask); err != nil {
			t.Fatal(err)
		}
		if _, warned := findingsByKey(t, n)["requests"]; !warned {
			t.Error("an open request gets no warning")
		}
		n.Node().Archive().Backlog().Drain()
		if f, ok := findingsByKey(t, n)["ready@a1"]; ok {
			t.Errorf("a drain counts as a fault: %+v", f)
		}
	})
}
