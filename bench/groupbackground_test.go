package bench

import (
	"context"
	"errors"
	"math"
	"net"
	"testing"
	"time"

	"osteon/bench/internal/everyday"
)

func TestAMissingReadingMeetsNoTarget(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no node") }
	for _, pids := range [][]int{nil, {math.MaxInt32}} { // no process has such an ID
		r := &groupRing{
			Ring:   &Ring{Archive: &Archive{Target: Target{PIDs: pids}}, nodes: []*ringNode{{Dir: t.TempDir()}}},
			client: everyday.NewClient(everyday.Config{Dial: refuse}),
		}
		options := Options{Duration: time.Millisecond, Say: func(string, ...any) {}}
		g := &groupRun{play: &play{Options: options, report: new(Report)}, rings: [2]*groupRing{r, r}}
		g.measureBackground(t.Context())
		for _, row := range g.report.Growth {
			if row.Verdict == "met" {
				t.Errorf("with the processes %v, %q meets its target", pids, row.What)
			}
		}
	}
}

func TestAGroupNeedsRoomForItsBackup(t *testing.T) {
	for free, fits := range map[int64]bool{56e9: false, 80e9: true} {
		if err := checkGroupFits(free, 270e9, "dir", 5e6, 1); (err == nil) != fits {
			t.Errorf("with %d bytes free: %v", free, err)
		}
	}
}
