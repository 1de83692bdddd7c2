package catalog

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
)

func TestFindAndSealedAfter(t *testing.T) {
	ctx := context.Background()
	c := openTest(t)
	add := items(t, ct(1, 1, 1), ct(1, 1, 2), ct(2, 1, 1), ct(2, 1, 2))
	if _, err := c.Find(ctx, add.Items[0].Version); !errors.Is(err, ErrNotFound) {
		t.Fatalf("got %v before it was added", err)
	}
	apply(t, c, at(0), add)
	l, err := c.Find(ctx, add.Items[0].Version)
	if err != nil || l.State != VersionJournalled || len(l.Holders) != 2 || l.Instance.SOPInstanceUID != add.Items[0].SOPInstanceUID {
		t.Fatalf("got %+v, %v", l, err)
	}
	for i := range 2 {
		begin, seal := sealOf(byte(i+1), add.Items[2*i:2*i+2])
		mustOK(t, apply(t, c, at(1), begin, seal))
	}
	l, err = c.Find(ctx, add.Items[0].Version)
	if err != nil || l.State != VersionSealed || l.Entry.Version != add.Items[0].Version {
		t.Fatalf("sealed: got %+v, %v", l, err)
	}
	var got []VersionID
	last := uint32(0)
	for n := uint32(1); n <= 2; n++ {
		packs, next, err := c.SealedAfter(ctx, last, 1)
		if err != nil || next != n || len(packs) != 1 {
			t.Fatalf("got %d packs up to number %d, %v, want number %d", len(packs), next, err, n)
		}
		for _, v := range packs[0].Versions {
			if l, err := c.Find(ctx, v); err != nil || l.Pack != packs[0].Pack {
				t.Errorf("a version of pack %s is found in %s, %v", packs[0].Pack, l.Pack, err)
			}
		}
		got, last = append(got, packs[0].Versions...), next
	}
	for _, it := range add.Items {
		if !slices.Contains(got, it.Version) {
			t.Error("a sealed version is missing")
		}
	}
	for _, tt := range [][3]uint32{{0, 0, 0}, {0, 1, 1}, {0, 9, 2}, {1, 2, 1}, {2, 2, 0}, {2, 1, 0}} {
		if packs, err := collect(c.PacksBetween(ctx, tt[0], tt[1])); err != nil || len(packs) != int(tt[2]) {
			t.Errorf("above %d and up to %d: %d packs, %v; want %d", tt[0], tt[1], len(packs), err, tt[2])
		}
	}
	unknown := VersionID{9}
	found := 0
	for l, err := range c.FindEach(ctx, append([]VersionID{unknown}, got...)) {
		if err != nil || l.State != VersionSealed || l.Instance.Version != got[found] {
			t.Fatalf("each: got %+v, %v", l, err)
		}
		found++
	}
	if found != len(got) {
		t.Errorf("each: found %d versions, want %d", found, len(got))
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	for _, err := range c.FindEach(cancelled, got) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("each after the context ended: %v", err)
		}
	}
	if packs, next, err := c.SealedAfter(ctx, last, 9); len(packs) != 0 || next != 2 || err != nil {
		t.Errorf("after the last: %d packs, number %d, %v", len(packs), next, err)
	}
	if n, err := c.LastPack(ctx); n != 2 || err != nil {
		t.Errorf("last pack %d, %v", n, err)
	}
}

func TestErased(t *testing.T) {
	ctx := context.Background()
	c := openTest(t)
	if yes, err := c.Erased(ctx, "1.2.3"); yes || err != nil {
		t.Fatalf("empty catalog: %v %v", yes, err)
	}
	apply(t, c, at(0), Tombstone{UIDHash: c.UIDHash("1.2.3"), Level: LevelImage})
	if yes, err := c.Erased(ctx, "1.2.4", "1.2.3"); !yes || err != nil {
		t.Errorf("erased: %v %v", yes, err)
	}
	if yes, err := c.Erased(ctx, "1.2.4"); yes || err != nil {
		t.Errorf("not erased: %v %v", yes, err)
	}
}

// FindEach takes most versions from the table of another, and must say of each what Find says.
func TestFindEachAgreesWithFind(t *testing.T) {
	c := openTest(t)
	add := items(t, ct(1, 1, 1), ct(1, 1, 2), ct(1, 1, 3), ct(1, 2, 1), ct(1, 1, 4), ct(2, 1, 1), ct(2, 1, 2), ct(2, 1, 3))
	apply(t, c, at(0), add)
	for i, sealed := range [][]AddItem{add.Items[:4], add.Items[4:5], add.Items[5:7]} {
		begin, seal := sealOf(byte(i+1), sealed)
		mustOK(t, apply(t, c, at(1), begin, seal))
	}
	mustOK(t, apply(t, c, at(2), Delete{Removal: Removal{Study: add.Items[1].StudyInstanceUID, Instances: []string{add.Items[1].SOPInstanceUID}}, Shown: true}))
	versions := []VersionID{{9}, {}}
	for _, i := range []int{0, 5, 3, 1, 7, 2, 4, 6, 0} {
		versions = append(versions, add.Items[i].Version)
	}
	var want []Located
	for _, v := range versions {
		if l, err := c.Find(t.Context(), v); err == nil {
			want = append(want, l)
		}
	}
	if got, err := collect(c.FindEach(t.Context(), versions)); err != nil || len(got) != 8 || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
}
