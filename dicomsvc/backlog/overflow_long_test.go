//go:build long

package backlog

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
)

var overflowItems = flag.Int("overflow", 400_000, "items that wait in TestLongOverflow")

// Without the journal, the heap stays below a fixed size however many items wait.
func TestLongOverflow(t *testing.T) {
	const perStudy, steps, heapMax = 200, 8, 100e6
	cat, err := catalog.Open(catalog.Config{FS: vfs.Default, Dir: t.TempDir(), MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }})
	if err != nil {
		t.Fatal(err)
	}
	defer cat.Close()
	var s pendingSet
	var view draftView
	s.init()
	s.overflow.init(cat.NewQueue, slog.Default())
	view.init(&s, cat, time.Now)
	defer s.close()
	defer view.close()
	for step := 1; step <= steps; step++ {
		var study string
		for n := s.size(); n < step**overflowItems/steps/perStudy*perStudy; n++ {
			item := numberedItem(0)
			study = fmt.Sprint("1.", n/perStudy)
			item.StudyInstanceUID, item.SeriesInstanceUID, item.SOPInstanceUID = study, study+".1", fmt.Sprint(study, ".1.", n)
			item.Digest = sha256.Sum256([]byte(item.SOPInstanceUID))
			item.Version = catalog.VersionOf(item.SOPInstanceUID, item.TransferSyntaxUID, item.Digest)
			s.add(item, time.Time{})
		}
		r, err := view.reader(t.Context(), Subject{})
		if err != nil {
			t.Fatal(err)
		}
		got, err := r.Study(t.Context(), study)
		if r.Close(); err != nil || got.Instances != perStudy {
			t.Fatalf("the last study: %+v, %v", got, err)
		}
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		t.Logf("%d wait, heap %.1f MB", s.size(), float64(stats.HeapAlloc)/1e6)
		if stats.HeapAlloc > heapMax {
			t.Errorf("want at most %.0f MB", heapMax/1e6)
		}
	}
}
