package erasure

import (
	"errors"
	"testing"
	"time"

	"osteon/erasure/place"
)

func TestSilentCopyIsSentAgainOnAnotherRoute(t *testing.T) {
	for name, tt := range map[string]struct {
		fault        fault
		answers      bool
		wait, within time.Duration
		want         error
	}{
		"TCP is blocked":        {blocksTCP, true, 2 * time.Second, 3 * time.Second, nil},
		"the wait is 4.5 s":     {blocksTCP, true, 4500 * time.Millisecond, 3 * time.Second, nil},
		"the wait is a minute":  {blocksTCP, true, time.Minute, 3 * time.Second, nil},
		"the nodes are gone":    {stalls, false, 2 * time.Second, 2 * time.Second, ErrNoPartner},
		"their disks stall":     {stalls, true, 2 * time.Second, 4 * time.Second, ErrNoPartner},
		"the wait is long, too": {stalls, true, 4 * time.Second, 5 * time.Second, ErrNoPartner},
	} {
		t.Run(name, synctested(func(t *testing.T) {
			m := openStores(t, "abc", Ack{Wait: tt.wait})
			m.nodes[0].cfg.Answers = func(place.NodeID) bool { return tt.answers }
			m.nodes[1].fault, m.nodes[2].fault = tt.fault, tt.fault
			data, key, note := testObject(faultAfter + 50_000)
			began := time.Now()
			acked, err := m.put([]byte("study"), data, key, note)
			if took := time.Since(began); !errors.Is(err, tt.want) || took > tt.within {
				t.Fatalf("got %v after %s, want %v within %s", err, took, tt.want, tt.within)
			}
			if err == nil {
				m.check(acked, data, key, note)
			}
		}))
	}
}
