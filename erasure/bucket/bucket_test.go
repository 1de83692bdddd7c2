package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// conform holds a kind of bucket to what all do.
func conform(t *testing.T, b *Bucket) {
	ctx := t.Context()
	large := bytes.Repeat([]byte("osteon "), 1<<20)
	put := func(name string, data []byte) {
		t.Helper()
		if err := b.Put(ctx, name, int64(len(data)), bytes.NewReader(data), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	put("shards/ab/cd/abcd-0.shard", []byte("old"))
	put("shards/ab/cd/abcd-0.shard", large)
	put("shards/ab/ef/abef-1.shard", []byte("small"))
	put("keys.age", []byte("keys"))
	var listed []Object
	for o, err := range b.List(ctx, "shards/") {
		if err != nil {
			t.Fatal(err)
		}
		listed = append(listed, o)
	}
	if want := []Object{{"shards/ab/cd/abcd-0.shard", int64(len(large))}, {"shards/ab/ef/abef-1.shard", 5}}; !slices.Equal(listed, want) {
		t.Errorf("list: got %v, want %v", listed, want)
	}
	if n, err := b.Size(ctx, "keys.age"); n != 4 || err != nil {
		t.Errorf("size: got %d, %v", n, err)
	}
	if until, err := b.Locked(ctx, "keys.age"); !until.IsZero() || err != nil {
		t.Errorf("the lock of what nobody locked: %v, %v", until, err)
	}
	if _, err := b.Locked(ctx, "keys.none"); !errors.Is(err, ErrNotFound) {
		t.Errorf("the lock of what is not there: %v", err)
	}
	f, err := b.Open(ctx, "shards/ab/cd/abcd-0.shard")
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err != nil || !bytes.Equal(got, large) {
		t.Errorf("read back %d bytes, %v, want %d", len(got), err, len(large))
	}
	end := make([]byte, 20)
	if n, err := f.ReadAt(end, f.Size()-7); n != 7 || err != io.EOF || string(end[:7]) != "osteon " {
		t.Errorf("read over the end: got %d bytes, %v", n, err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
	for range 2 { // one that is not there stays so
		if err := b.Remove(ctx, "shards/ab/cd/abcd-0.shard"); err != nil {
			t.Error(err)
		}
	}
	if _, err := b.Open(ctx, "shards/ab/cd/abcd-0.shard"); !errors.Is(err, ErrNotFound) {
		t.Errorf("open what was removed: %v", err)
	}
	if _, err := b.Size(ctx, "shards/ab/cd/abcd-0.shard"); !errors.Is(err, ErrNotFound) {
		t.Errorf("size of what was removed: %v", err)
	}
	short := b.Put(ctx, "shards/short", 10, strings.NewReader("short"), time.Time{})
	if _, err := b.Size(ctx, "shards/short"); short == nil || !errors.Is(err, ErrNotFound) {
		t.Errorf("an object that broke off: %v, then %v", short, err)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if err := b.Put(ended, "shards/late", 4, strings.NewReader("late"), time.Time{}); err == nil {
		t.Error("an object was put after its context ended")
	}
}

func TestDirectory(t *testing.T) {
	fs := vfs.NewMem()
	b, err := Open(Config{To: "share", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Put(t.Context(), "shards/x", 1, strings.NewReader("x"), time.Time{}); err == nil || !strings.Contains(err.Error(), "mounted") {
		t.Errorf("a share that is not mounted was written to: %v", err)
	}
	if err := fs.MkdirAll("share", 0o700); err != nil {
		t.Fatal(err)
	}
	conform(t, b)
}

// slowly gives its text once it may go on.
type slowly struct {
	io.Reader
	begun chan<- struct{}
	on    <-chan struct{}
}

func (s *slowly) Read(p []byte) (int, error) {
	if s.begun != nil {
		close(s.begun)
		s.begun = nil
		<-s.on
	}
	return s.Reader.Read(p)
}

const text = "the shard"

// begin begins to put an object. It ends when on is closed.
func begin(t *testing.T, b *Bucket, name string) (on chan<- struct{}, ended <-chan error) {
	begun, may, end := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	r := &slowly{strings.NewReader(text), begun, may}
	go func() { end <- b.Put(t.Context(), name, int64(len(text)), r, time.Time{}) }()
	<-begun
	return may, end
}

func openShare(t *testing.T, fs vfs.FS) *Bucket {
	t.Helper()
	b, err := Open(Config{To: "share", FS: fs})
	if err = errors.Join(err, fs.MkdirAll("share", 0o700)); err != nil {
		t.Fatal(err)
	}
	return b
}

// files returns the paths of all files below dir.
func files(t *testing.T, fs vfs.FS, dir string) (paths []string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err != nil {
			t.Fatal(err)
		} else if info.IsDir() {
			paths = append(paths, files(t, fs, path)...)
		} else {
			paths = append(paths, path)
		}
	}
	return paths
}

// Two nodes write the same object at once: it is whole as soon as it is there, and stays so.
func TestTwoWritersOfOneFile(t *testing.T) {
	fs := vfs.NewMem()
	b := openShare(t, fs)
	whole := func(when string) {
		t.Helper()
		if n, err := b.Size(t.Context(), "shards/x"); n != int64(len(text)) || err != nil {
			t.Errorf("%s: got %d bytes, %v, want %d", when, n, err, len(text))
		}
	}
	first, firstEnded := begin(t, b, "shards/x")
	second, secondEnded := begin(t, b, "shards/x")
	close(first)
	if err := <-firstEnded; err != nil {
		t.Error(err)
	}
	whole("after the first")
	close(second)
	<-secondEnded // it may fail: the object is there
	whole("after the second")
	if left := files(t, fs, "share"); len(left) != 1 {
		t.Errorf("%q are left, want one file", left)
	}
}

// A node died while it wrote. What it left goes with the object, and after a while where nobody removes that.
func TestUnfinishedFileIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := vfs.NewMem()
		on, ended := begin(t, openShare(t, before), "shards/x")
		left := func() (vfs.FS, *Bucket) {
			fs := vfs.NewMem()
			if ok, err := vfs.Clone(before, fs, "share", "share"); !ok || err != nil {
				t.Fatal(ok, err)
			}
			if got := files(t, fs, "share"); len(got) != 1 {
				t.Fatalf("%q are there, want one unfinished file", got)
			}
			return fs, openShare(t, fs)
		}
		removed, b := left()
		older := "share/shards/x" + unfinishedOld
		if f, err := removed.Create(older, vfs.WriteCategoryUnspecified); err != nil || f.Close() != nil {
			t.Fatal(err)
		}
		if _, err := b.Locked(t.Context(), "shards/x"); err != nil {
			t.Errorf("nothing is said to be there: %v", err)
		}
		if err := b.Remove(t.Context(), "shards/x"); err != nil {
			t.Error(err)
		}
		if got := files(t, removed, "share"); len(got) > 0 {
			t.Errorf("%q are left of what was removed", got)
		}
		forgotten, b := left()
		time.Sleep(2 * unfinishedKept)
		if err := b.Put(t.Context(), "shards/y", 1, strings.NewReader("y"), time.Time{}); err != nil {
			t.Error(err)
		}
		if got := files(t, forgotten, "share"); len(got) != 1 {
			t.Errorf("%q are there, want only what was written last", got)
		}
		close(on)
		<-ended
	})
}

type readOnlyFS struct{ vfs.FS }

func (readOnlyFS) Create(string, vfs.DiskWriteCategory) (vfs.File, error) { return nil, syscall.EROFS }

func TestReadOnlyShareNamesTheRemedy(t *testing.T) {
	err := openShare(t, readOnlyFS{vfs.NewMem()}).Put(t.Context(), "x", 1, strings.NewReader("x"), time.Time{})
	if !errors.Is(err, syscall.EROFS) || !strings.Contains(err.Error(), "ReadWritePaths=share") {
		t.Errorf("got %v", err)
	}
}
