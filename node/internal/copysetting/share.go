package copysetting

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/member"
	"osteon/node/statefile"
)

const mountTableMax = 1 << 20

var errOwnDisk = errors.New("the directory is on one of the node's own disks")

// A share is a file system in which the copy's directory exists only while it is on none of the
// node's own disks. A bucket calls Stat on its directory before each write, so it never writes to
// an empty mount point.
type share struct {
	vfs.FS
	path   string
	member *member.Member
}

func (c *Choice) shareAt(path string) share { return share{c.member.Env().FS, path, c.member} }

func (s share) Stat(path string) (vfs.FileInfo, error) {
	info, err := s.FS.Stat(path)
	if err != nil || path != s.path || info.DeviceID() == (vfs.DeviceID{}) { // one in memory has no device
		return info, err
	}
	own := []string{"/", s.member.Dir()}
	for _, disk := range s.member.Disks() {
		own = append(own, disk.Path)
	}
	for _, dir := range own {
		if other, err := s.FS.Stat(dir); err == nil && other.DeviceID() == info.DeviceID() {
			return nil, errOwnDisk
		}
	}
	return info, nil
}

// A Watch is the file system for copy.to, which may name a directory on any disk, but not one on a
// volume that is not mounted. It checks the disk whenever the copier reads its marker, so that a
// status report never waits for a share that hangs.
type Watch struct {
	vfs.FS
	dir   share
	isOwn atomic.Bool
}

// NewWatch returns the file system for the value of copy.to.
func NewWatch(fs vfs.FS, m *member.Member, to string) *Watch {
	return &Watch{FS: fs, dir: share{fs, filepath.Clean(to), m}}
}

// Stat fails for the copy's directory while a volume of /etc/fstab is missing there.
func (w *Watch) Stat(path string) (vfs.FileInfo, error) {
	info, err := w.dir.Stat(path)
	if !errors.Is(err, errOwnDisk) {
		return info, err
	}
	mounted := w.mountsAbove("/proc/self/mountinfo", 4)
	for _, point := range w.mountsAbove("/etc/fstab", 1) {
		if !slices.Contains(mounted, point) {
			return nil, fmt.Errorf("/etc/fstab names %s, but nothing is mounted there", point)
		}
	}
	return w.FS.Stat(path)
}

// mountsAbove returns the mount points at or above the directory, except the root, from a column
// of a mount table. A machine may lack the table.
func (w *Watch) mountsAbove(table string, column int) (points []string) {
	text, _ := statefile.Read(w.FS, table, mountTableMax)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > column && f[0][0] != '#' {
			point := filepath.Clean(strings.ReplaceAll(f[column], `\040`, " "))
			if strings.HasPrefix(w.dir.path+"/", point+"/") {
				points = append(points, point)
			}
		}
	}
	return points
}

// Open opens a file for reading.
func (w *Watch) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if filepath.Dir(name) == w.dir.path {
		_, err := w.dir.Stat(w.dir.path)
		w.isOwn.Store(errors.Is(err, errOwnDisk))
	}
	return w.FS.Open(name, opts...)
}

// IsOnOwnDisk reports whether the last check found the directory on one of the node's own disks.
func (w *Watch) IsOnOwnDisk() bool { return w != nil && w.isOwn.Load() }
