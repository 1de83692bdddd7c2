package disks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"osteon/erasure"
	"osteon/node/member"
	"osteon/raft/vault"
)

// mayReturn reports whether a disk with this fault is only gone. A dead ext4 disk can be read-only
// too, so a disk returns only after a write has succeeded.
func mayReturn(fault error) bool {
	causes := []error{errNotMounted, errStuckDisk, erasure.ErrDiskGone, fs.ErrNotExist, fs.ErrPermission, syscall.EROFS}
	return vault.Exhausted(fault) || slices.ContainsFunc(causes, func(c error) bool { return errors.Is(fault, c) })
}

func isReadOnly(e member.DiskEntry) bool { return strings.Contains(e.Failed, syscall.EROFS.Error()) }

// attach gives a disk to the store if it is mounted and writable.
func (mg *Manager) attach(e member.DiskEntry) (fault error) {
	if mg.stuck[e.Disk].isWaiting() { // another probe would block another thread
		return errStuckDisk
	}
	defer func() { mg.stuck[e.Disk], _ = errors.AsType[stuckError](fault) }()
	if isReadOnly(e) {
		mg.wasReadOnly[e.Disk] = true
	}
	switch err := claim(e, mg.env.FS, mg.id); {
	case mayReturn(err):
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", errNotMounted, err)
	}
	if err := tryWrite(mg.env.FS, e.Path); err != nil {
		return err
	}
	return mg.store.AddDisk(mg.storeDisk(e))
}

// attachFailed lets the store read a failed disk, if that is possible.
func (mg *Manager) attachFailed(e member.DiskEntry) {
	if !mg.stuck[e.Disk].isWaiting() && present(e, mg.env.FS, mg.id) == nil && mg.store.AddDisk(mg.storeDisk(e)) == nil {
		mg.store.FailDisk(e.Disk, errors.New(e.Failed))
	}
}

// record saves a disk's fault in its entry, and logs a change. A nil fault means that it is in use.
func (mg *Manager) record(e member.DiskEntry, fault error) error {
	log := mg.env.Log.With("disk", e.Disk, "path", e.Path)
	failed, gone, devices := "", mayReturn(fault), e.Devices
	if fault != nil {
		failed = fault.Error()
	} else if now := devicesOf(mg.env.FS, e.Path); len(now) > 0 {
		devices = now
	}
	unmarked := e.Unmarked && fault != nil
	switch {
	case failed == e.Failed && gone == e.Gone && unmarked == e.Unmarked && slices.Equal(devices, e.Devices):
		return nil
	case gone && !e.Gone:
		log.Error("disk is gone; mount it for writing, or its shards are rebuilt elsewhere", "grace", mg.grace, "err", fault)
	case fault != nil && !gone:
		log.Error("disk failed; rebuilding its shards elsewhere", "err", fault)
	case fault == nil && e.Failed != "":
		log.Info("disk is back")
	}
	return mg.member.ChangeDisk(e.Disk, func(e *member.DiskEntry) {
		if e.Failed != CalledLost { // an admin may have been quicker
			e.Failed, e.Gone, e.Unmarked, e.Devices = failed, gone, unmarked, devices
		}
	})
}

// recordFailures records the disks that the store has fenced.
func (mg *Manager) recordFailures(ctx context.Context) (err error) {
	for _, d := range mg.store.Disks() {
		for _, e := range mg.member.Disks() {
			// A shutdown may unmount disks while the node stops.
			if e.Disk == d.ID && e.Failed == "" && d.Failed != nil && ctx.Err() == nil {
				err = errors.Join(err, mg.record(e, d.Failed))
			}
		}
	}
	return err
}

// takeBack tries to use each disk that is gone.
func (mg *Manager) takeBack() error {
	gone := slices.DeleteFunc(mg.member.Disks(), func(e member.DiskEntry) bool { return !e.Gone || e.Retired })
	for _, e := range gone {
		fault := mg.attach(e)
		for _, o := range gone { // two that were mounted in each other's places
			if errors.Is(fault, errNotMounted) && !mg.stuck[o.Disk].isWaiting() &&
				present(member.DiskEntry{Disk: e.Disk, Path: o.Path}, mg.env.FS, mg.id) == nil {
				mg.env.Log.Warn("disk has a new mount point", "disk", e.Disk, "path", o.Path, "before", e.Path)
				if err := mg.member.ChangeDisk(e.Disk, func(e *member.DiskEntry) { e.Path = o.Path }); err != nil {
					return err
				}
				e.Path = o.Path
				fault = mg.attach(e)
			}
		}
		if err := mg.record(e, fault); err != nil {
			return err
		}
		if fault == nil {
			mg.compareSoon() // removes the shards that were rebuilt elsewhere meanwhile
		} else if fault.Error() != e.Failed {
			mg.attachFailed(e) // it may have come back read-only
		}
	}
	for _, e := range mg.member.Disks() {
		if e.Failed == "" && mg.wasReadOnly[e.Disk] { // the kernel may have found damage on it
			delete(mg.wasReadOnly, e.Disk)
			mg.scrubNow()
		}
	}
	return nil
}

// observe publishes the state of the disks for Rooms and the metrics.
func (mg *Manager) observe() {
	seen := observation{disks: mg.store.Disks()}
	for _, e := range mg.member.Disks() {
		if !e.Gone || e.Retired {
			delete(mg.goneSince, e.Disk)
		} else if _, known := mg.goneSince[e.Disk]; !known {
			mg.goneSince[e.Disk] = mg.env.Now()
		}
		seen.several = seen.several || !e.Retired
		if since, gone := mg.goneSince[e.Disk]; gone && mg.env.Now().Sub(since).Abs() < mg.grace {
			seen.awaited = append(seen.awaited, e.Disk)
		}
	}
	mg.seen.Store(&seen)
}
