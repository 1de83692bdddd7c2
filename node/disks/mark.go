package disks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/node/statefile"
)

// A node has its identity, keys, Raft log, catalog and journal on the disk of its directory, and shards there and on as many further disks as
// it was given. DIR/node lists those with their paths. Each has a file osteon-disk that says whose it is, in the form of DIR/node:
//
//	osteon-disk 1
//	{ JSON }
//	crc32c 0123abcd
//
// What a disk is for the ring (catalog.SetDisk) follows from that: the Manager tells it, again and again until it is known.

// diskOwner is what a disk says of itself.
type diskOwner struct {
	Ring place.RingID `json:"ring"`
	Node place.NodeID `json:"node"`
	Disk place.DiskID `json:"disk"`
}

var (
	errNoMark      = errors.New("no file " + diskMark + " is there")
	errDamagedDisk = errors.New("its file " + diskMark + " is damaged")
	errStuckDisk   = errors.New("its drive does not answer")
	errNotMounted  = errors.New("it is not mounted")
)

func markPath(fs vfs.FS, path string) string { return fs.PathJoin(path, diskMark) }

func (o diskOwner) save(fs vfs.FS, path string) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return statefile.Write(fs, markPath(fs, path), statefile.Summed(diskMagic, body))
}

// ownerOf reads whose disk is mounted at path. Errors: errNoMark, errDamagedDisk, those of the file system.
func ownerOf(fs vfs.FS, path string) (o diskOwner, err error) {
	if _, err := fs.Stat(markPath(fs, path)); errors.Is(err, os.ErrPermission) {
		return o, mayWrite(err, path)
	} else if err != nil {
		return o, errNoMark
	}
	raw, err := statefile.Read(fs, markPath(fs, path), diskBytesMax)
	if err != nil {
		return o, err
	}
	body, ok := statefile.Unsummed(diskMagic, raw)
	if !ok || json.Unmarshal(body, &o) != nil {
		return o, errDamagedDisk
	}
	return o, nil
}

// present returns nil when the disk is mounted where the node had it, and errStuckDisk when nobody can tell.
func present(e member.DiskEntry, fs vfs.FS, id member.Self) error {
	want := diskOwner{id.Ring, id.Node, e.Disk}
	return askDrive(func() error {
		o, err := ownerOf(fs, e.Path)
		if err == nil && o != want {
			err = fmt.Errorf("disk %s of node %s is there", o.Disk, o.Node)
		}
		return err
	})
}

// claim is present, but after a restore it replaces a mark that was destroyed.
func claim(e member.DiskEntry, fs vfs.FS, id member.Self) error {
	err := present(e, fs, id)
	if e.Unmarked && (errors.Is(err, errNoMark) || errors.Is(err, errDamagedDisk)) && statefile.Exists(fs, fs.PathJoin(e.Path, "shards")) {
		return diskOwner{id.Ring, id.Node, e.Disk}.save(fs, e.Path)
	}
	return err
}

// tryWrite creates and removes a file on the disk at path. A full disk counts as writable.
func tryWrite(fs vfs.FS, path string) error {
	return askDrive(func() error {
		name := markPath(fs, path) + ".tmp"
		f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
		switch {
		case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
			return nil
		case err != nil:
			return mayWrite(err, path)
		}
		return errors.Join(f.Close(), fs.RemoveAll(name))
	})
}

// A stuckError is errStuckDisk with the channel on which the late answer arrives.
type stuckError struct{ answer <-chan error }

func (stuckError) Error() string { return errStuckDisk.Error() }
func (stuckError) Unwrap() error { return errStuckDisk }

func (s stuckError) isWaiting() bool { return s.answer != nil && len(s.answer) == 0 }

// askDrive returns errStuckDisk if ask takes too long.
func askDrive(ask func() error) error {
	answer := make(chan error, 1)
	go func() { answer <- ask() }() // ends when the drive answers, at the latest with the process
	late := time.NewTimer(diskMarkMax)
	defer late.Stop()
	select {
	case err := <-answer:
		return err
	case <-late.C:
		return stuckError{answer}
	}
}
