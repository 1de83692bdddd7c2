package direct

import (
	"fmt"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Appender returns a file that gathers what is written to the empty file f and gives it to the disk in whole blocks; f itself where that cannot be done.
// Closing it closes f. It is safe for concurrent use, and differs from f in this:
//
//   - Every byte is written once and none is left out: a WriteAt waits until all before its offset has been written, by whomever.
//   - Bytes are in the file, for readers and against the end of the process, only after a sync. Close drops the others.
//   - An error of the disk, a full one too, may come from a later call than the one that brought the bytes, and then from all. Room that
//     Preallocate has made is there.
//   - After SyncData zeros may follow the last byte, up to the end of its block. After Sync the file has its length.
func Appender(f vfs.File) vfs.File {
	if !suits(f) || f.Preallocate(0, Align) != nil { // ext3 calls itself ext4 and reserves nothing
		return f
	}
	return newAppender(f)
}

type appender struct {
	vfs.File

	mu      sync.Mutex
	changed *sync.Cond // end grew, a write ended, or err was set
	stage   *Buffer    // the bytes from base to end
	base    int64      // a multiple of Align
	end     int64
	written int64 // every byte below has been given to the disk
	writing bool  // one write at a time: the next may have the last block of this one again
	direct  bool
	err     error
}

func newAppender(f vfs.File) *appender {
	a := &appender{File: f, stage: borrowStage()}
	a.changed = sync.NewCond(&a.mu)
	return a
}

// borrowStage returns memory to gather writes in, a multiple of Align: little of it when many files are written at once.
func borrowStage() *Buffer {
	if b := borrowHuge(); b != nil {
		return b
	}
	return Borrow(crowdedStageBytes)
}

// Write is that of an io.Writer, for a file that has one writer.
func (a *appender) Write(p []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.appendLocked(p)
}

// WriteAt is that of an io.WriterAt.
func (a *appender) WriteAt(p []byte, off int64) (int, error) {
	if len(p) == 0 { // has no turn
		return 0, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.end < off && a.err == nil {
		a.changed.Wait()
	}
	if a.end > off {
		return 0, fmt.Errorf("write at %d of a file that is appended to at %d: %w", off, a.end, fs.ErrInvalid)
	}
	return a.appendLocked(p)
}

func (a *appender) appendLocked(p []byte) (n int, err error) {
	for n < len(p) && a.err == nil {
		switch {
		case a.end-a.base < int64(len(a.stage.B)):
			k := copy(a.stage.B[a.end-a.base:], p[n:])
			a.end += int64(k)
			n += k
		case a.writing:
			a.changed.Wait()
		default:
			a.writeLocked()
		}
	}
	a.changed.Broadcast()
	return n, a.err
}

// writeLocked gives the stage to the disk. It lets go of mu meanwhile, and writers go on in another stage, which begins with the block that is not full.
func (a *appender) writeLocked() {
	full, base, end := a.stage, a.base, a.end
	n := int(end - base)
	a.stage, a.base, a.writing = borrowStage(), down(end), true
	copy(a.stage.B, full.B[down(n):n])
	first := !a.direct
	a.direct = true
	a.mu.Unlock()

	if first {
		bypass(a.File)
	}
	clear(full.B[n:up(n)])
	_, err := a.File.WriteAt(full.B[:up(n)], base)
	full.Return()

	a.mu.Lock()
	a.writing, a.written = false, end
	a.failLocked(err)
}

func (a *appender) failLocked(err error) {
	if a.err == nil {
		a.err = err
	}
	a.changed.Broadcast()
}

// flushLocked returns once the disk has been given all that was appended when it was called.
func (a *appender) flushLocked() error {
	for end := a.end; a.written < end && a.err == nil; {
		if a.writing {
			a.changed.Wait()
		} else {
			a.writeLocked()
		}
	}
	return a.err
}

// SyncData is that of a vfs.File.
func (a *appender) SyncData() error {
	a.mu.Lock()
	err := a.flushLocked()
	a.mu.Unlock()
	if err != nil {
		return err
	}
	return a.File.SyncData()
}

// Sync is that of a vfs.File. Writers wait for it.
func (a *appender) Sync() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err == nil && !a.direct && a.end < leastBytes {
		_, err := a.File.WriteAt(a.stage.B[a.written:a.end], a.written)
		a.written = a.end
		a.failLocked(err)
	}
	for a.written < a.end && a.flushLocked() == nil { // others may have appended meanwhile
	}
	if a.err == nil && a.direct && a.end != down(a.end) {
		a.failLocked(truncate(a.File, a.end))
	}
	if a.err != nil {
		return a.err
	}
	return a.File.Sync()
}

// SyncTo has nothing to begin: no more than a stage is waiting for the disk.
func (a *appender) SyncTo(int64) (fullSync bool, err error) { return false, nil }

// Preallocate is that of a vfs.File, for all blocks that the range touches.
func (a *appender) Preallocate(off, n int64) error {
	return a.File.Preallocate(down(off), up(off+n)-down(off))
}

// Close is that of an io.Closer. Writers that wait for their turn fail.
func (a *appender) Close() error {
	a.mu.Lock()
	for a.writing {
		a.changed.Wait()
	}
	if a.stage != nil {
		a.stage.Return()
		a.stage = nil
	}
	a.failLocked(fs.ErrClosed)
	a.mu.Unlock()
	return a.File.Close()
}
