package backlog

import (
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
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
		time.AfterFunc(OfferEvery, func() { s.taken(time.Now()) })
		held("the catalog takes a batch", OfferEvery)
		held("the quorum goes", holdBackMax)
		held("it is gone", 0)
	})
}

// overflowingSet returns a pending set that keeps so many items in memory.
func overflowingSet(t *testing.T, items int) *pendingSet {
	t.Helper()
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }})
	if err != nil {
		t.Fatal(err)
	}
	s := new(pendingSet)
	s.init()
	s.overflow.init(cat.NewQueue, slog.New(slog.DiscardHandler))
	s.itemsMax = items
	t.Cleanup(func() {
		s.close()
		cat.Close()
	})
	return s
}

// numberedItem returns the item of version n. Five UIDs and three studies take turns.
func numberedItem(n int) catalog.AddItem {
	return catalog.AddItem{Holders: []place.NodeID{{1}}, Instance: catalog.Instance{
		Version: catalog.VersionID{byte(n), 1}, SOPInstanceUID: strconv.Itoa(n % 5), SeriesInstanceUID: strconv.Itoa(n % 6), StudyInstanceUID: strconv.Itoa(n % 3),
		SOPClassUID: "1.2", TransferSyntaxUID: "1.2.840.10008.1.2.1", Size: 1,
	}}
}

// Whatever comes and goes, in any order: versions under one UID keep the order of their arrival, memory is bounded, and nothing is left behind the last.
func TestPendingKeepsItsBooks(t *testing.T) {
	s := overflowingSet(t, 3)
	rapid.Check(t, func(t *rapid.T) {
		var waiting []catalog.VersionID // by arrival
		awaited := map[catalog.VersionID]<-chan struct{}{}
		finish := func(i int) {
			v := waiting[i]
			s.done([]catalog.VersionID{v}, s.now())
			waiting = slices.Delete(waiting, i, i+1)
			if !isClosed(awaited[v]) || s.has(v) {
				t.Fatalf("version %d is still awaited", v[0])
			}
		}
		for _, step := range rapid.SliceOfN(rapid.IntRange(0, 35), 0, 60).Draw(t, "steps") {
			if step >= 24 {
				if len(waiting) > 0 {
					finish(step % min(len(waiting), 3))
				}
				continue
			}
			item := numberedItem(step)
			want := slices.DeleteFunc(slices.Clone(waiting), func(w catalog.VersionID) bool { return int(w[0])%5 != step%5 })
			if prior := s.add(item, time.Time{}); !slices.Equal(prior, want) {
				t.Fatalf("%d versions came before, want %d or another order", len(prior), len(want))
			}
			if !slices.Contains(waiting, item.Version) {
				waiting, awaited[item.Version] = append(waiting, item.Version), s.applied(item.Version)
			}
			var all []catalog.VersionID
			snapshot := s.snapshot(0)
			for e, err := range snapshot.all {
				if err != nil || isClosed(awaited[e.Item.Version]) {
					t.Fatalf("an item is not awaited any more: %v", err)
				}
				all = append(all, e.Item.Version)
			}
			snapshot.close()
			items, _ := s.items(0)
			oldest := waiting[:min(len(waiting), 3)]
			if !slices.Equal(s.due(time.Now(), 99), oldest) || len(items) != len(oldest) || !slices.Equal(all, waiting) || s.size() != len(waiting) {
				t.Fatalf("%d wait: %d items in memory, %d in all, %d counted", len(waiting), len(items), len(all), s.size())
			}
		}
		for len(waiting) > 0 {
			finish(0)
		}
		if left := []int{len(s.entries), len(s.queue.list), len(s.byInstance), len(s.byStudy), len(s.overflow.awaited)}; slices.Max(left) != 0 || s.overflows() {
			t.Fatalf("left behind: %v, or the overflow", left)
		}
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// The overflow remembers the holders of an instance, so that no offer copies it to one of them again.
func TestOverflowKeepsHolders(t *testing.T) {
	s := overflowingSet(t, 0)
	first, second := numberedItem(1), numberedItem(1)
	first.Spooled, second.Holders = true, []place.NodeID{{2}}
	s.add(first, time.Time{})
	s.add(second, time.Time{})
	s.itemsMax = 1
	s.due(time.Now(), 1)
	if got, ok := s.item(first.Version); !ok || len(got.Holders) != 2 || got.Spooled || s.size() != 1 {
		t.Errorf("found: %v, holders %v, spooled: %v, %d wait", ok, got.Holders, got.Spooled, s.size())
	}
}

// If the disk does not take the overflow, the items stay in memory.
func TestFailedOverflowLosesNothing(t *testing.T) {
	s := overflowingSet(t, 1)
	s.overflow.open = func() (*catalog.Queue, error) { return nil, io.ErrShortWrite }
	for n := range 3 {
		s.add(numberedItem(n), time.Time{})
	}
	if got := s.due(time.Now(), 99); len(got) != 3 {
		t.Errorf("%d are offered, want 3", len(got))
	}
}

// Sealing and deleting a study wait for all of its instances, in memory and in the overflow.
func TestStudyIsAwaitedThroughTheOverflow(t *testing.T) {
	s := overflowingSet(t, 2)
	for _, n := range []int{0, 3, 6} {
		s.add(numberedItem(n), time.Time{})
	}
	rounds := [][]int{{3, 6}, {0}} // the oldest was put off
	for _, applied := range s.ofStudy("0") {
		if isClosed(applied) {
			t.Fatal("a waiting instance counts as applied")
		}
		for _, n := range rounds[0] {
			s.done([]catalog.VersionID{numberedItem(n).Version}, s.now())
		}
		if rounds = rounds[1:]; !isClosed(applied) {
			t.Fatal("an applied instance is still awaited")
		}
	}
	if s.size() != 0 {
		t.Errorf("the wait ended with %d instances left", s.size())
	}
}

// Searches at other nodes wait for what is about to be applied, not for an island's backlog.
func TestNobodyWaitsForABacklog(t *testing.T) {
	s := overflowingSet(t, 2)
	for i, isAwaited := range []bool{true, true, false} {
		s.add(numberedItem(1+3*i), time.Time{})
		if last := s.lastOffered(time.Now(), "", s.now()); (last != nil) != isAwaited {
			t.Errorf("the last of %d versions is awaited: %v", i+1, last != nil)
		}
	}
}

// An instance that only waits for a second site will come soon. One that was put off for another
// reason may never come, so no reader waits for it.
func TestAReaderWaitsForAnInstanceThatAwaitsASite(t *testing.T) {
	for _, spooled := range []bool{true, false} {
		s, item, now := overflowingSet(t, 9), numberedItem(1), time.Now()
		item.Spooled = spooled
		s.add(item, now)
		s.postpone(item.Instance.Version, now.Add(copyOutAgain))
		isAwaited := s.lastOffered(now, item.Instance.StudyInstanceUID, s.now()) != nil
		isComing := false
		err := s.eachComing(item.Instance.StudyInstanceUID, func(*catalog.AddItem) { isComing = true })
		if err != nil || isAwaited != spooled || isComing != spooled {
			t.Errorf("spooled: %v, awaited: %v, coming: %v, %v", spooled, isAwaited, isComing, err)
		}
	}
}
