package prefetch

import (
	"context"
	"strconv"
	"testing"
	"time"
)

func TestAPressingStudyKeepsItsIntervalsBehindManyOthers(t *testing.T) {
	const count = 5 * urgentStudies
	var share []study
	for i := range count + 1 {
		share = append(share, study{uid: strconv.Itoa(i), isPressing: i < count})
	}
	late, touched, distant := share[count-1].uid, share[count-2].uid, share[count].uid
	asked := map[string]int{}
	s := New(Config{HotAllowed: func() int64 { return 1 }, Warm: func(_ context.Context, uid string) (bool, error) {
		asked[uid]++
		return uid != late, nil
	}})
	for _, after := range []time.Duration{0, retryAfter, touchEvery} {
		if err := s.warmAll(t.Context(), share, time.Unix(0, 0).Add(after)); err != nil {
			t.Fatal(err)
		}
	}
	if asked[late] != 3 || asked[touched] != 2 || asked[distant] != 1 {
		t.Errorf("asked %d, %d and %d times, want 3, 2 and 1", asked[late], asked[touched], asked[distant])
	}
}
