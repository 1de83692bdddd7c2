package rescue

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/erasure/place"
)

// The packs of three studies interleave in time. Some are left only as their successors, and some
// only in a journal.
func TestARefillBeginsEachStudyWithItsFirstLivingInstance(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		b, dice := newBones(t), rand.New(rand.NewPCG(seed, 44))
		var table []PackEntry
		var journal []*Journalled
		var want, got []string
		studies := []string{"1.2", "1.3", "1.4"}
		for n, study := range studies {
			packs := make([][]version, 3)
			for i, slot := range dice.Perm(9) {
				v := newVersion(fmt.Sprint(study, ".1.", i), uint64(10*n+i), 10)
				v.arrived = b.head.Made.Add(time.Duration(10*n+i-100) * time.Second)
				if packs[slot%3] = append(packs[slot%3], v); slot < 3 {
					b.gone[v.id] = place.PackID{}
				} else {
					want = append(want, v.uid)
				}
			}
			var replaced []PackEntry
			var joined []version
			for _, versions := range packs {
				e := b.seal(study, versions...)
				switch table = append(table, e); dice.IntN(4) {
				case 0:
					b.drop(3, e)
					fallthrough
				case 1:
					replaced, joined = append(replaced, e), append(joined, versions...)
				case 2:
					b.drop(2, e)
					for _, v := range versions {
						in := journalled(study, v, e.Pack)
						in.Provenance.At, in.PackLeft = v.arrived, func() (int, error) { return 2, nil }
						journal = append(journal, in)
					}
				}
			}
			if b.replaces = replaced; len(replaced) > 0 {
				b.seal(study, joined...)
			}
			b.replaces = nil
		}
		b.packs = table

		r, err := Run(t.Context(), Config{
			FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Out: "out", Original: true,
			Store: func(_ context.Context, in *Given) error { got = append(got, in.SOPInstanceUID); return nil },
			Journals: func(yield func(*Journalled, error) bool) {
				slices.Values(journal)(func(in *Journalled) bool { return yield(in, nil) })
			},
		})
		if err != nil || !r.Whole() || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Fatalf("seed %d: got %+v, %v and %v; want each of %v once", seed, r, err, got, want)
		}
		for _, study := range studies {
			at := slices.IndexFunc(want, func(uid string) bool { return strings.HasPrefix(uid, study) })
			if got[at] != want[at] {
				t.Fatalf("seed %d: got the order %v; want %s at %d", seed, got, want[at], at)
			}
		}
	}
}
