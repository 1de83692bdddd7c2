package catalog

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
)

// Readers share snapshots, and make new ones while entries are applied. None of them may keep one that is older than what was applied before a read began.
func TestReadsSeeWhatWasApplied(t *testing.T) {
	c := openTest(t)
	study := ct(1, 1, 0).studyUID()
	mustOK(t, apply(t, c, at(0), items(t, ct(1, 1, 0))))
	var added atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for range 4 {
		readers.Go(func() {
			for ctx.Err() == nil {
				least := added.Load()
				s, err := c.Study(t.Context(), study)
				now, terr := c.Time(t.Context())
				if err != nil || terr != nil {
					t.Error(err, terr)
					return
				}
				if int64(s.Instances) <= least || now.Before(at(int(least))) {
					t.Errorf("%d instances at %v after %d were added", s.Instances, now, least+1)
					return
				}
			}
		})
	}
	for n := 1; n <= 300; n++ {
		mustOK(t, apply(t, c, at(n), items(t, ct(1, 1, n))))
		added.Store(int64(n))
	}
}

// What is kept of decoded tables does not grow with the catalog (P9), and a series that is read image by image is decoded once.
func TestDecodedTablesAreSharedAndBounded(t *testing.T) {
	c := openTest(t)
	for study := 1; study <= 2*tablesShared; study++ {
		add := items(t, ct(study, 1, 1), ct(study, 1, 2))
		begin, seal := sealOf(byte(study), add.Items)
		mustOK(t, apply(t, c, at(0), add, begin, seal))
		for _, it := range add.Items {
			if l, err := c.Find(t.Context(), it.Version); err != nil || l.Instance.SOPInstanceUID != it.SOPInstanceUID {
				t.Fatalf("found %+v, %v", l, err)
			}
		}
		if want := min(study, tablesShared); len(c.decoded.kept) != want || c.decoded.versions != 2*want {
			t.Fatalf("%d tables with %d versions are kept after %d studies", len(c.decoded.kept), c.decoded.versions, study)
		}
	}
}
