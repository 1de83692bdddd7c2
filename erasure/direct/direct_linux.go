package direct

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// suits reports whether f lies on a file system whose cache is left.
func suits(f vfs.File) bool {
	var s unix.Statfs_t
	if f.Fd() == vfs.InvalidFd || unix.Fstatfs(int(f.Fd()), &s) != nil {
		return false
	}
	return (s.Type == unix.EXT4_SUPER_MAGIC || s.Type == unix.XFS_SUPER_MAGIC) && s.Bsize <= Align
}

// bypass has reads and writes of f go past the cache. Where the kernel refuses that they work as before.
func bypass(f vfs.File) {
	if flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); err == nil {
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags|unix.O_DIRECT)
	}
}

func truncate(f vfs.File, size int64) error {
	for {
		if err := unix.Ftruncate(int(f.Fd()), size); err != unix.EINTR {
			return err
		}
	}
}

// same reports whether two open files are one.
func same(a, b vfs.File) bool {
	var x, y unix.Stat_t
	return unix.Fstat(int(a.Fd()), &x) == nil && unix.Fstat(int(b.Fd()), &y) == nil && x.Dev == y.Dev && x.Ino == y.Ino
}

// hugePage returns hugeBytes outside of Go's heap, for good, in one page where the kernel has such; nil when there is no memory.
func hugePage() []byte {
	b, err := unix.Mmap(-1, 0, 2*hugeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE) // what is not touched takes none
	if err != nil {
		return nil
	}
	b = b[(hugeBytes-past(b, hugeBytes))%hugeBytes:][:hugeBytes:hugeBytes]
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // a hint
	return b
}
