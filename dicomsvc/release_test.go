package dicomsvc

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A version that is journalled again while the catalog takes it must be looked at again: nothing else releases its new record.
func TestPendingKeepsWhatCameAgain(t *testing.T) {
	var s pendingSet
	s.init()
	item := catalog.AddItem{Instance: catalog.Instance{Version: catalog.VersionID{1}, SOPInstanceUID: "1.2"}}
	now := time.Now()
	s.add(item, now)
	looked := s.now()
	offered := s.due(now, 9)
	s.add(item, now)
	s.done(offered, looked)
	if !s.has(item.Instance.Version) {
		t.Error("forgotten with a record that nobody looked at")
	}
	looked = s.now()
	s.done(offered, looked)
	if s.has(item.Instance.Version) {
		t.Error("waits for ever")
	}
}

// Only the first offer of a version's only arrival goes without a look at the catalog: the item of one that came twice may be from before its deletion.
func TestPendingIsUnknownOnceAndAlone(t *testing.T) {
	item := catalog.AddItem{Instance: catalog.Instance{Version: catalog.VersionID{1}, SOPInstanceUID: "1.2"}}
	for steps, want := range map[string]bool{"add": false, "add mark": true, "add mark take": false, "add add mark": false, "add mark add": false} {
		var s pendingSet
		s.init()
		for step := range strings.FieldsSeq(steps) {
			switch step {
			case "add":
				s.add(item, time.Now())
			case "mark":
				s.markUnknown(item.Instance.Version)
			case "take":
				s.takeUnknown(item.Instance.Version)
			}
		}
		if got := s.takeUnknown(item.Instance.Version); got != want {
			t.Errorf("%s: unknown is %v", steps, got)
		}
	}
}

// Senders wait for a catalog that is behind, but not for one that is out of reach.
func TestSendersAreHeldBackByASlowCatalogAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s pendingSet
		s.init()
		held := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			if s.holdBack(t.Context(), began); time.Since(began) != want {
				t.Errorf("%s: held for %v, want %v", when, time.Since(began), want)
			}
		}
		add := func(i int) {
			s.add(catalog.AddItem{Instance: catalog.Instance{Version: catalog.VersionID{byte(i), byte(i >> 8)}, SOPInstanceUID: strconv.Itoa(i)}}, time.Now())
		}
		for i := range pendingBehind {
			add(i)
		}
		s.taken(time.Now())
		held("not too many wait", 0)
		add(pendingBehind)
		time.AfterFunc(offerEvery, func() { s.taken(time.Now()) })
		held("the catalog takes a batch", offerEvery)
		held("the quorum goes", holdBackMax)
		held("it is gone", 0)
	})
}

// Weak packs are all looked at once more after they were added, and whenever something was applied; not for ever.
func TestWeakPacksAreAllLookedAt(t *testing.T) {
	var w weakPacks
	for i := range 2*weakPacksAtOnce + 1 {
		w.add(place.PackID{byte(i), byte(i >> 8)})
	}
	for _, applied := range []uint64{7, 8} {
		for _, want := range []int{weakPacksAtOnce, weakPacksAtOnce, 1, 0} {
			list := w.some(applied)
			if len(list) != want {
				t.Fatalf("%d packs to look at, want %d", len(list), want)
			}
			for _, id := range list {
				w.still(id, applied)
			}
		}
	}
	w.add(place.PackID{1, 2, 3})
	if len(w.some(8)) != 1 {
		t.Error("a new pack is not looked at until something is applied")
	}
}

// Whatever comes and goes, in any order: versions under one UID keep the order of their arrival, memory is bounded, and nothing is left behind the last.
func TestPendingKeepsItsBooks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s pendingSet
		s.init()
		s.itemsMax, s.seriesMax = 3, 2
		var waiting []catalog.VersionID // by arrival
		for _, step := range rapid.SliceOfN(rapid.IntRange(0, 47), 0, 200).Draw(t, "steps") {
			n := step % 24
			v := catalog.VersionID{byte(n)}
			if step >= 24 {
				s.done([]catalog.VersionID{v}, s.now())
				waiting = slices.DeleteFunc(waiting, func(w catalog.VersionID) bool { return w == v })
				continue
			}
			want := slices.DeleteFunc(slices.Clone(waiting), func(w catalog.VersionID) bool { return int(w[0])%5 != n%5 })
			in := catalog.Instance{Version: v, SOPInstanceUID: strconv.Itoa(n % 5), SeriesInstanceUID: strconv.Itoa(n % 6), StudyInstanceUID: strconv.Itoa(n % 3)}
			if prior := s.add(catalog.AddItem{Instance: in}, time.Time{}); !slices.Equal(prior, want) {
				t.Fatalf("%d versions came before, want %d or another order", len(prior), len(want))
			}
			if !slices.Contains(waiting, v) {
				waiting = append(waiting, v)
			}
			items, _ := s.items(0)
			shelved := 0
			for _, study := range s.byStudy {
				shelved += study.shelved
			}
			if !slices.Equal(s.due(time.Now(), 99), waiting) || len(items) != s.inMemory || len(items) > 5 || len(items)+shelved != len(waiting) {
				t.Fatalf("%d wait: %d items, %d counted, %d shelved", len(waiting), len(items), s.inMemory, shelved)
			}
		}
		s.done(waiting, s.now())
		if left := []int{len(s.entries), len(s.queue.list), len(s.byInstance), len(s.byStudy), s.inMemory, s.unlisted}; slices.Max(left) != 0 || slices.Min(left) != 0 {
			t.Fatalf("left behind: %v", left)
		}
	})
}

// Reads at other nodes wait for what is about to be applied, not for an island's backlog.
func TestNobodyWaitsForABacklog(t *testing.T) {
	var s pendingSet
	s.init()
	s.itemsMax = 2
	for i, awaited := range []int{1, 2, 0} {
		s.add(catalog.AddItem{Instance: catalog.Instance{Version: catalog.VersionID{byte(i)}, SOPInstanceUID: strconv.Itoa(i), StudyInstanceUID: "1"}}, time.Time{})
		if beyond, last := s.beyond("1", place.NodeID{1}), s.lastOffered(time.Now(), "1"); len(beyond) != awaited || (last != nil) != (awaited > 0) {
			t.Errorf("of %d versions %d are awaited, the last one: %v", i+1, len(beyond), last != nil)
		}
	}
}
