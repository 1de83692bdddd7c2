package copysetting

import (
	"errors"
	"fmt"
	"iter"
	"maps"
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

// Stat fails for the copy's directory while a volume that the machine should mount there is missing.
func (w *Watch) Stat(path string) (vfs.FileInfo, error) {
	info, err := w.dir.Stat(path)
	if !errors.Is(err, errOwnDisk) {
		return info, err
	}
	tables := w.tables()
	mounted := w.mountsAbove("/proc/self/mountinfo", column(4))
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		for _, point := range w.mountsAbove(table, tables[table]) {
			if !slices.Contains(mounted, point) {
				return nil, fmt.Errorf("%s names %s, but nothing is mounted there", table, point)
			}
		}
	}
	return w.FS.Stat(path)
}

// tables returns the files that may say what the machine mounts. Each has the function that finds
// the mount point in one of its lines.
func (w *Watch) tables() map[string]func(line string) string {
	tables := map[string]func(string) string{"/etc/fstab": column(1)}
	for _, unit := range w.filesIn("/etc/systemd/system", ".mount") {
		tables[unit] = where
	}
	for _, master := range append(w.filesIn("/etc/auto.master.d", ".autofs"), "/etc/auto.master") {
		tables[master] = column(0)
		for line := range w.linesOf(master) {
			if column(0)(line) != "/-" {
				continue
			}
			direct := strings.TrimPrefix(column(1)(line), "file:")
			if !filepath.IsAbs(direct) {
				direct = "/etc/" + direct // where the name service "files" finds a map
			}
			tables[direct] = column(0)
		}
	}
	return tables
}

// filesIn returns the paths in a folder that have a suffix. A machine may lack the folder.
func (w *Watch) filesIn(dir, suffix string) (paths []string) {
	names, _ := w.FS.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// linesOf yields the lines of a file. A machine may lack the file.
func (w *Watch) linesOf(table string) iter.Seq[string] {
	text, _ := statefile.Read(w.FS, table, mountTableMax)
	return strings.Lines(string(text))
}

// column returns a reader of the mount point in a line of a table.
func column(n int) func(line string) string {
	return func(line string) string {
		if f := strings.Fields(line); len(f) > n && f[0][0] != '#' {
			return strings.ReplaceAll(f[n], `\040`, " ")
		}
		return ""
	}
}

// where returns the mount point in a line of a systemd unit, or "".
func where(line string) string {
	if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "Where" {
		return strings.TrimSpace(value)
	}
	return ""
}

// mountsAbove returns the mount points that a file names at or above the directory, except the root.
func (w *Watch) mountsAbove(table string, pointIn func(line string) string) (points []string) {
	for line := range w.linesOf(table) {
		if point := filepath.Clean(pointIn(line)); strings.HasPrefix(w.dir.path+"/", point+"/") {
			points = append(points, point)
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
