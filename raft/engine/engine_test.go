package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// options make every flush a file that must be compacted soon.
func options(fs vfs.FS) *pebble.Options {
	return &pebble.Options{FS: fs, MemTableSize: 64 << 10, L0CompactionThreshold: 1, Logger: quiet{}, DisableAutomaticCompactions: false}
}

type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(string, ...any) { runtime.Goexit() }

// fill writes keys all over the key space and flushes them.
func fill(t *testing.T, db *pebble.DB, round int) {
	t.Helper()
	for i := range 100 {
		if err := db.Set(fmt.Appendf(nil, "%03d", i), fmt.Appendf(nil, "%d", round), pebble.Sync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Flush(); err != nil {
		t.Fatal(err)
	}
}

// An opening that fails leaves nothing behind that runs, however much there would be to compact: the bubble would not end.
func TestFailedOpeningLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		busy := options(fs)
		busy.DisableAutomaticCompactions = true
		db, err := Open("/db", busy)
		if err != nil {
			t.Fatal(err)
		}
		for round := range 8 {
			fill(t, db, round)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		failed := errors.New("planted")
		broken := errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpRename && strings.Contains(filepath.Base(op.Path), "OPTIONS") || op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".dbtmp") {
				return failed // near the end of the opening
			}
			return nil
		}))
		if _, err := Open("/db", options(broken)); !errors.Is(err, failed) {
			t.Fatalf("open: %v, want the planted error", err)
		}
		time.Sleep(time.Minute)
	})
}

// What could not be compacted during the opening is compacted afterwards.
func TestCompactsOnceOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := Open("/db", options(vfs.NewMem()))
		if err != nil {
			t.Fatal(err)
		}
		for round := range 20 {
			fill(t, db, round)
			time.Sleep(time.Second)
		}
		if m := db.Metrics(); m.Compact.Count == 0 || m.Levels[0].TablesCount > 4 {
			t.Errorf("%d compactions, %d files in level 0", m.Compact.Count, m.Levels[0].TablesCount)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// What many short runs left behind, none of which lived to compact anything, is compacted by the next one, although nothing is
// written any more. Writes of the Raft log would wait for it at twelve files in level 0.
func TestCompactsWhatManyRunsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		short := options(fs)
		short.DisableAutomaticCompactions = true
		for round := range 10 {
			db, err := Open("/db", short)
			if err != nil {
				t.Fatal(err)
			}
			fill(t, db, round)
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
		}
		db, err := Open("/db", options(fs))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if m := db.Metrics(); m.Compact.Count == 0 || m.Levels[0].TablesCount > 4 {
			t.Fatalf("%d compactions, %d files in level 0", m.Compact.Count, m.Levels[0].TablesCount)
		}
		fill(t, db, 10)
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// unwritten returns a database whose log holds what is in no table yet, deletions among it: Pebble reads tables again that hold these.
func unwritten(t *testing.T) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	db, err := Open("/db", options(fs))
	if err != nil {
		t.Fatal(err)
	}
	fill(t, db, 0)
	for i := range 50 {
		if err := db.DeleteRange(fmt.Appendf(nil, "%03d", 2*i), fmt.Appendf(nil, "%03d", 2*i+1), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return fs
}

// failing is fs with the at-th change of a file that is wanted failing, and those after it too when all is set.
func failing(fs vfs.FS, at int, all bool, wanted func(path string) bool) vfs.FS {
	var mu sync.Mutex
	count := 0
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || !wanted(op.Path) {
			return nil
		}
		if count++; count == at || all && count > at {
			return errPlanted
		}
		return nil
	}))
}

var errPlanted = errors.New("planted")

// Whatever change of a log or options file an opening fails at, after it has written what the log held into tables too, it says so and
// leaves nothing behind that runs: the bubble would not end, or a goroutine of Pebble would panic. (At an error of a directory Pebble
// panics on purpose.)
func TestFailedOpeningAfterAReplay(t *testing.T) {
	failed := 0
	for at, reached := 1, true; reached; at++ {
		synctest.Test(t, func(t *testing.T) {
			changes := 0
			fs := failing(unwritten(t), at, false, func(path string) bool {
				if !strings.HasSuffix(path, ".log") && !strings.HasSuffix(path, ".dbtmp") && !strings.Contains(path, "OPTIONS") {
					return false
				}
				changes++
				return true
			})
			db, err := Open("/db", options(fs))
			if err == nil {
				err = db.Close()
			} else {
				failed++
			}
			if err != nil && !errors.Is(err, errPlanted) {
				t.Errorf("change %d failed: %v, want the planted error", at, err)
			}
			time.Sleep(time.Minute)
			reached = changes >= at
		})
	}
	if failed < 5 {
		t.Errorf("only %d openings failed", failed)
	}
}

// A disk that takes no table, or no MANIFEST, ends the opening too. In real time: what waits for the disk stays.
func TestOpeningOnADiskThatTakesNothing(t *testing.T) {
	for _, part := range []string{".sst", "MANIFEST"} {
		db, err := Open("/db", options(failing(unwritten(t), 1, true, func(path string) bool { return strings.Contains(path, part) })))
		if err == nil {
			t.Errorf("%s: opened", part)
			db.Close()
		} else if !strings.Contains(err.Error(), errPlanted.Error()) {
			t.Errorf("%s: %v, want the planted error", part, err)
		}
	}
}

// A table that cannot be read again does not keep a database from closing, however soon after the opening that is found.
func TestClosesWhereStatisticsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := unwritten(t)
		db, err := Open("/db", options(fs)) // which makes the tables
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		names, err := fs.List("/db")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names { // what would be replayed is no matter here
			if strings.HasSuffix(name, ".log") {
				if err := fs.Remove("/db/" + name); err != nil {
					t.Fatal(err)
				}
			}
		}
		refused := 0
		o := options(errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".sst") && refused < 100 {
				refused++
				return errPlanted
			}
			return nil
		})))
		db, begin, err := open("/db", o)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // the statistics are quicker than begin
		begin()
		if refused < triesMax {
			t.Fatalf("only %d tables were refused", refused)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// After Rewrite no table, log or MANIFEST is one of those before, and what was deleted is in none.
func TestRewriteLeavesNothingOld(t *testing.T) { synctest.Test(t, rewriteLeavesNothingOld) }

func rewriteLeavesNothingOld(t *testing.T) {
	fs := vfs.NewMem()
	o := options(fs)
	o.DisableAutomaticCompactions = true
	db, err := Open("/db", o)
	if err != nil {
		t.Fatal(err)
	}
	for round := range 6 {
		fill(t, db, round)
		if err := db.Compact(t.Context(), []byte("0"), []byte("1"), false); err != nil { // tables on several levels
			t.Fatal(err)
		}
	}
	if err := errors.Join(db.Set([]byte("050x"), []byte("canary"), pebble.Sync), db.Flush(), db.Delete([]byte("050x"), pebble.Sync)); err != nil {
		t.Fatal(err)
	}
	list := func() (names []string) {
		all, err := fs.List("/db")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range all {
			if strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".log") || strings.HasPrefix(name, "MANIFEST-") {
				names = append(names, name)
			}
		}
		return names
	}
	before := list()
	if err := Rewrite(t.Context(), db); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // Pebble deletes old tables only once its collector of statistics has released them
	db.TestOnlyWaitForCleaning()
	for _, name := range list() {
		f, err := fs.Open("/db/" + name)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if slices.Contains(before, name) || bytes.Contains(content, []byte("canary")) {
			t.Errorf("%s was there before, or holds what was deleted", name)
		}
	}
	if v, closer, err := db.Get([]byte("050")); err != nil || string(v) != "5" {
		t.Errorf("got %q, %v", v, err)
	} else if err := closer.Close(); err != nil {
		t.Error(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}
