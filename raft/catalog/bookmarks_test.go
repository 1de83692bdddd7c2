package catalog

import (
	"fmt"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

// largeStudy stores a study of n instances in series of a size. Of every three instances, two are
// sealed into different packs, so that a page merges three sources.
func largeStudy(t testing.TB, n, perSeries int) (*Catalog, Query) {
	c := openTest(t)
	var thirds [3][]AddItem
	for i := range n {
		thirds[i%3] = append(thirds[i%3], ct(1, i/perSeries, i%perSeries).item(t))
	}
	for i, list := range thirds {
		for part := range slices.Chunk(list, MaxBatchItems) {
			mustOK(t, apply(t, c, at(0), Add{Items: part}))
		}
		if i > 0 {
			begin, seal := sealOf(byte(i), list)
			mustOK(t, apply(t, c, at(1), begin, seal))
		}
	}
	return c, Query{Level: LevelImage, Keys: []Key{key(dicom.StudyInstanceUID, ct(1, 0, 0).studyUID())}}
}

// pageThrough reads all matches from an offset on in pages of 100, and counts the rows examined.
func pageThrough(t testing.TB, c *Catalog, q Query) (uids []string, examined int) {
	for q.Limit = 100; ; q.Offset += q.Limit {
		page, stats := find(t, c.Reader, q)
		uids, examined = append(uids, page...), examined+stats.Examined
		if len(page) < q.Limit {
			return uids, examined
		}
	}
}

func TestPagingExaminesLittle(t *testing.T) {
	const instances = 4000
	for _, perSeries := range []int{instances, 700, 4} {
		c, q := largeStudy(t, instances, perSeries)
		for _, k := range []Key{key(dicom.InstanceNumber), key(dicom.SOPInstanceUID, "*"), key(dicom.InstanceNumber, "1", "2", "3"), key(dicom.SeriesInstanceUID, ct(1, 0, 0).seriesUID())} {
			q := q
			q.Keys = append(q.Keys[:1:1], k)
			want, once := find(t, c.Reader, q)
			got, examined := pageThrough(t, c, q)
			if len(want) == 0 || !slices.Equal(got, want) {
				t.Errorf("series of %d, %v: the pages have %d instances, want %d in the same order", perSeries, k, len(got), len(want))
			}
			if examined > 3*once.Examined {
				t.Errorf("series of %d, %v: the pages examined %d rows, one answer %d", perSeries, k, examined, once.Examined)
			}
		}
	}
}

func TestPagesFollowChanges(t *testing.T) {
	c, q := largeStudy(t, 2000, 2000)
	of := func(instances ...int) (r Removal) {
		for _, n := range instances {
			r.Study, r.Instances = ct(1, 0, n).studyUID(), append(r.Instances, ct(1, 0, n).uid())
		}
		return r
	}
	for i, change := range [][]Command{
		{items(t, ct(1, 0, -1))},
		{Reject{Removal: of(4, 5), Reason: RejectedForSafety}},
		{Restore{Removal: of(4)}, Reject{Removal: of(1900), Reason: RejectedForSafety}},
		{Delete{Removal: of(5, 1900)}},
	} {
		pageThrough(t, c, q)
		mustOK(t, applyBy(t, c, at(2), Principal{Kind: PrincipalPerson, Name: "admin"}, change...))
		later := q
		later.Offset = 1000
		got, _ := pageThrough(t, c, later)
		if want, _ := find(t, c.Reader, q); !slices.Equal(got, want[1000:]) {
			t.Errorf("change %d: pages from %s on, want from %s on", i, got[0], want[1000])
		}
	}
}

// BenchmarkPagingThroughAStudy reads a whole study in pages of 100.
func BenchmarkPagingThroughAStudy(b *testing.B) {
	for _, instances := range []int{2000, 20000} {
		b.Run(fmt.Sprint(instances), func(b *testing.B) {
			c, q := largeStudy(b, instances, instances)
			examined := 0
			for b.Loop() {
				_, examined = pageThrough(b, c, q)
			}
			b.ReportMetric(float64(examined), "rows/op")
		})
	}
}
