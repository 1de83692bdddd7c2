package disks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
)

// Add starts to keep shards on another disk. It also takes back a disk of this node that was being
// retired or had failed. Errors: ErrUsage with the next step, ErrRing, catalog.ErrEdition.
func (mg *Manager) Add(ctx context.Context, by catalog.Principal, req DiskRequest) (r AddedDisk, err error) {
	if mg.id.Witness {
		return r, fmt.Errorf("%w: this node is a witness and stores no shards; add the disk to another node", config.ErrUsage)
	}
	if err := mg.cat.Permits(catalog.SetDisk{}); err != nil {
		return r, err
	}
	if err := mg.member.CheckQuorum(ctx); err != nil {
		return r, err
	}
	path := filepath.Clean(req.Path)
	entry := member.DiskEntry{Path: path}
	owner, err := ownerOf(mg.env.FS, path)
	switch {
	case errors.Is(err, errNoMark), errors.Is(err, fs.ErrPermission):
		if err := mg.vacantDisk(path, req.SameFileSystem); err != nil {
			return r, err
		}
		if req.DryRun {
			return AddedDisk{DiskReport: DiskReport{Path: path, State: "vacant"}}, nil
		}
		if entry.Disk, err = place.NewDiskID(mg.env.Rand); err == nil {
			err = diskOwner{mg.id.Ring, mg.id.Node, entry.Disk}.save(mg.env.FS, path)
		}
		if err != nil {
			return r, fmt.Errorf("add disk at %s: %w", path, mayWrite(err, path))
		}
	case err != nil:
		return r, fmt.Errorf("%w: add disk at %s: %w: check the disk's contents, and empty it if they are not needed", config.ErrUsage, path, err)
	case owner.Ring != mg.id.Ring || owner.Node != mg.id.Node:
		return r, fmt.Errorf("%w: the disk at %s belongs to node %s of ring %s: its shards are needed there; empty it only if that node was removed", config.ErrUsage, path, owner.Node, owner.Ring)
	default:
		entry.Disk = owner.Disk
		if err := tryWrite(mg.env.FS, path); err != nil {
			return r, fmt.Errorf("add disk at %s: %w", path, err)
		}
		if records, err := mg.diskRecords(ctx); err != nil {
			return r, err
		} else if d := records[owner.Disk]; d != nil && d.State == catalog.DiskRetired && !req.DryRun {
			if err := mg.clearRetired(ctx, path); err != nil {
				return r, err
			}
			return mg.Add(ctx, by, req) // as a new one
		}
	}
	if r.Done, err = mg.takeDisk(ctx, by, entry, req.DryRun); err != nil {
		return r, err
	}
	r.DiskReport, err = mg.diskReport(ctx, entry.Disk)
	return r, err
}

// clearRetired empties a disk that was retired and came back with what it had.
func (mg *Manager) clearRetired(ctx context.Context, path string) error {
	if err := mg.tendDisks(ctx, mg.member.System(), place.DiskID{}); err != nil { // which lets go of it, if that is not done yet
		return err
	}
	if !statefile.Exists(mg.env.FS, markPath(mg.env.FS, path)) {
		return nil
	}
	if err := emptyDisk(mg.env.FS, path); err != nil {
		return fmt.Errorf("%w: the disk at %s was retired, and holds nothing that a pack needs: %w", config.ErrUsage, path, err)
	}
	return nil
}

// hiddenDirs must agree with ProtectHome and PrivateTmp in deploy/systemd/osteon.service.
var hiddenDirs = []string{"/home", "/root", "/run/user", "/tmp", "/var/tmp"}

// vacantDisk returns an error, with what to do, unless a directory can become a disk of this node.
func (mg *Manager) vacantDisk(path string, anywhere bool) error {
	usage := func(format string, args ...any) error {
		return fmt.Errorf("%w: add disk at %s: %s", config.ErrUsage, path, fmt.Sprintf(format, args...))
	}
	if !filepath.IsAbs(path) {
		return usage("give an absolute path")
	}
	info, err := mg.env.FS.Stat(path)
	for _, dir := range hiddenDirs {
		// The service has an empty /tmp of its own, which systemd deletes at every stop.
		if path == dir || err != nil && strings.HasPrefix(path, dir+"/") {
			return usage("the packaged service cannot see %s, or there is no such directory: mount the disk below /srv or /mnt", dir)
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return usage("%v: let the node's user enter the directories above it", err)
	}
	if err != nil || !info.IsDir() {
		return usage("there is no such directory: make a file system on the disk, mount it, and give the mount point")
	}
	names, err := mg.env.FS.List(path)
	if err != nil {
		return usage("%v", mayWrite(err, path))
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return filepath.Base(name) == "lost+found" || filepath.Base(name) == diskMark+".tmp" // of an attempt that was interrupted
	})
	if len(names) > 0 {
		return usage("the directory is not empty: choose an empty one")
	}
	entries := mg.member.Disks()
	if len(entries) >= disksMax {
		return usage("a node can have at most %d disks: add another node, or combine disks into one file system", disksMax+1)
	}
	if anywhere {
		return nil
	}
	used := []string{mg.member.Dir(), "/"}
	for _, e := range entries {
		if e.Failed == "" && !e.Retired {
			used = append(used, e.Path)
		}
	}
	for _, other := range used {
		if o, err := mg.env.FS.Stat(other); err == nil && o.DeviceID() == info.DeviceID() {
			return usage("it is on the same file system as %s, so it adds no space: check that the disk is mounted, or add --same-file-system", other)
		}
	}
	return nil
}

// mayWrite says what to do about a directory that the node may not write to.
func mayWrite(err error, path string) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: make the node's user its owner: chown -R osteon: %s", err, path)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: unmount the disk, check it, and mount it for writing", err)
	}
	return err
}

// takeDisk makes a disk, which says that it is this node's, one that is in use. It reports whether that changed anything.
func (mg *Manager) takeDisk(ctx context.Context, by catalog.Principal, e member.DiskEntry, dry bool) (bool, error) {
	records, err := mg.diskRecords(ctx)
	if err != nil {
		return false, err
	}
	r := records[e.Disk]
	used := slices.ContainsFunc(mg.member.Disks(), func(o member.DiskEntry) bool {
		return o.Disk == e.Disk && o.Path == e.Path && o.Failed == "" && !o.Retired
	})
	if used && r != nil && r.State == catalog.DiskActive || dry {
		return false, nil
	}
	e.Devices = devicesOf(mg.env.FS, e.Path)
	if err := mg.beginDisk(e); err != nil {
		return false, err
	}
	mg.env.Log.Info("disk added by an admin", "disk", e.Disk, "path", e.Path)
	if r != nil {
		if r.State == catalog.DiskRetiring {
			err = mg.member.Do(ctx, by, catalog.SetDisk{Disk: e.Disk, Node: mg.id.Node, State: catalog.DiskActive})
		}
		mg.scrubNow() // what it has is read again, and what has moved away meanwhile removed
	}
	return true, errors.Join(err, mg.tendDisks(ctx, by, e.Disk))
}

// beginDisk lists a disk in DIR/node and gives it to the store.
func (mg *Manager) beginDisk(e member.DiskEntry) error {
	mg.tending <- struct{}{} // who looks between the two would find the disk as it was
	defer func() { <-mg.tending }()
	err := mg.member.ChangeIdentity(func(id *member.Identity) {
		id.Disks = slices.DeleteFunc(slices.Clone(id.Disks), func(o member.DiskEntry) bool { return o.Disk == e.Disk || o.Retired && o.Path == e.Path })
		for i := range id.Disks {
			if o := &id.Disks[i]; o.Path == e.Path && o.Failed != "" { // it was replaced
				lose(o)
			}
		}
		id.Disks = append(id.Disks, e)
	})
	if err != nil {
		return err
	}
	return mg.store.AddDisk(mg.storeDisk(e))
}
