// Package engine opens Pebble as all three databases of a node want it: the log of Raft, the catalog and the local index.
//
// Pebble's own scheduler of compactions wakes up ten times a second, and lets compactions begin while the database is still being
// opened. When the opening then fails it leaves both behind: a goroutine that never ends, and a compaction that panics in the caches
// closed under it, so that a disk's error ends the process before anybody could say which file it was. The same becomes of a
// goroutine that reads tables again which the opening wrote from its log. And on a disk that takes no tables it never ends.
package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Open is pebble.Open with a scheduler that lets no compaction begin before the database is open, and does nothing while there is
// none to do. The caller closes the database. An opening that fails leaves nothing behind that runs; but where the disk took no table or no
// MANIFEST, the database stays locked for as long as the process lives.
func Open(dir string, o *pebble.Options) (*pebble.DB, error) {
	db, _, err := OpenGuarded(dir, o)
	return db, err
}

// OpenGuarded is Open, and also returns the Guard for the database's writes. A write outside the
// Guard never returns if the database gets stuck, so its owner must act on the logger's Fatalf.
func OpenGuarded(dir string, o *pebble.Options) (*pebble.DB, *Guard, error) {
	if logged(o.FS, dir) { // a first time, which writes the log into tables and wants to know nothing of them
		first := o.Clone()
		first.DisableTableStats = true
		db, _, err := open(dir, first)
		if err == nil {
			err = db.Close()
		}
		if err != nil {
			return nil, nil, err
		}
	}
	db, begin, err := open(dir, o)
	if err != nil {
		return nil, nil, err
	}
	return db, begin(), nil
}

// Rewrite writes all files of a database anew, but for OPTIONS and markers: what was deleted or replaced before is in no table then, unless a
// snapshot still needs it. Writes go on beside it, and old files go a moment later. It reads and writes everything once.
func Rewrite(ctx context.Context, db *pebble.DB) error {
	lowest, highest := []byte{0}, bytes.Repeat([]byte{0xff}, 16) // no database has such keys
	for _, key := range [][]byte{lowest, highest} {              // deleted, they make a table that overlaps with all others
		if err := db.Delete(key, pebble.Sync); err != nil {
			return err
		}
	}
	if err := db.Compact(ctx, lowest, highest, false); err != nil {
		return err
	}
	// The MANIFEST that this began is followed by another one with the next table, and Pebble keeps one that is behind.
	if err := db.Delete(lowest, pebble.Sync); err != nil {
		return err
	}
	return db.Flush()
}

// open opens a database whose log is empty, or that wants no statistics of tables. It is as if it were still being opened until begin.
func open(dir string, o *pebble.Options) (db *pebble.DB, begin func() *Guard, err error) {
	o = o.Clone()
	o.MaxManifestFileSize = 1 // so that Rewrite leaves no old one; Pebble still writes a new one only when as much has changed as it says
	s := &scheduler{CompactionScheduler: pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()}
	o.Experimental.CompactionScheduler = s
	w := &watch{Logger: o.Logger, failed: make(chan error, 1)}
	if w.Logger == nil {
		w.Logger = pebble.DefaultLogger
	}
	w.guard.stuck = make(chan struct{})
	o.Logger, o.FS = w, logFS{o.FS, w}
	o.EventListener = w.listenForRotation(o.EventListener)
	if o.DisableTableStats { // else there is no log to be written into tables, and it is the statistics that fail, for which Close waits
		o.AddEventListener(pebble.EventListener{BackgroundError: w.fail})
	}
	err = errors.New("the database could not be opened; see the node's log")
	done := make(chan struct{})
	go func() { // ends with the opening; after w.failed it may stay, and waits for ever
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("the database could not be opened: %v", p)
			}
		}()
		db, err = pebble.Open(dir, o)
	}()
	select {
	case <-done:
		return db, func() *Guard { w.open.Store(true); s.begin(); return &w.guard }, err
	case failed := <-w.failed: // db and err are the opening's for as long as it stays
		return nil, nil, failed
	}
}

// watch hears of errors in the background of an opening, after which Pebble would try for ever, or wait.
type watch struct {
	pebble.Logger
	failed chan error
	errors atomic.Int32
	open   atomic.Bool
	guard  Guard
}

// triesMax is how often an opening may fail to write a table. The log still has everything that was to be in it.
const triesMax = 10

// fail hears of an error in the background. Before the database is open, the last of too many ends the goroutine that met it.
func (w *watch) fail(err error) {
	if w.open.Load() || w.errors.Add(1) < triesMax {
		return
	}
	select {
	case w.failed <- err:
	default:
	}
	runtime.Goexit()
}

// Fatalf implements pebble.Logger.
func (w *watch) Fatalf(format string, args ...any) {
	if !w.open.Load() {
		select {
		case w.failed <- fmt.Errorf(format, args...):
		default:
		}
	}
	w.Logger.Fatalf(format, args...)
}

// scheduler is Pebble's but for the time before begin.
type scheduler struct {
	pebble.CompactionScheduler
	open atomic.Bool
}

// TrySchedule implements pebble.CompactionScheduler.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if !s.open.Load() {
		return false, nil
	}
	return s.CompactionScheduler.TrySchedule()
}

// begin lets compactions begin, first of all the one that was refused during the opening: a database that was refused one asks for none
// again, but waits to be called when another has ended. So one that does nothing ends here.
func (s *scheduler) begin() {
	s.open.Store(true)
	if ok, nothing := s.TrySchedule(); ok {
		nothing.Done()
	}
}

// logged reports whether the database's log may hold anything. What cannot be read is for the opening to find.
func logged(fs vfs.FS, dir string) bool {
	names, _ := fs.List(dir)
	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil && info.Size() > 0 {
			return true
		}
	}
	return false
}
