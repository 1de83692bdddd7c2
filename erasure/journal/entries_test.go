package journal

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"runtime"
	"testing"
)

func numberedKey(n int) (key Key) {
	binary.LittleEndian.PutUint64(key[:], uint64(n))
	return key
}

// Whatever is set and removed, also while they are gone through, entries have what a map has.
func TestEntriesAgreeWithAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	got, want := newEntries(), map[Key]entry{}
	for round := range 200 {
		keys, removals := 1<<rng.IntN(12), rng.IntN(100) // so that it grows and shrinks
		for i := range 2000 {
			key := numberedKey(rng.IntN(keys))
			e, ok := got.get(key)
			if known, there := want[key]; ok != there || e != known {
				t.Fatalf("round %d: %v, %t, want %v, %t", round, e, ok, known, there)
			}
			if rng.IntN(100) < removals {
				got.remove(key)
				delete(want, key)
				continue
			}
			want[key] = entry{size: int64(i)}
			got.set(key, want[key])
		}
		before, seen := maps.Clone(want), map[Key]entry{}
		for key, e := range got.all {
			if _, again := seen[key]; again {
				t.Fatalf("round %d: a key came twice", round)
			}
			if seen[key] = e; rng.IntN(100) < removals {
				got.remove(key)
				delete(want, key)
			}
		}
		if !maps.Equal(seen, before) {
			t.Fatalf("round %d: went through %d entries, which are not the %d that were there", round, len(seen), len(before))
		}
	}
}

// P9: the index takes memory for the objects that it has, not for those that have passed through.
func TestIndexDoesNotGrowWithWhatPassedThrough(t *testing.T) {
	const kept, evictedAtOnce, bytesMax = 25_000, 2000, 110
	before := heap()
	j := new(Journal)
	j.index.init()
	for first, n := 0, 0; n < 60*kept; n++ {
		j.insertLocked(numberedKey(n), entry{})
		if n-first == kept {
			for last := first + evictedAtOnce; first < last; first++ {
				j.removeLocked(numberedKey(first))
			}
		}
	}
	if each := (heap() - before) / kept; each > bytesMax {
		t.Errorf("%d bytes an object, want at most %d", each, bytesMax)
	}
	runtime.KeepAlive(j)
}
