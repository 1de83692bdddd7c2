package member

import (
	"errors"
	"testing"
	"time"

	"osteon/node/config"
)

// One clock that is wrong changes nothing, neither this node's nor another's; without a majority there is no time.
func TestMiddleClock(t *testing.T) {
	t.Parallel()
	year, away := 365*24*time.Hour, PeerClock{Err: errors.New("no answer")}
	for _, test := range []struct {
		peers []PeerClock
		want  time.Duration
		err   error
	}{
		{nil, 0, nil},
		{[]PeerClock{{Ahead: -year}, {Ahead: -year}}, -year, nil}, // this one is fast
		{[]PeerClock{{Ahead: year}, {Ahead: time.Second}}, time.Second, nil},
		{[]PeerClock{{Ahead: year}}, 0, nil}, // of two the earlier
		{[]PeerClock{{Ahead: -year}}, -year, nil},
		{[]PeerClock{{Ahead: -year}, away}, -year, nil},
		{[]PeerClock{away}, 0, config.ErrRing},
		{[]PeerClock{away, away, {}}, 0, config.ErrRing},
	} {
		if got, err := middleClock(test.peers); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%+v: %v, %v; want %v, %v", test.peers, got, err, test.want, test.err)
		}
	}
}
