package seal

import (
	"strconv"
	"testing"
	"time"

	"osteon/raft/catalog"
)

// A study is due when it rests, is old or is large.
func TestSealWatch(t *testing.T) {
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	study := func(first, last, size int) []catalog.StudyDue {
		return []catalog.StudyDue{{Study: "1.2.3", Unsealed: 1, UnsealedBytes: int64(size), First: at(first), Last: at(last)}}
	}
	const ahead = 1_000_000 // the ring's time
	policy := Policy{Quiet: time.Minute, Old: 10 * time.Minute, Bytes: 1000}
	wanted := func(study string, now time.Time) bool { return study == "1.2.3" && now.Before(at(ahead)) } // what commitment requests wait for
	nobody := func(string, time.Time) bool { return false }
	type step struct {
		now    int
		listed []catalog.StudyDue
		due    bool
	}
	check := func(name string, wanted func(string, time.Time) bool, steps []step) {
		t.Helper()
		w := sealWatch{}
		for i, s := range steps {
			if due := w.due(s.listed, at(s.now), policy, wanted); len(due) == 1 != s.due {
				t.Errorf("%s, step %d: due %t, want %t", name, i, len(due) == 1, s.due)
			}
		}
	}
	for name, steps := range map[string][]step{
		"rests":                   {{100, study(0, 100, 1), false}, {159, study(0, 100, 1), false}, {160, study(0, 100, 1), true}},
		"rested before the start": {{100, study(0, 40, 1), true}},
		"old":                     {{599, study(0, 590, 1), false}, {600, study(0, 599, 1), true}},
		"large":                   {{0, study(0, 0, 1000), true}},
		"from the future":         {{0, study(ahead, ahead, 1), true}},
	} {
		check(name, nobody, steps)
	}
	// Requests for images that come one by one are answered out of one pack.
	check("wanted, rests", wanted, []step{{10, study(0, 10, 1), false}, {11, study(0, 11, 1), false}, {12, study(0, 11, 1), false}, {13, study(0, 11, 1), true}})
	check("wanted, goes on", wanted, []step{{10, study(0, 10, 1), false}, {20, study(0, 20, 1), false}, {29, study(0, 29, 1), false}, {30, study(0, 30, 1), true}})
}

func TestPauseBetweenLooks(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	const quiet, ms = time.Minute, time.Millisecond
	for _, tc := range []struct {
		name     string
		studies  int
		rest     time.Duration
		yielding bool
		want     time.Duration
	}{
		{"nothing is unsealed", 0, 0, false, sealTick},
		{"due much later", 1, time.Second, false, sealTick},
		{"due before the next tick", 1, quiet - 300*ms, false, 300 * ms},
		{"due in a moment", 1, quiet - ms, false, sealTickMin},
		{"due already", 1, quiet, false, sealTick},
		{"yielding", 1, quiet, true, sealTickMin},
		{"yielding, and a look is costly", 2000, quiet, true, 500 * ms},
		{"yielding, and a look is very costly", 20_000, quiet, true, sealTick},
	} {
		w := sealWatch{}
		for i := range tc.studies {
			w[strconv.Itoa(i)] = sealSeen{last: now.Add(-tc.rest)}
		}
		if got := w.pause(now, quiet, tc.yielding); got != tc.want {
			t.Errorf("%s: pause of %v, want %v", tc.name, got, tc.want)
		}
	}
}
