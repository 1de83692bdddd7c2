package direct

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// strict is a file that minds what direct I/O minds, on whatever file system the test runs, and fails when it is told to.
type strict struct {
	vfs.File
	t    *testing.T
	fail error
}

func (s *strict) WriteAt(p []byte, off int64) (int, error) {
	if s.fail != nil {
		return 0, s.fail
	}
	if off+int64(len(p)) >= leastBytes && (off%Align != 0 || len(p)%Align != 0 || past(p, Align) != 0) {
		s.t.Errorf("write of %d bytes at %d from %d behind a block's beginning", len(p), off, past(p, Align))
	}
	return s.File.WriteAt(p, off)
}

func create(t *testing.T) (*appender, *strict, string) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	f, err := vfs.Default.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	s := &strict{File: f, t: t}
	a := newAppender(s)
	t.Cleanup(func() { a.Close() })
	return a, s, name
}

func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func content(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Error(err)
	}
	return b
}

func TestSyncedFileIsWhatWasWritten(t *testing.T) {
	for _, size := range []int{0, 1, 512, Align, leastBytes - 1, leastBytes, leastBytes + 1, hugeBytes - 1, hugeBytes, hugeBytes + 1, 2*hugeBytes + 77} {
		a, _, name := create(t)
		want := noise(size)
		_, first := a.Write(want[:size/3])
		synced := a.Sync()
		_, second := a.Write(want[size/3:])
		if err := errors.Join(first, synced, second, a.Sync()); err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
		if got := content(t, name); !bytes.Equal(got, want) {
			t.Errorf("the file has %d bytes that are not the %d written", len(got), size)
		}
	}
}

// As in a journal: places are given away in order, written in any, and each writer wants its own synced and reads it through the cache.
func TestWritersInAnyOrder(t *testing.T) {
	a, _, name := create(t)
	r, err := Open(vfs.Default, name)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	want := noise(24<<20 + 5)
	var mu sync.Mutex
	next, dice := 0, rand.New(rand.NewPCG(1, 2))
	place := func() (from, to int) {
		mu.Lock()
		defer mu.Unlock()
		from, next = next, min(next+1+dice.IntN(1<<dice.IntN(21)), len(want))
		return from, next
	}
	var writers sync.WaitGroup
	for range 8 {
		writers.Go(func() {
			buf := Alloc(1<<20 + Slack)
			for from, to := place(); from < to; from, to = place() {
				_, err := a.WriteAt(want[from:to], int64(from))
				err = errors.Join(err, a.SyncData())
				got, rerr := r.Range(buf, int64(from), to-from)
				if err = errors.Join(err, rerr); err != nil || !bytes.Equal(got, want[from:to]) {
					t.Errorf("bytes %d to %d are not in the file after a sync: %v", from, to, err)
				}
			}
		})
	}
	writers.Wait()
	if got := content(t, name); !bytes.Equal(got, append(want[:len(want):len(want)], make([]byte, Align-5)...)) {
		t.Errorf("after SyncData the file has %d bytes, want the %d written and zeros to the end of their block", len(got), len(want))
	}
	if err := a.Sync(); err != nil || !bytes.Equal(content(t, name), want) {
		t.Errorf("after Sync the file is not what was written: %v", err)
	}
	if _, err := a.WriteAt([]byte{1}, 7); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("a byte written twice: %v, want %v", err, fs.ErrInvalid)
	}
}

func TestFailedWriteIsNeverForgotten(t *testing.T) {
	a, disk, _ := create(t)
	waiting := make(chan error)
	go func() {
		_, err := a.WriteAt([]byte{1}, 1000)
		waiting <- err
	}()
	disk.fail = syscall.EIO
	if _, err := a.Write(noise(100)); err != nil {
		t.Fatal(err)
	}
	errs := []error{a.SyncData(), <-waiting}
	disk.fail = nil
	_, err := a.Write(noise(100))
	for i, err := range append(errs, err, a.SyncData(), a.Sync()) {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("call %d after a failed write: %v, want its error", i, err)
		}
	}
}

func TestRanges(t *testing.T) {
	want := noise(3*leastBytes + 123)
	for kind, files := range map[string]vfs.FS{"disk": vfs.Default, "memory": vfs.NewMem()} {
		name := filepath.Join(t.TempDir(), "file")
		if err := files.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		f, err := files.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		f = Appender(f)
		_, err = f.Write(bytes.Clone(want))
		r, opened := Open(files, name)
		if err := errors.Join(err, f.Sync(), f.Close(), opened); err != nil {
			t.Fatal(err)
		}
		for _, off := range []int{0, 1, Align - 1, Align, len(want) - leastBytes, len(want) - 1, len(want), len(want) + 2*Align} {
			for _, n := range []int{0, 1, leastBytes - 1, leastBytes, leastBytes + 2, len(want)} {
				got, err := r.Range(Alloc(n+Slack), int64(off), n)
				if err != nil || !bytes.Equal(got, want[min(off, len(want)):min(off+n, len(want))]) {
					t.Errorf("%s: %d bytes at %d: got %d that differ, %v", kind, n, off, len(got), err)
				}
			}
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A shard may be replaced by a mended one, or removed, while it is read.
func TestReaderStaysWithItsFile(t *testing.T) {
	name, want := filepath.Join(t.TempDir(), "file"), noise(leastBytes)
	if err := os.WriteFile(name, want, 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Open(vfs.Default, name)
	if err = errors.Join(err, os.Remove(name), os.WriteFile(name, make([]byte, leastBytes), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := r.Range(Alloc(leastBytes+Slack), 0, leastBytes); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes that are not those of the file that was opened, %v", len(got), err)
	}
}

// More files are written at once than there are huge pages, and none of them has another's memory.
func TestManyFilesAtOnce(t *testing.T) {
	const each = 2*crowdedStageBytes + 99_999
	all := noise(each + 2*hugeMax)
	files := map[string]*appender{}
	var names []string
	for i := range 2 * hugeMax {
		a, _, name := create(t)
		if _, err := a.Write(all[i:][:each]); err != nil {
			t.Fatal(err)
		}
		files[name], names = a, append(names, name)
	}
	for i, name := range names {
		if err := files[name].Sync(); err != nil || !bytes.Equal(content(t, name), all[i:][:each]) {
			t.Errorf("file %d is not what was written: %v", i, err)
		}
	}
}
