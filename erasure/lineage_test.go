package erasure

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"osteon/erasure/place"
)

// mergedLineage is that of encode 5: 1 and 2 were merged into 3, and then 3 and 4 into 5.
func mergedLineage() (l Lineage) {
	for _, pair := range [][2]byte{{1, 3}, {2, 3}, {3, 5}, {4, 5}} {
		from, to := pair[0], pair[1]
		l = append(l, NewLink(place.RingID{9}, place.EncodeID{from}, PackKey{from}, place.EncodeID{to}, PackKey{to}))
	}
	return l
}

func TestLineageLeadsForwardOnly(t *testing.T) {
	const golden = "testdata/lineage-v1.golden"
	written := appendLineage(nil, place.EncodeID{5}, mergedLineage())
	if *updateGolden {
		if err := os.WriteFile(golden, written, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := os.ReadFile(golden)
	if err != nil || !bytes.Equal(stored, written) {
		t.Fatalf("the lineage differs from %s: %v", golden, err)
	}
	l, err := parseLineage(stored, place.EncodeID{5})
	if err != nil {
		t.Fatal(err)
	}
	opens := map[byte][]byte{1: {3, 5}, 2: {3, 5}, 3: {5}, 4: {5}, 5: nil}
	for have, want := range opens {
		known := func(id place.EncodeID) (PackKey, bool) { return PackKey{have}, id == place.EncodeID{have} }
		for target := range opens {
			key, ok := l.Key(place.RingID{9}, place.EncodeID{target}, known)
			if ok != slices.Contains(want, target) || ok && key != (PackKey{target}) {
				t.Errorf("with the key of encode %d, encode %d: found %t, right %t", have, target, ok, key == PackKey{target})
			}
		}
	}
	wrong := func(id place.EncodeID) (PackKey, bool) { return PackKey{7}, id == place.EncodeID{1} }
	if key, _ := l.Key(place.RingID{9}, place.EncodeID{5}, wrong); key == (PackKey{5}) {
		t.Error("a wrong key leads to the right one")
	}
	for i := range stored {
		damaged := bytes.Clone(stored)
		damaged[i] ^= 1
		if _, err := parseLineage(damaged, place.EncodeID{5}); !errors.Is(err, ErrPackCorrupt) {
			t.Errorf("damage at byte %d: %v", i, err)
		}
	}
	if _, err := parseLineage(stored, place.EncodeID{6}); !errors.Is(err, ErrPackCorrupt) {
		t.Errorf("the lineage of another encode: %v", err)
	}
}

func FuzzLineage(f *testing.F) {
	f.Add(appendLineage(nil, place.EncodeID{5}, mergedLineage()))
	f.Fuzz(func(t *testing.T, raw []byte) {
		l, err := parseLineage(raw, place.EncodeID{5})
		if err == nil && !bytes.Equal(appendLineage(nil, place.EncodeID{5}, l), raw) {
			t.Error("the lineage is written otherwise than it was read")
		}
	})
}
