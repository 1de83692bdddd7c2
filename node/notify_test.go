package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestStartWaitsOnlyBrieflyForAQuorum(t *testing.T) {
	for quorumAfter, want := range map[time.Duration][]string{
		3 * time.Second: {"ready"},
		time.Minute:     {"serving, but not ready: no quorum", "ready"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ready := func() error {
				if time.Since(began) < quorumAfter {
					return errors.New("no quorum")
				}
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			var got []string
			notifyState(ctx, ready, func(state string) { got = append(got, state) })
			if !slices.Equal(got, want) {
				t.Errorf("a quorum after %s: got %q, want %q", quorumAfter, got, want)
			}
		})
	}
}
