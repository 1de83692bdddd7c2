package nodetest

import (
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/member"
)

// On long lines, the relay takes over only after ack.wait has ended.
func TestAChangeOfRouteRefusesNoStore(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{40 * time.Millisecond, 70 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCalmScenario(t, 27, 2, 1, sealByHand)
				sure(s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "w1", Site: "w", Witness: true})).Start()
				s.ring.AwaitReady()
				s.ring.Net.Lines(Path{}, Path{Delay: delay})
				for range 10 {
					s.store("a1", false)
					time.Sleep(time.Second)
				}
				s.ring.Net.Cut("a", "b")
				began := time.Now()
				s.store("a1", false)
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the store took %s", took)
				}
			})
		})
	}
}
