package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A testRing has one node, which leads while leads is set.
type testRing struct {
	Ring
	leads atomic.Bool
}

func (r *testRing) Leads() bool { return r.leads.Load() }

func TestAJobBacksOffReportsAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Now: time.Now, Log: slog.New(slog.DiscardHandler)})
		var in testRing
		var steps atomic.Int32
		var result atomic.Pointer[error]
		sweep := Job{Name: "sweep", Owner: Leader, Every: time.Second, Step: func(context.Context) error {
			steps.Add(1)
			return *result.Load()
		}}
		go r.Run(t.Context(), &in, sweep)
		go r.Run(t.Context(), &in, sweep)
		minute := func(leads bool, err error) (int32, []Status) {
			in.leads.Store(leads)
			result.Store(&err)
			time.Sleep(time.Minute + time.Millisecond)
			return steps.Swap(0), r.Statuses()
		}

		if n, got := minute(true, nil); n != 60 || got[0].LastSuccess.IsZero() {
			t.Errorf("%d steps, want 60 for both calls together: %+v", n, got)
		}
		if n, got := minute(true, ErrNoQuorum); n != 60 || got[0].Failures > 0 {
			t.Errorf("without a quorum: %d steps, %+v", n, got)
		}
		n, got := minute(true, errors.New("disk full"))
		if s := got[0]; n < 6 || n > 7 || s.Failures != int(n) || s.Cause != "disk full" || s.FailingSince.Sub(s.LastSuccess) != 61*time.Second {
			t.Errorf("while it fails: %d steps, %+v", n, s)
		}
		if _, got := minute(true, nil); !got[0].FailingSince.IsZero() || got[0].Cause != "" {
			t.Errorf("after a success: %+v", got)
		}
		r.Report(t.Context(), Part("sweep", "attic"), errors.New("locked"))
		if n, got := minute(false, nil); n != 0 || len(got) != 0 {
			t.Errorf("after another node took over: %d steps, %+v", n, got)
		}
	})
}

func TestBackoffHasJitterWithinItsBounds(t *testing.T) {
	for failures, most := range map[int]time.Duration{1: time.Second, 3: 4 * time.Second, 1000: time.Hour} {
		seen := map[time.Duration]bool{}
		for node := range 50 {
			pause := Backoff(fmt.Sprint(node), failures, time.Second, time.Hour)
			if seen[pause] = true; pause > most || pause < most*4/5 {
				t.Errorf("after %d failures: %v, want up to %v", failures, pause, most)
			}
		}
		if len(seen) < 25 {
			t.Errorf("after %d failures, 50 nodes have only %d different pauses", failures, len(seen))
		}
	}
}
