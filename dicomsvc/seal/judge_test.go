package seal

import (
	"fmt"
	"slices"
	"testing"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// ringOf returns that many nodes at each site, all up.
func ringOf(counts ...int) (nodes []place.Node) {
	for site, n := range counts {
		for i := range n {
			nodes = append(nodes, place.Node{ID: place.NodeID{1, byte(site), byte(i)}, Site: place.SiteID(rune('a' + site)), Live: true, Data: true})
		}
	}
	return nodes
}

func down(nodes []place.Node, site place.SiteID) []place.Node {
	out := append([]place.Node(nil), nodes...)
	for i := range out {
		out[i].Live = out[i].Live && out[i].Site != site
	}
	return out
}

func planned(t *testing.T, nodes []place.Node, want place.Survive) place.Plan {
	t.Helper()
	plan, err := place.Choose(nodes, want, []byte("x"))
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func packIn(n byte, plan place.Plan, size, dead int64) catalog.StudyPack {
	p := catalog.StudyPack{Pack: catalog.Pack{ID: place.PackID{n}, Geometry: plan.Geometry, Placement: plan.Placement, PlainBytes: size, Instances: 10}}
	if dead > 0 {
		p.Dead = catalog.Dead{Versions: 1, Bytes: dead}
	}
	return p
}

// crowded has all shards of site c at its first node, as repair leaves it while there is no other.
func crowded(plan place.Plan) place.Plan {
	plan.Placement = append(place.Placement(nil), plan.Placement...)
	for i := range plan.Placement {
		if plan.Placement[i].Site == "c" {
			plan.Placement[i].Node = place.NodeID{1, 2, 0}
		}
	}
	return plan
}

func TestResealJudge(t *testing.T) {
	three := ringOf(2, 2, 2)
	without := down(three, "c")
	for _, test := range []struct {
		name  string
		nodes []place.Node // as they are now
		want  place.Survive
		floor place.Survive
		packs []catalog.StudyPack
		due   int
		lazy  bool
	}{
		{"as it should be", three, "", "", []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 0)}, 0, false},
		{"sealed at one site, all are back", three, "", "", []catalog.StudyPack{packIn(1, planned(t, down(without, "b"), ""), 100, 0)}, 1, false},
		{"sealed at one site, two are there", without, "", "", []catalog.StudyPack{packIn(1, planned(t, down(without, "b"), ""), 100, 0)}, 1, false},
		{"sealed at two sites as four copies, all are back", three, "", "", []catalog.StudyPack{packIn(1, planned(t, without, ""), 100, 0)}, 1, true},
		{"a site is away", without, "", "", []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 0)}, 0, false},
		{"a site is away, a commitment waits", without, "", place.SurviveSite, []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 0)}, 1, false},
		{"all are there, a commitment waits for something else", three, "", place.SurviveSite, []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 90)}, 0, false},
		{"a commitment waits, and nothing better can be had", down(without, "b"), "", place.SurviveSite, []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 0)}, 0, false},
		{"a site came", ringOf(2, 2, 2, 2), place.SurviveSite, "", []catalog.StudyPack{packIn(1, planned(t, three, place.SurviveSite), 100, 0)}, 1, true},
		{"more is asked for", three, place.SurviveTwoSites, "", []catalog.StudyPack{packIn(1, planned(t, three, place.SurviveSite), 100, 0)}, 1, false},
		{"less is asked for", three, place.SurviveSite, "", []catalog.StudyPack{packIn(1, planned(t, three, place.SurviveTwoSites), 100, 0)}, 1, true},
		{"a node is away and another stands in", without, "", "", []catalog.StudyPack{packIn(1, crowded(planned(t, three, "")), 100, 0)}, 0, false},
		{"the node is back, repair spreads the shards", three, "", "", []catalog.StudyPack{packIn(1, crowded(planned(t, three, "")), 100, 0)}, 0, false},
		{"the node was removed", ringOf(2, 2, 1), "", "", []catalog.StudyPack{packIn(1, crowded(planned(t, three, "")), 100, 0)}, 1, false},
		{"a little was deleted", three, "", "", []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 20)}, 0, false},
		{"much was deleted", three, "", "", []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 30), packIn(2, planned(t, three, ""), 100, 0)}, 1, true},
		{"much was deleted, a new pack would be weaker", down(without, "b"), "", "", []catalog.StudyPack{packIn(1, planned(t, three, ""), 100, 90)}, 0, false},
		{"many small packs", three, "", "", []catalog.StudyPack{
			packIn(1, planned(t, three, ""), 600, 0), packIn(2, planned(t, three, ""), 10, 0), packIn(3, planned(t, three, ""), 10, 0),
			packIn(4, planned(t, three, ""), 10, 0), packIn(5, planned(t, three, ""), 20, 0),
		}, 4, true},
		{"few small packs", three, "", "", []catalog.StudyPack{
			packIn(1, planned(t, three, ""), 10, 0), packIn(2, planned(t, three, ""), 10, 0), packIn(3, planned(t, three, ""), 10, 0),
		}, 0, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			plan := planned(t, test.nodes, test.want)
			j := resealJudge{nodes: test.nodes, plan: plan, floor: test.floor, bytes: 1000}
			found := j.due(test.packs)
			if found == nil {
				found = &renewal{}
			}
			if len(found.packs) != test.due || test.due > 0 && found.lazy != test.lazy {
				t.Errorf("due: %+v, want %d packs, lazy %t", found, test.due, test.lazy)
			}
		})
	}
}

// What was sealed anew is not due again on the same nodes, whatever rings of up to four sites have up, and whatever was up when it was
// sealed first.
func TestResealEnds(t *testing.T) {
	wants := []place.Survive{place.SurviveAuto, place.SurviveNone, place.SurviveNode, place.SurviveSite, place.SurviveSiteNode, place.SurviveTwoSites}
	for code := 1; code < 81; code++ {
		counts := []int{code % 3, code / 3 % 3, code / 9 % 3, code / 27}
		if !slices.IsSorted(counts) { // the order of sites does not matter
			continue
		}
		nodes := ringOf(counts...)
		for then := range 16 {
			for now := range 16 {
				before, after := nodes, nodes
				for site := range 4 {
					if then>>site&1 == 1 {
						before = down(before, place.SiteID(rune('a'+site)))
					}
					if now>>site&1 == 1 {
						after = down(after, place.SiteID(rune('a'+site)))
					}
				}
				want := wants[(code+then+now)%len(wants)]
				old, err := place.Choose(before, want, []byte{byte(code)})
				if err != nil {
					continue
				}
				plan, err := place.Choose(after, want, []byte{byte(now)})
				if err != nil {
					continue
				}
				j := resealJudge{nodes: after, plan: plan, bytes: 1000}
				if r := j.due([]catalog.StudyPack{packIn(1, old, 100, 0)}); r == nil {
					continue
				}
				where := fmt.Sprintf("ring %d, up %04b then %04b, survive %q: %s to %s", code, then, now, want, old.Geometry, plan.Geometry)
				if whole := place.Survives(old.Geometry, old.Placement, nil); !plan.Survives.Meets(whole) && !plan.Survives.Meets(plan.Wanted) {
					t.Errorf("%s: from %s to %s", where, whole, plan.Survives)
				}
				if r := j.due([]catalog.StudyPack{packIn(2, plan, 100, 0)}); r != nil {
					t.Errorf("%s: due again, %s", where, r.why)
				}
			}
		}
	}
}

// Repair begins once all packs were gone through: that may not take long for each, whatever order their shards are in.
func TestSurveyJudgesLayoutsOnce(t *testing.T) {
	nodes := ringOf(3, 3, 3)
	w, err := NewSurvey(cluster.New(cluster.Config{}), nodes, place.SurviveSiteNode)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		strong, weak := planned(t, nodes, place.SurviveSiteNode), planned(t, down(nodes, "c"), place.SurviveSite) // on all nodes, and copies on two
		for _, tt := range []struct {
			place.Plan
			anew bool
		}{{strong, false}, {weak, true}} {
			turn := i % len(tt.Placement)
			p := &catalog.Pack{Geometry: tt.Geometry, Placement: slices.Concat(tt.Placement[turn:], tt.Placement[:turn])}
			if anew, err := w.IsWeak(t.Context(), p, LayoutOf(p)); anew != tt.anew || err != nil {
				t.Fatalf("%s: to be sealed anew %t, %v; want %t", tt.Geometry, anew, err, tt.anew)
			}
		}
	}
	if len(w.known) != 2 {
		t.Errorf("%d layouts judged, want 2", len(w.known))
	}
}

// The deleted part of a pack is counted as received, so the pack must be too.
func TestDeletedShareOfACompressedPack(t *testing.T) {
	nodes := ringOf(1, 1, 1)
	j := &resealJudge{nodes: nodes, plan: planned(t, nodes, ""), bytes: 1000}
	for dead, want := range map[int64]bool{60: false, 75: true} {
		p := packIn(1, j.plan, 100, dead)
		p.Containers, p.SavedBytes = p.Instances, 200
		if due := j.due([]catalog.StudyPack{p}) != nil; due != want {
			t.Errorf("%d of 300 bytes deleted: due %t, want %t", dead, due, want)
		}
	}
}

func TestCompressionNeverWeakensAPack(t *testing.T) {
	three, four, five := ringOf(2, 2, 2), ringOf(2, 2, 2, 2), ringOf(2, 2, 2)
	five[0].Live = false
	for _, test := range []struct {
		name string
		old  place.Plan
		now  []place.Node
		want place.Survive
		may  bool
	}{
		{"nothing changed", planned(t, three, ""), three, "", true},
		{"a single node", planned(t, ringOf(1), ""), ringOf(1), "", true},
		{"more is wanted", planned(t, three, place.SurviveSite), three, place.SurviveTwoSites, true},
		{"less is wanted", planned(t, three, place.SurviveTwoSites), three, place.SurviveSite, false},
		{"one site is left", planned(t, three, ""), down(down(three, "b"), "c"), "", false},
		{"a site is away, so copies would replace parity", planned(t, three, place.SurviveSite), down(three, "c"), place.SurviveSite, false},
		{"a node is away, so 2+1 would replace 4+2", planned(t, three, place.SurviveSite), five, place.SurviveSite, false},
		{"a site is away that the pack does not need", planned(t, three, place.SurviveSite), down(four, "d"), place.SurviveSite, true},
	} {
		p := packIn(1, test.old, 100, 0)
		if got := mayCompress(&p.Pack, planned(t, test.now, test.want), test.now); got != test.may {
			t.Errorf("%s: got %t, want %t", test.name, got, test.may)
		}
	}
}

func TestAMergeWithADensePackIsDense(t *testing.T) {
	nodes := ringOf(2, 2, 2)
	j := resealJudge{nodes: nodes, plan: planned(t, nodes, ""), bytes: 1000}
	for dense := range 5 {
		var packs []catalog.StudyPack
		for i := range 4 {
			packs = append(packs, packIn(byte(1+i), j.plan, 10, 0))
			packs[i].Dense = i == dense
		}
		if r := j.due(packs); r == nil || r.dense != (dense < 4) {
			t.Errorf("with pack %d dense: got %+v", dense, r)
		}
	}
}

func TestALoweredFloorKeepsAPackAtTwoSites(t *testing.T) {
	both := ringOf(2, 2)
	one := down(both, "a")
	packs := []catalog.StudyPack{packIn(1, planned(t, both, place.SurviveSite), 100, 0)}
	j := resealJudge{nodes: one, plan: planned(t, one, place.SurviveSite), floor: place.SurviveNode, bytes: 1000}
	for _, j.lowered = range []bool{false, true} {
		if due := j.due(packs) != nil; due == j.lowered {
			t.Errorf("lowered %t: due %t", j.lowered, due)
		}
	}
}

// The only node without a shard keeps its room for new images, so the pack leaves by a narrower reseal.
func TestAPackLeavesByResealIfItsOnlyTakerLacksRoom(t *testing.T) {
	nodes := ringOf(5)
	packs := []catalog.StudyPack{packIn(1, planned(t, nodes[:4], place.SurviveNode), 1000, 0)}
	nodes[3].Draining, nodes[3].Cordoned, nodes[4].Free = true, true, 1<<20
	j := resealJudge{nodes: nodes, plan: planned(t, nodes, place.SurviveNode), bytes: 1000}
	if r := j.due(packs); r != nil {
		t.Fatalf("got %+v, although the shard can move", r)
	}
	j.reserve = map[place.NodeID]int64{nodes[4].ID: 1 << 30}
	r := j.due(packs)
	if r == nil || !r.accepts(planned(t, nodes[:3], place.SurviveNode)) || r.accepts(planned(t, nodes[:1], place.SurviveNode)) {
		t.Errorf("got %+v, want a reseal that three nodes can take, and one cannot", r)
	}
}
