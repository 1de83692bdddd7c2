package devring

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SeekVariable is a duration such as 8ms. It makes the shard files of a trial ring as slow as on a
// spinning disk, for the benchmarks. The ring passes it on to its nodes.
const SeekVariable = "OSTEON_TRIAL_SEEK"

// SlowShards returns a file system on which each read of a shard file first takes seek, one read at a
// time. It writes the length of each such read to log, as a line of its own.
func SlowShards(seek time.Duration, log io.Writer) vfs.FS {
	return &slowDisk{FS: vfs.Default, seek: seek, log: log}
}

type slowDisk struct {
	vfs.FS
	seek time.Duration
	log  io.Writer
	arm  sync.Mutex
}

func (d *slowDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".shard") {
		return f, err
	}
	return slowFile{f, d}, nil
}

type slowFile struct {
	vfs.File
	disk *slowDisk
}

func (f slowFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.arm.Lock()
	time.Sleep(f.disk.seek)
	fmt.Fprintln(f.disk.log, len(p))
	f.disk.arm.Unlock()
	return f.File.ReadAt(p, off)
}
