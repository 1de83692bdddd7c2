package cluster

import (
	"testing"
	"time"
)

func TestUsualDay(t *testing.T) {
	for _, tt := range []struct {
		weeks [demandWeeks]int64
		age   time.Duration
	}{
		{[...]int64{100, 0, 0}, time.Minute},
		{[...]int64{700, 300, 0}, 10 * day},
		{[...]int64{90_000, 700, 650}, 400 * day},
		{[...]int64{0, 750, 700}, 400 * day},
	} {
		if got := usualDay(tt.weeks, tt.age); got != 100 {
			t.Errorf("%+v: got %d bytes a day, want 100", tt, got)
		}
	}
}
