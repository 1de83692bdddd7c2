package seal

import (
	"fmt"
	"testing"
	"time"

	"osteon/raft/catalog"
)

// A thousand reports are few bytes and much work: they are sealed side by side, as large studies are, and more of them.
func TestSmallStudiesAreSealedSideBySide(t *testing.T) {
	for _, tc := range []struct {
		name    string
		study   catalog.StudyDue
		waiting int64
		want    int
	}{
		{"a few reports", catalog.StudyDue{Unsealed: 1, UnsealedBytes: 10 << 10}, 20, 1},
		{"a thousand reports", catalog.StudyDue{Unsealed: 1, UnsealedBytes: 10 << 10}, 1000, sealSeats},
		{"ten CT studies", catalog.StudyDue{Unsealed: 200, UnsealedBytes: 100 << 20}, 10, sealAtOnceMax},
	} {
		s := schedule{running: map[string]int64{}, backlog: tc.waiting * costOf(tc.study)}
		for s.mayStart() {
			tc.study.Study += "1"
			s.begin(tc.study)
		}
		if len(s.running) != tc.want {
			t.Errorf("%s: %d at once, want %d", tc.name, len(s.running), tc.want)
		}
	}
}

// Under a load that lasts there is always a backlog, and no study may stay at its end.
func TestWhoWaitsLongestIsSealedFirst(t *testing.T) {
	now := time.Now()
	var unsealed []catalog.StudyDue
	for i, age := range []time.Duration{2, 3, 1, 9} { // in the order of UIDs, as the catalog lists them
		at := now.Add(-age * time.Hour)
		unsealed = append(unsealed, catalog.StudyDue{Study: fmt.Sprint(i), First: at, Last: at})
	}
	committed := func(study string, _ time.Time) bool { return study == "2" }
	order := ""
	for _, d := range (sealWatch{}).due(unsealed, now, Policy{Quiet: time.Minute, Old: time.Hour, Bytes: 1 << 30}, committed) {
		order += d.Study
	}
	if order != "2310" {
		t.Errorf("sealed in the order %s, want 2310: what a commitment waits for, then the oldest", order)
	}
}
