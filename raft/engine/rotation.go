package engine

import (
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// stopRotation never returns if the calling goroutine is rotating the write-ahead log.
//
// Pebble 2.1 panics if it cannot close the old log file or create the new one. Nobody can recover
// from that panic: rotateWAL has released a mutex that its callers unlock again as they unwind, and
// the runtime then ends the process. So the goroutine must stop before Pebble sees the error. It
// keeps the commit lock, and no later write succeeds. The owner hears the cause through Fatalf.
//
// Only the call stack tells a rotation from DB.Close, which must get its error.
func (w *watch) stopRotation(cause error) {
	if cause == nil || !strings.Contains(string(debug.Stack()), ".(*DB).rotateWAL(") {
		return
	}
	w.guard.cause = fmt.Errorf("%w: rotate the write-ahead log: %w", ErrAborted, cause)
	go func() { // Fatalf ends it
		defer close(w.guard.stuck)
		w.Fatalf("%v", w.guard.cause)
	}()
	select {}
}

// listenForRotation returns a copy of the owner's listener that also hears why a new log file is
// unusable, such as a failed sync of its directory.
func (w *watch) listenForRotation(owner *pebble.EventListener) *pebble.EventListener {
	var events pebble.EventListener
	if owner != nil {
		events = *owner
	}
	events.WALCreated = func(info pebble.WALCreateInfo) {
		if owner != nil && owner.WALCreated != nil {
			owner.WALCreated(info)
		}
		w.stopRotation(info.Err)
	}
	return &events
}

// logFS shows the errors of write-ahead log files to stopRotation.
type logFS struct {
	vfs.FS
	watch *watch
}

func (l logFS) Unwrap() vfs.FS { return l.FS }

func (l logFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.Create(name, category)
	return l.wrap(name, f, err)
}

func (l logFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.ReuseForWrite(old, name, category)
	return l.wrap(name, f, err)
}

func (l logFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	l.watch.stopRotation(err)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return &logFile{File: f, watch: l.watch}, nil
}

// A logFile remembers its first error. Pebble writes the file on another goroutine, and meets that
// goroutine's error when it closes the file.
type logFile struct {
	vfs.File
	watch *watch
	first atomic.Pointer[error]
}

func (f *logFile) check(err error) error {
	if err != nil {
		f.first.CompareAndSwap(nil, new(err))
	}
	if first := f.first.Load(); first != nil {
		f.watch.stopRotation(*first)
	}
	return err
}

func (f *logFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.check(err)
}

func (f *logFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, f.check(err)
}

func (f *logFile) Sync() error     { return f.check(f.File.Sync()) }
func (f *logFile) SyncData() error { return f.check(f.File.SyncData()) }
func (f *logFile) Close() error    { return f.check(f.File.Close()) }
