package seal

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func TestOneHolderSealsAStudy(t *testing.T) {
	now := time.Now()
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
		if got := sealers(now.Add(handOverAfter)); len(got) != 2 {
			t.Fatalf("a study that is stuck is sealed by %v, want two nodes", got)
		}
		nodes[0].Cordoned = true
		if got := sealers(now); !slices.Equal(got, []int{4}) {
			t.Fatalf("with a cordoned holder: sealed by %v", got)
		}
		nodes[4].Live = false
		if got := sealers(now); len(got) != 1 || got[0] == 4 {
			t.Fatalf("without a holder in service: sealed by %v", got)
		}
	}
}

func TestCopiesOfATinyPackAreNotResealed(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	j := resealJudge{nodes: nodes, plan: planned(t, nodes, place.SurviveSiteNode), bytes: 1 << 30}
	for size, due := range map[int64]bool{256 << 10: false, 256<<10 + 1: true} {
		if got := j.due([]catalog.StudyPack{packIn(1, place.Narrow(j.plan, 1), size, 0)}); (got != nil) != due {
			t.Errorf("three copies of %d bytes: got %+v", size, got)
		}
	}
}

func TestTinyPacksAreSearchedRarely(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	j := &resealJudge{nodes: nodes, plan: planned(t, nodes, place.SurviveSiteNode)}
	survey := Survey{judges: map[place.Survive]*resealJudge{"": j}}
	for _, size := range []int64{1, 1 << 30} { // the sample of a group can have any size
		sample, now := packIn(1, place.Narrow(j.plan, 1), size, 0).Pack, time.Now()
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

func TestAnotherSurviveSearchesTinyPacksAgain(t *testing.T) {
	var r resealer
	for i, want := range []place.Survive{place.SurviveTwoSites, place.SurviveTwoSites, place.SurviveSiteNode} {
		r.follow([]place.Survive{want})
		if again := r.cleared.IsZero(); again != (i != 1) {
			t.Errorf("search %d, for %s: includes tiny packs: %t", i, want, again)
		}
		r.endSearch(time.Now())
	}
}

func TestCompressionJudgesThePackThatItWrites(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	site, siteNode := planned(t, nodes, place.SurviveSite), planned(t, nodes, place.SurviveSiteNode)
	for name, test := range map[string]struct{ old, wide place.Plan }{
		"nine shards stay nine":   {site, site},
		"three copies stay three": {place.Narrow(siteNode, 1), siteNode},
	} {
		p := packIn(1, test.old, 100, 0)
		r := compression(&p.Pack, test.wide, nodes, true)
		if r == nil {
			t.Errorf("%s: the pack is not compressed", name)
		} else if got := r.narrow(test.wide, 100).Geometry; got != test.old.Geometry {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
