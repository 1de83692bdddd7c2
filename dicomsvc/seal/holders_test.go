package seal

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/internal/smallpack"
	"osteon/raft/catalog"
)

func TestOneHolderSealsAStudy(t *testing.T) {
	now, helped := time.Now(), 0
	for study := range 50 {
		nodes := ringOf(3, 3, 3)
		h := holding{holders: []place.NodeID{nodes[0].ID, nodes[4].ID}, waits: now}
		sealers := func(at time.Time) (found []int) {
			for i, n := range nodes {
				if h.fallsTo(n.ID, fmt.Sprint(study), nodes, at) {
					found = append(found, i)
				}
			}
			return found
		}
		if got := sealers(now); len(got) != 1 || got[0] != 0 && got[0] != 4 {
			t.Fatalf("sealed by %v, want one holder", got)
		}
		helped += len(sealers(now.Add(handOverAfter))) - 1
		nodes[0].Cordoned = true
		if got := sealers(now); !slices.Equal(got, []int{4}) {
			t.Fatalf("with a cordoned holder: sealed by %v", got)
		}
		nodes[4].Live = false
		if got := sealers(now); len(got) != 1 || got[0] == 4 {
			t.Fatalf("without a holder in service: sealed by %v", got)
		}
	}
	if helped == 0 {
		t.Error("no other node takes over a study that is stuck")
	}
}

func TestCopiesOfATinyPackAreNotResealed(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	j := resealJudge{nodes: nodes, plan: planned(t, nodes, place.SurviveSiteNode), bytes: 1 << 30}
	for size, due := range map[int64]bool{smallpack.TinyBytes: false, smallpack.TinyBytes + 1: true} {
		if got := j.due([]catalog.StudyPack{packIn(1, smallpack.Narrow(j.plan, 1), size, 0)}); (got != nil) != due {
			t.Errorf("three copies of %d bytes: got %+v", size, got)
		}
	}
}

func TestTinyPacksAreSearchedRarely(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	j := &resealJudge{nodes: nodes, plan: planned(t, nodes, place.SurviveSiteNode)}
	survey := Survey{judges: map[place.Survive]*resealJudge{"": j}}
	for _, size := range []int64{1, 1 << 30} { // the sample of a group can have any size
		sample, now := packIn(1, smallpack.Narrow(j.plan, 1), size, 0).Pack, time.Now()
		r, days := resealer{found: true}, []int{}
		for day := range 12 {
			if survey.mayBeDue(&sample, r.cleared.IsZero()) {
				days = append(days, day)
			}
			r.endSearch(now.Add(time.Duration(day) * 24 * time.Hour))
		}
		if !slices.Equal(days, []int{0, 1, 9}) {
			t.Errorf("searched on days %v", days)
		}
	}
}
