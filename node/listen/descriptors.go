package listen

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const (
	// descriptorsKept is how many file descriptors new associations leave to the ring, the databases, the journal and the
	// admin: tables, segments, shards and the streams of what is open already.
	descriptorsKept = 96
	// descriptorsPercent is kept of a limit so small that descriptorsKept would be most of it.
	descriptorsPercent = 25
)

// short reports whether hardly any descriptor is left although the link has given back what it does not use: after one burst of reads
// dozens of lines rest for half a minute, and no modality is to be turned away for them.
func (s *Servers) short() bool {
	if !ShortOfDescriptors() {
		return false
	}
	s.cfg.SpareDescriptors()
	return ShortOfDescriptors()
}

// ShortOfDescriptors reports whether the process has almost no file descriptors left. It counts
// them on every call, because a burst of callers takes hundreds at once. It returns false if they
// cannot be counted.
func ShortOfDescriptors() bool {
	open, limit := CountDescriptors()
	return limit > 0 && open > limit-min(descriptorsKept, limit*descriptorsPercent/100)
}

// CountDescriptors returns how many descriptors the process has open and may have, zeros when it cannot be told.
func CountDescriptors() (open, limit uint64) {
	var r unix.Rlimit
	if runtime.GOOS != "linux" || unix.Getrlimit(unix.RLIMIT_NOFILE, &r) != nil {
		return 0, 0
	}
	const list = "/proc/self/fd"
	if info, err := os.Stat(list); err == nil && info.Size() > 0 { // Linux 6.2 and later say it here
		return uint64(info.Size()), r.Cur
	}
	names, err := os.ReadDir(list)
	if err != nil {
		return 0, 0
	}
	return uint64(len(names)), r.Cur
}
