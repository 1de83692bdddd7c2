package dicomsvc

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
	looked, _ := s.now()
	offered := s.due(now, 9)
	s.add(item, now)
	s.done(offered, looked)
	if !s.has(item.Instance.Version) {
		t.Error("forgotten with a record that nobody looked at")
	}
	looked, _ = s.now()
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
