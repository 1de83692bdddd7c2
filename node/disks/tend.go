package disks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
)

// Use gives the node's further disks to a store that has just opened, and makes it the store that
// the Manager looks after. A disk that failed earlier is still read, as long as that works.
// A disk that is missing or read-only is no error: the node goes on without it.
func (mg *Manager) Use(store *erasure.Store) error {
	mg.store = store
	retired := slices.DeleteFunc(mg.member.Disks(), func(e member.DiskEntry) bool { return !e.Retired })
	for _, e := range retired {
		mg.vacate(e) // the node ended meanwhile
	}
	if len(retired) > 0 {
		err := mg.member.ChangeIdentity(func(id *member.Identity) {
			id.Disks = slices.DeleteFunc(slices.Clone(id.Disks), func(e member.DiskEntry) bool { return e.Retired })
		})
		if err != nil {
			return err
		}
	}
	for _, e := range mg.member.Disks() {
		// Earlier releases gave up a read-only disk for good.
		if e.Failed == "" || e.Gone || isReadOnly(e) {
			if err := mg.record(e, mg.attach(e)); err != nil {
				return err
			}
		}
	}
	for _, e := range mg.member.Disks() {
		if e.Failed != "" {
			mg.attachFailed(e)
		}
	}
	if store != nil {
		mg.observe() // the node's first announcement must give its room, and ask for any grace
	}
	return nil
}

func (mg *Manager) storeDisk(e member.DiskEntry) erasure.Disk {
	return erasure.Disk{ID: e.Disk, Dir: e.Path, Mark: markPath(mg.env.FS, e.Path)}
}

// Wake makes Run look at the disks soon. It never blocks.
func (mg *Manager) Wake() {
	select {
	case mg.disksChanged <- struct{}{}:
	default:
	}
}

// Run looks after the disks until ctx ends.
func (mg *Manager) Run(ctx context.Context) {
	pause := time.Duration(0)
	for {
		select {
		case <-ctx.Done():
			return
		case <-mg.disksChanged:
		case <-time.After(pause):
		}
		began, wasCaughtUp := mg.env.Now(), mg.member.CaughtUp()
		mg.member.Jobs().Report(ctx, "watch the disks", mg.tendDisks(ctx, mg.member.System(), place.DiskID{}))
		if pause = disksEvery; wasCaughtUp { // waiting for the first leader is no work to rest from
			pause = min(max(pause, disksShare*mg.env.Now().Sub(began)), disksPauseMax)
		}
	}
}

// tendDisks notes which disks have failed, tells the ring what each is for, and ends the use of those that are empty.
// It proposes a change of the disk asked as by, and all other changes as the system.
func (mg *Manager) tendDisks(ctx context.Context, by catalog.Principal, asked place.DiskID) error {
	mg.tending <- struct{}{}
	defer func() { <-mg.tending }()
	err := errors.Join(mg.recordFailures(ctx), mg.takeBack())
	if mg.observe(); err != nil {
		return err
	}
	entries := mg.member.Disks()
	if len(entries) == 0 {
		return nil
	}
	records, err := mg.diskRecords(ctx)
	if err != nil {
		return err
	}
	for _, e := range entries {
		as := mg.member.System()
		if e.Disk == asked {
			as = by
		}
		if err := mg.tendDisk(ctx, as, e, records[e.Disk]); err != nil {
			return err
		}
	}
	return nil
}

// diskRecords returns what the ring knows of disks.
func (mg *Manager) diskRecords(ctx context.Context) (map[place.DiskID]*catalog.DiskRecord, error) {
	list, err := mg.cat.Disks(ctx)
	records := make(map[place.DiskID]*catalog.DiskRecord, len(list))
	for i := range list {
		records[list[i].Disk] = &list[i]
	}
	return records, err
}

// tendDisk brings the ring's record of a disk, nil when there is none, in line with what the node knows of it, or the other way round.
func (mg *Manager) tendDisk(ctx context.Context, by catalog.Principal, e member.DiskEntry, r *catalog.DiskRecord) error {
	set := func(s catalog.DiskState) error {
		err := mg.member.Do(ctx, by, catalog.SetDisk{Disk: e.Disk, Node: mg.id.Node, State: s, Why: cutText(e.Failed)})
		mg.topo.Refresh(ctx)
		return err
	}
	switch {
	case e.Retired:
		return nil
	case r != nil && r.State == catalog.DiskRetired:
		return mg.releaseDisk(e)
	case e.Failed != "" && (r == nil || r.State == catalog.DiskActive):
		return set(catalog.DiskFailed)
	case e.Failed == "" && (r == nil || r.State == catalog.DiskFailed):
		return set(catalog.DiskActive)
	case r.State == catalog.DiskActive:
		mg.store.Empty(e.Disk, false)
		return nil
	}
	store := mg.store
	missed := r.State == catalog.DiskFailed && e.Failed != CalledLost
	if missed && !store.HasDisk(e.Disk) {
		return nil
	}
	store.Empty(e.Disk, true)
	empty, err := mg.isEmpty(ctx, e)
	switch {
	case err != nil:
		return err
	case !empty && e.Failed != "" && r.State == catalog.DiskRetiring:
		return set(catalog.DiskFailed)
	case !empty:
		return nil
	case missed: // it may come back
		store.DropDisk(e.Disk)
		return nil
	}
	return set(catalog.DiskRetired)
}

// isEmpty reports whether nobody needs anything on a disk that takes nothing new.
func (mg *Manager) isEmpty(ctx context.Context, e member.DiskEntry) (bool, error) {
	if err := mg.member.CatchUpIfLed(ctx); err != nil { // whoever wrote to it has announced that before
		return false, err
	}
	held, err := mg.assessor.Held(ctx, func(s place.Slot) bool { return s.Disk == e.Disk })
	if err != nil || held.Shards > 0 || e.Failed != "" {
		return held.Shards == 0, err
	}
	left, err := mg.cat.LeftShards(ctx, mg.id.Node) // which stay until their new holders are up
	return len(left) == 0, err
}

// cutText keeps what a person reads of an error within what the catalog takes.
func cutText(s string) string { return strings.ToValidUTF8(s[:min(len(s), 500)], "") }

// releaseDisk ends the use of a disk that holds nothing any more.
func (mg *Manager) releaseDisk(e member.DiskEntry) error {
	if err := mg.member.ChangeDisk(e.Disk, func(e *member.DiskEntry) { e.Retired = true }); err != nil {
		return err
	}
	mg.store.DropDisk(e.Disk)
	mg.env.Log.Info("disk retired, it may be taken out", "disk", e.Disk, "path", e.Path)
	mg.vacate(e)
	return nil
}

// vacate leaves a retired disk empty, where it can. One that failed or was taken out stays as it is, and so does another in its place.
func (mg *Manager) vacate(e member.DiskEntry) {
	if e.Failed != "" {
		return
	}
	err := present(e, mg.env.FS, mg.id)
	if errors.Is(err, errNoMark) {
		return
	}
	if err != nil { // another disk is in its place
		mg.env.Log.Warn("retired disk not emptied", "disk", e.Disk, "path", e.Path, "err", err)
	} else if err = emptyDisk(mg.env.FS, e.Path); err != nil {
		err = fmt.Errorf("delete the files in %s by hand, and restart the node to end this warning: %w", e.Path, err)
		mg.member.Jobs().Report(context.Background(), "empty retired disks", err)
	}
}

// emptyDisk removes what is on a retired disk, which no pack needs, apart from shards in quarantine.
func emptyDisk(fs vfs.FS, path string) error {
	if kept, err := fs.List(fs.PathJoin(path, "shards", "quarantine")); err == nil && len(kept) > 0 {
		return fmt.Errorf("%d shards that the ring does not know are in %s: check which ring they belong to before you empty the disk", len(kept), fs.PathJoin(path, "shards", "quarantine"))
	}
	if err := errors.Join(fs.RemoveAll(fs.PathJoin(path, "shards")), statefile.SyncDir(fs, path)); err != nil {
		return err
	}
	return errors.Join(fs.Remove(markPath(fs, path)), statefile.SyncDir(fs, path)) // last: until then it is known whose it is
}
