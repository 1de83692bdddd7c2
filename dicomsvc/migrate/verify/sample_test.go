package verify

import (
	"math/rand/v2"
	"testing"
)

func TestSampleReservesHalfForOtherSenders(t *testing.T) {
	for _, c := range []struct{ copied, foreign, wantCopied, wantForeign int }{
		{1000, 0, 10, 0}, {1000, 2, 8, 2}, {1000, 1000, 5, 5}, {1, 1000, 1, 9}, {3, 2, 3, 2},
	} {
		s := sample{size: 10, random: rand.New(rand.NewPCG(1, 2))}
		for i := range c.copied + c.foreign {
			s.offer(pick{foreign: i < c.foreign})
		}
		got := map[bool]int{}
		for _, p := range s.picks() {
			got[p.foreign]++
		}
		if got[false] != c.wantCopied || got[true] != c.wantForeign {
			t.Errorf("%+v: got %d copied and %d foreign", c, got[false], got[true])
		}
	}
}
