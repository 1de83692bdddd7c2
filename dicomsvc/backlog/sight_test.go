package backlog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// The second holders offer instances too, so the newest may reach the catalog before an earlier one.
func TestANodeLacksAStudyUntilItHasEachWaitingInstance(t *testing.T) {
	holder, asker := newReadQueue(t, "7", 10), newReadQueue(t, "7", 10)
	var items []catalog.AddItem
	for i := range 3 {
		item := numberedItem(3 * i)
		holder.pending.add(item, time.Time{})
		items = append(items, item)
	}
	study := items[0].StudyInstanceUID
	sight, err := holder.Sight(t.Context(), study, place.NodeID{9}, 0)
	holder.check(err)
	for _, i := range []int{2, 0, 1} {
		if !asker.Lacks(t.Context(), study, sight) {
			t.Errorf("the study passes for whole without instance %d", i)
		}
		asker.apply(catalog.Add{Items: items[i : i+1]})
	}
	if asker.Lacks(t.Context(), study, sight) {
		t.Error("the whole study passes for a part")
	}
}

func TestANodeLacksTheWaitingInstancesOfAMovedSeries(t *testing.T) {
	holder, asker := newReadQueue(t, "7", 10), newReadQueue(t, "7", 10)
	move := catalog.Correction{ID: [16]byte{1}, Kind: catalog.MoveSeries, Study: "0", ToUID: "7", To: catalog.PatientKey{ID: "C"}, Why: "test"}
	for _, q := range []readQueue{holder, asker} {
		q.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(0)}}, catalog.Correct{Correction: move})
	}
	holder.pending.add(numberedItem(6), time.Time{})
	sight, err := holder.Sight(t.Context(), "7", place.NodeID{9}, 0)
	holder.check(err)
	if !asker.Lacks(t.Context(), "7", sight) {
		t.Error("the study passes for whole without the waiting instance")
	}
	if asker.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(6)}}); asker.Lacks(t.Context(), "7", sight) {
		t.Error("the whole study passes for a part")
	}
}

func TestALaggingNodeLacksTheCataloguedInstancesOfAMovedSeries(t *testing.T) {
	holder, asker := newReadQueue(t, "7", 10), newReadQueue(t, "7", 10)
	move := catalog.Correction{ID: [16]byte{1}, Kind: catalog.MoveSeries, Study: "0", ToUID: "7", To: catalog.PatientKey{ID: "C"}, Why: "test"}
	for _, q := range []readQueue{holder, asker} {
		q.apply(catalog.Add{Items: []catalog.AddItem{numberedItem(0)}}, catalog.Correct{Correction: move})
	}
	late := catalog.Add{Items: []catalog.AddItem{numberedItem(6)}}
	holder.apply(late)
	sight, err := holder.Sight(t.Context(), "7", place.NodeID{9}, 0)
	holder.check(err)
	if !asker.Lacks(t.Context(), "7", sight) {
		t.Error("the study passes for whole without the late instance")
	}
	if asker.apply(late); asker.Lacks(t.Context(), "7", sight) {
		t.Error("the whole study passes for a part")
	}
}

// waits reports whether Applied waits for a study. The caller is in a synctest bubble.
func (q readQueue) waits(study string) bool {
	ctx, cancel := context.WithTimeout(q.t.Context(), time.Second)
	defer cancel()
	q.Applied(ctx, study)
	return ctx.Err() != nil
}

// Study 0 waits in memory, study 1 on disk, and study 2 not at all.
func TestABacklogOnDiskHidesNoInstanceOfAStudy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder := newReadQueue(t, "7", 1)
		for _, n := range []int{0, 1, 4} {
			holder.pending.add(numberedItem(n), time.Time{})
		}
		for study, count := range map[string]int{"0": 1, "1": 2, "2": 0, "": 0} {
			if waits := holder.waits(study); waits != (count > 0) {
				t.Errorf("study %q with %d waiting instances: Applied waits: %v", study, count, waits)
			}
			for asker, want := range map[place.NodeID]int{{9}: count, {1}: 0} { // node 1 has the second copies
				sight, err := holder.Sight(t.Context(), study, asker, 0)
				if holder.check(err); len(sight.Waiting) != want*markBytes {
					t.Errorf("study %q: node %d hears of %d instances, want %d", study, asker[0], len(sight.Waiting)/markBytes, want)
				}
			}
		}
	})
}

func TestAppliedWaitsForAnInstanceThatTheNewestOvertook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newReadQueue(t, "7", 10)
		q.pending.add(numberedItem(0), time.Time{})
		q.pending.add(numberedItem(3), time.Time{})
		finishSoon := func(n int) {
			time.Sleep(time.Millisecond)
			q.pending.done([]catalog.VersionID{numberedItem(n).Version}, q.pending.now())
		}
		go finishSoon(3)
		if !q.waits("0") {
			t.Error("Applied did not wait for the older instance")
		}
		go func() {
			time.Sleep(time.Millisecond)
			q.pending.add(numberedItem(6), time.Time{})
			finishSoon(0)
		}()
		if q.waits("0") {
			t.Error("Applied waited for an instance that came after the question")
		}
	})
}
