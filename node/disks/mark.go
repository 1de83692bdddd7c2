package disks

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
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
	if !statefile.Exists(fs, markPath(fs, path)) {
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
	answer := make(chan error, 1)
	go func() { // ends when the drive answers, at the latest with the process
		o, err := ownerOf(fs, e.Path)
		if err == nil && o != want {
			err = fmt.Errorf("disk %s of node %s is there", o.Disk, o.Node)
		}
		answer <- err
	}()
	late := time.NewTimer(diskMarkMax)
	defer late.Stop()
	select {
	case err := <-answer:
		return err
	case <-late.C:
		return errStuckDisk
	}
}

// Check returns an error, with the next step, if a disk that the node in dir uses is not mounted.
// An unmounted volume must not count as an empty disk, so the node calls Check before it opens.
func Check(dir string, env config.Env) error {
	id, err := member.LoadIdentity(env.FS, dir)
	if err != nil {
		return nil // opening the member reports it
	}
	var errs []error
	for _, e := range id.Disks {
		if e.Failed != "" || e.Retired {
			continue
		}
		err := present(e, env.FS, id.Self())
		if e.Unmarked && (errors.Is(err, errNoMark) || errors.Is(err, errDamagedDisk)) && statefile.Exists(env.FS, env.FS.PathJoin(e.Path, "shards")) {
			err = diskOwner{id.Ring, id.Node, e.Disk}.save(env.FS, e.Path)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("disk %s is not at %s: %w: mount it and restart the node; if it is lost, run osteon disk retire %s --lost --dir %s to rebuild its data", e.Disk, e.Path, err, e.Disk, dir))
		}
	}
	return errors.Join(errs...)
}
