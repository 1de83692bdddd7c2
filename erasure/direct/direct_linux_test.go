package direct

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// Everything works through the cache as well, at half the speed: only the flags of the open files tell.
func TestTheCacheIsLeftOnExt4AndXFSAlone(t *testing.T) {
	dir := t.TempDir()
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		t.Fatal(err)
	}
	want := s.Type == unix.EXT4_SUPER_MAGIC || s.Type == unix.XFS_SUPER_MAGIC
	past := func(f vfs.File) bool {
		flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
		return err == nil && flags&unix.O_DIRECT != 0
	}
	name := filepath.Join(dir, "file")
	f, err := vfs.Default.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	w := Appender(f)
	defer w.Close()
	if _, err := w.Write(make([]byte, leastBytes)); err != nil {
		t.Fatal(err)
	}
	if err := w.Sync(); err != nil {
		t.Fatal(err)
	}
	if got := past(f); got != want {
		t.Errorf("file system %#x: written past the cache: %v", s.Type, got)
	}
	r, err := Open(vfs.Default, name)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := r.Range(Alloc(leastBytes+Slack), 0, leastBytes); err != nil {
		t.Fatal(err)
	}
	if got := r.bare != nil && past(r.bare); got != want {
		t.Errorf("file system %#x: read past the cache: %v", s.Type, got)
	}
}
