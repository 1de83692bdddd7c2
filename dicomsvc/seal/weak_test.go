package seal

import (
	"testing"

	"osteon/erasure/place"
)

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
