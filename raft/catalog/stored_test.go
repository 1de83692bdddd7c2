package catalog

import (
	"slices"
	"testing"
)

func TestStoredNamesAreThoseBeforeAnyCorrection(t *testing.T) {
	w := newWard(t, "6")
	var want, got []string
	for n := 1; n <= 5; n++ {
		add := items(t, ct(n, 1, 1))
		w.do(add, adoptionOf(byte(n), add.Items))
		want = append(want, ct(n, 1, 1).name)
	}
	for _, n := range []int{1, 3, 4} {
		w.move(byte(n), ct(n, 1, 1).studyUID(), "S", sam)
	}
	succeeds(t, StoredNames(ctxb, w.c.Reader, func(_ uint32, name string) { got = append(got, name) }))
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
