package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// Retire assesses the ring without a disk of this node. It then has the disk's shards moved away,
// or rebuilt if the disk is lost. Errors: ErrNotFound, ErrUsage, catalog.ErrRaced, ErrRing, and
// others that give the obstacle.
func (mg *Manager) Retire(ctx context.Context, by catalog.Principal, req DiskRequest) (r RetiredDisk, err error) {
	if req.Disk == mg.id.Disk.String() || filepath.Clean(req.Disk) == filepath.Clean(mg.member.Dir()) {
		return r, fmt.Errorf("%w: this disk holds the node's journal, catalog and log, so it cannot be retired: run osteon node drain %s, or osteon node replace if the node is dead", config.ErrUsage, mg.id.Name)
	}
	e, err := findDisk(req.Disk, mg.member.Disks())
	if err != nil {
		return r, err
	}
	req.Lost = req.Lost || e.Failed != ""
	if err := mg.member.CatchUpTopology(ctx); err != nil {
		return r, err
	}
	seen, err := mg.cat.DutiesVersion() // before anything is weighed: the ring refuses what others overtook
	if err != nil {
		return r, err
	}
	if r.DiskReport, err = mg.diskReport(ctx, e.Disk); err != nil {
		return r, err
	}
	if r.Preflight, err = mg.withoutDisk(ctx, e.Disk, req.Lost); err != nil {
		return r, err
	}
	if !req.Lost {
		r.Lost = 0 // nothing is gone
		if r.Stops, err = mg.assessor.LackOfRoom(ctx, mg.id.Node, e.Disk); err != nil {
			return r, err
		}
		if r.Preflight.Shards > 0 {
			r.Stops = append(r.Stops, mg.assessor.RetirementStops(mg.id.Node)...)
		}
	}
	if req.DryRun || e.Retired || e.Failed == CalledLost || r.State == catalog.DiskRetiring.String() && !req.Lost {
		return r, nil
	}
	switch {
	case len(r.Stops) > 0 && !req.Force:
		return r, fmt.Errorf("disk %s cannot be emptied: %s; add a disk or a node first; --force moves as much as fits", e.Disk, r.Stops[0])
	case req.Lost:
		if err := mayBeLost(e, mg.env.FS, mg.id, req.Force); err != nil {
			return r, err
		}
		if err := mg.member.ChangeDisk(e.Disk, lose); err != nil {
			return r, err
		}
		mg.store.FailDisk(e.Disk, errors.New(CalledLost))
		err = mg.tendDisks(ctx, by, e.Disk)
	default:
		err = mg.member.Do(ctx, by, catalog.SetDisk{Disk: e.Disk, Node: mg.id.Node, State: catalog.DiskRetiring, Why: req.Why, Held: r.Preflight.Bytes, Seen: seen})
		mg.Wake()
	}
	if err != nil {
		return r, err
	}
	mg.topo.Refresh(ctx)
	mg.env.Log.Info("disk retired by an admin", "disk", e.Disk, "path", e.Path, "lost", req.Lost)
	r.Done = true
	r.DiskReport, err = mg.diskReport(ctx, e.Disk)
	return r, err
}

// CalledLost is the reason of failure of a disk that an admin has given up.
const CalledLost = "an admin called it lost"

// lose notes that an admin gave the disk up.
func lose(e *member.DiskEntry) { e.Failed, e.Gone = CalledLost, false }

// mayBeLost refuses to call a disk lost that is there and has not failed.
func mayBeLost(e member.DiskEntry, fs vfs.FS, id member.Self, force bool) error {
	if force || e.Failed != "" && !e.Gone || present(e, fs, id) != nil || e.Gone && tryWrite(fs, e.Path) != nil {
		return nil
	}
	return fmt.Errorf("%w: disk %s is mounted at %s and can be read: leave out --lost to have the running node move its shards, or add --force to declare it lost", config.ErrUsage, e.Disk, e.Path)
}

// withoutDisk compares the ring with one without a disk of this node, whose shards are gone or have gone elsewhere.
func (mg *Manager) withoutDisk(ctx context.Context, disk place.DiskID, lost bool) (safety.Preflight, error) {
	then := slices.Clone(mg.topo.Placed())
	for i := range then {
		then[i].Disks = slices.Clone(then[i].Disks)
		for d := range then[i].Disks {
			if one := &then[i].Disks[d]; one.ID == disk {
				one.Leaving, one.Lost = true, one.Lost || lost
			}
		}
	}
	return mg.assessor.Preflight(ctx, then, mg.member.Voters(), place.NodeID{}, func(s place.Slot) bool { return s.Disk == disk })
}

// ErrServed means that a process is serving the node's directory.
var ErrServed = errors.New("the node is running")

// LoseDisk records that a disk of a stopped node is lost. After the next start, the ring
// rebuilds its shards at once. Errors: ErrServed, ErrNotFound, ErrUsage, ErrNoNode.
func LoseDisk(cfg config.Config, env config.Env, req DiskRequest) (r AddedDisk, err error) {
	env = env.Filled()
	if _, err = member.LoadIdentity(env.FS, cfg.Dir); err != nil {
		return r, err
	}
	lock, err := env.FS.Lock(env.FS.PathJoin(cfg.Dir, "lock"))
	if denied, ok := errors.AsType[*os.PathError](err); ok && os.IsPermission(denied) {
		return r, err
	} else if err != nil {
		return r, fmt.Errorf("%w: %w", ErrServed, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	id, err := member.LoadIdentity(env.FS, cfg.Dir) // it may have ended a moment ago
	if err != nil {
		return r, err
	}
	e, err := findDisk(req.Disk, id.Disks)
	if err != nil {
		return r, err
	}
	r.DiskReport = DiskReport{Disk: e.Disk, Path: e.Path, State: catalog.DiskFailed.String()}
	if e.Failed == CalledLost || e.Retired || req.DryRun {
		return r, nil
	}
	if err := mayBeLost(e, env.FS, id.Self(), req.Force); err != nil {
		return r, err
	}
	r.Done = true
	id.ChangeDisk(e.Disk, lose)
	return r, id.Save(env.FS, cfg.Dir)
}
