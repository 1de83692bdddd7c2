package node

import (
	"errors"
	"testing"
	"time"
)

// One clock that is wrong changes nothing, neither this node's nor another's; without a majority there is no time.
func TestMiddleClock(t *testing.T) {
	t.Parallel()
	year, away := 365*24*time.Hour, peerClock{err: errors.New("no answer")}
	for _, test := range []struct {
		peers []peerClock
		want  time.Duration
		err   error
	}{
		{nil, 0, nil},
		{[]peerClock{{ahead: -year}, {ahead: -year}}, -year, nil}, // this one is fast
		{[]peerClock{{ahead: year}, {ahead: time.Second}}, time.Second, nil},
		{[]peerClock{{ahead: year}}, 0, nil}, // of two the earlier
		{[]peerClock{{ahead: -year}}, -year, nil},
		{[]peerClock{{ahead: -year}, away}, -year, nil},
		{[]peerClock{away}, 0, ErrRing},
		{[]peerClock{away, away, {}}, 0, ErrRing},
	} {
		if got, err := middleClock(test.peers); got != test.want || !errors.Is(err, test.err) {
			t.Errorf("%+v: %v, %v; want %v, %v", test.peers, got, err, test.want, test.err)
		}
	}
}
