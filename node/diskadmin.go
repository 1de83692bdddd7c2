package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// DiskReport is a disk of a node.
type DiskReport struct {
	Disk place.DiskID `json:"disk"`
	Path string       `json:"path"`
	// State is active, retiring, failed or retired; First has the journal, the catalog and the Raft log too, and lives and dies with the node.
	State string `json:"state"`
	First bool   `json:"first,omitempty"`
	Why   string `json:"why,omitempty"` // of a failed or retiring disk
	// Total and Free are in bytes, 0 where the file system does not say.
	Total int64 `json:"total_bytes"`
	Free  int64 `json:"free_bytes"`
	// Holds is what the catalog has on it.
	Holds Holdings `json:"holds"`
	// Errors counts those of the device since the node started.
	Errors int64 `json:"errors"`
	// Devices are what the kernel says is below its file system, or said when it was last there.
	Devices []Device `json:"devices,omitempty"`
}

// DiskRequest asks for a change of a disk.
type DiskRequest struct {
	// Disk is the ID or the path of one to be retired.
	Disk string `json:"disk,omitempty"`
	// Path is where a disk to be added is mounted.
	Path string `json:"path,omitempty"`
	// SameFileSystem adds a directory although it is on the file system of another disk or of the machine.
	SameFileSystem bool `json:"same_file_system,omitempty"`
	// Lost says that the disk to be retired cannot be read any more.
	Lost bool `json:"lost,omitempty"`
	DutyRequest
}

// AddedDisk is a disk that the node uses.
type AddedDisk struct {
	DiskReport
	// Done is false after a dry run, and where nothing was to be changed.
	Done bool `json:"done"`
}

// RetiredDisk says what was decided about a disk and what that does.
type RetiredDisk struct {
	AddedDisk
	Preflight
	// Stops names what stands against it.
	Stops []string `json:"stops,omitempty"`
}

// DiskList reports the disks of this node, the first one first.
func (n *Node) DiskList(ctx context.Context) ([]DiskReport, error) {
	list := []DiskReport{{Disk: n.id.Disk, Path: n.cfg.Dir, State: "active", First: true, Devices: devicesOf(n.env.FS, n.cfg.Dir)}}
	records, err := n.diskRecords(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range n.disks() {
		d := DiskReport{Disk: e.Disk, Path: e.Path, State: "active", Why: e.Failed, Devices: e.Devices}
		r := records[e.Disk]
		switch {
		case e.Retired:
			d.State = catalog.DiskRetired.String()
		case e.Failed != "":
			d.State = catalog.DiskFailed.String()
		case r != nil && r.State != catalog.DiskActive:
			d.State, d.Why = catalog.DiskRetiring.String(), r.Why
		}
		list = append(list, d)
	}
	held := map[place.DiskID]*Holdings{}
	for p, err := range n.cat.AllPacks(ctx) {
		if err != nil {
			return nil, err
		}
		for _, slot := range p.Placement {
			if slot.Node != n.id.Node {
				continue
			}
			if held[slot.Disk] == nil {
				held[slot.Disk] = &Holdings{}
			}
			held[slot.Disk].Shards++
			held[slot.Disk].Bytes += shardBytes(p)
		}
	}
	status := n.archive.Store().Disks()
	for i := range list {
		d := &list[i]
		if h := held[d.Disk]; h != nil {
			d.Holds = *h
		}
		for _, s := range status {
			if s.ID == d.Disk {
				d.Total, d.Free, d.Errors = s.Total, s.Free, s.Errors
			}
		}
	}
	return list, nil
}

// AddDisk begins to keep shards on another disk, or takes back one of this node that was being retired or had failed. Errors: ErrUsage with what to
// do instead, ErrRing, catalog.ErrEdition.
func (n *Node) AddDisk(ctx context.Context, req DiskRequest) (r AddedDisk, err error) {
	if n.id.Witness {
		return r, fmt.Errorf("%w: this node only votes and keeps no shards", ErrUsage)
	}
	if err := n.cat.Permits(catalog.SetDisk{}); err != nil {
		return r, err
	}
	if err := n.awaitQuorum(ctx); err != nil {
		return r, err
	}
	path := filepath.Clean(req.Path)
	entry := diskEntry{Path: path}
	owner, err := ownerOf(n.env.FS, path)
	switch {
	case errors.Is(err, errNoMark):
		if err := n.vacantDisk(path, req.SameFileSystem); err != nil {
			return r, err
		}
		if req.DryRun {
			return AddedDisk{DiskReport: DiskReport{Path: path, State: "vacant"}}, nil
		}
		if entry.Disk, err = place.NewDiskID(n.env.Rand); err == nil {
			err = diskOwner{n.id.Ring, n.id.Node, entry.Disk}.save(n.env.FS, path)
		}
		if err != nil {
			return r, fmt.Errorf("add disk at %s: %w", path, mayWrite(err, path))
		}
	case err != nil:
		return r, fmt.Errorf("%w: add disk at %s: %w: look what it is, and empty it if nobody needs it", ErrUsage, path, err)
	case owner.Ring != n.id.Ring || owner.Node != n.id.Node:
		return r, fmt.Errorf("%w: the disk at %s belongs to node %s of ring %s: its shards are needed there; empty it only if that node was removed", ErrUsage, path, owner.Node, owner.Ring)
	default:
		entry.Disk = owner.Disk
		if records, err := n.diskRecords(ctx); err != nil {
			return r, err
		} else if d := records[owner.Disk]; d != nil && d.State == catalog.DiskRetired && !req.DryRun {
			if err := n.clearRetired(ctx, path); err != nil {
				return r, err
			}
			return n.AddDisk(ctx, req) // as a new one
		}
	}
	if r.Done, err = n.takeDisk(ctx, entry, req.DryRun); err != nil {
		return r, err
	}
	r.DiskReport, err = n.diskReport(ctx, entry.Disk)
	return r, err
}

// clearRetired empties a disk that was retired and came back with what it had.
func (n *Node) clearRetired(ctx context.Context, path string) error {
	if err := n.tendDisks(ctx); err != nil { // which lets go of it, if that is not done yet
		return err
	}
	if !fileExists(n.env.FS, markPath(n.env.FS, path)) {
		return nil
	}
	if err := emptyDisk(n.env.FS, path); err != nil {
		return fmt.Errorf("%w: the disk at %s was retired, and holds nothing that a pack needs: %w", ErrUsage, path, err)
	}
	return nil
}

// vacantDisk returns an error, with what to do, unless a directory can become a disk of this node.
func (n *Node) vacantDisk(path string, anywhere bool) error {
	usage := func(format string, args ...any) error {
		return fmt.Errorf("%w: add disk at %s: %s", ErrUsage, path, fmt.Sprintf(format, args...))
	}
	if !filepath.IsAbs(path) {
		return usage("name the whole path")
	}
	info, err := n.env.FS.Stat(path)
	if err != nil || !info.IsDir() {
		return usage("there is no such directory: make a file system on the disk, mount it, and name where")
	}
	names, err := n.env.FS.List(path)
	if err != nil {
		return usage("%v", mayWrite(err, path))
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return filepath.Base(name) == "lost+found" || filepath.Base(name) == diskMark+".tmp" // of an attempt that was interrupted
	})
	if len(names) > 0 {
		return usage("the directory is not empty: use one that is, since nothing in it would be looked after")
	}
	entries := n.disks()
	if len(entries) >= disksMax {
		return usage("a node has %d disks at most: join the others as nodes, or make one file system of them", disksMax+1)
	}
	if anywhere {
		return nil
	}
	used := []string{n.cfg.Dir, "/"}
	for _, e := range entries {
		if e.Failed == "" && !e.Retired {
			used = append(used, e.Path)
		}
	}
	for _, other := range used {
		if o, err := n.env.FS.Stat(other); err == nil && o.DeviceID() == info.DeviceID() {
			return usage("it is on the file system of %s, which adds no room and is lost with it: is the disk mounted? --same-file-system adds it all the same", other)
		}
	}
	return nil
}

// mayWrite says what to do about a directory that the node may not write to.
func mayWrite(err error, path string) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: give it to the user that runs the node: chown osteon: %s", err, path)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: mount it for writing; a service may write below /var/lib/osteon only, unless ReadWritePaths= names more", err)
	}
	return err
}

// takeDisk makes a disk, which says that it is this node's, one that is in use. It reports whether that changed anything.
func (n *Node) takeDisk(ctx context.Context, e diskEntry, dry bool) (bool, error) {
	records, err := n.diskRecords(ctx)
	if err != nil {
		return false, err
	}
	r := records[e.Disk]
	used := slices.ContainsFunc(n.disks(), func(o diskEntry) bool { return o.Disk == e.Disk && o.Path == e.Path && o.Failed == "" && !o.Retired })
	if used && r != nil && r.State == catalog.DiskActive || dry {
		return false, nil
	}
	e.Devices = devicesOf(n.env.FS, e.Path)
	if err := n.beginDisk(e); err != nil {
		return false, err
	}
	n.env.Log.Info("disk added by an admin", "disk", e.Disk, "path", e.Path)
	if r != nil {
		if r.State == catalog.DiskRetiring {
			err = n.do(ctx, catalog.SetDisk{Disk: e.Disk, Node: n.id.Node, State: catalog.DiskActive})
		}
		n.archive.ScrubNow() // what it has is read again, and what has moved away meanwhile removed
	}
	return true, errors.Join(err, n.tendDisks(ctx))
}

// beginDisk lists a disk in DIR/node and gives it to the store.
func (n *Node) beginDisk(e diskEntry) error {
	n.tending <- struct{}{} // who looks between the two would find the disk as it was
	defer func() { <-n.tending }()
	err := n.changeIdentity(func(id *identity) {
		id.Disks = slices.DeleteFunc(slices.Clone(id.Disks), func(o diskEntry) bool { return o.Disk == e.Disk || o.Retired && o.Path == e.Path })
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
	return n.archive.Store().AddDisk(n.storeDisk(e))
}

func (n *Node) diskReport(ctx context.Context, disk place.DiskID) (DiskReport, error) {
	list, err := n.DiskList(ctx)
	if err != nil {
		return DiskReport{}, err
	}
	at := slices.IndexFunc(list, func(d DiskReport) bool { return d.Disk == disk })
	if at < 0 {
		return DiskReport{}, fmt.Errorf("%w: disk %s", ErrNotFound, disk)
	}
	return list[at], nil
}

// findDisk finds a disk of this node by its ID or path, where the last one counts that was mounted there. ErrNotFound.
func findDisk(name string, entries []diskEntry) (diskEntry, error) {
	for _, e := range slices.Backward(entries) {
		if e.Disk.String() == name || e.Path == filepath.Clean(name) {
			return e, nil
		}
	}
	return diskEntry{}, fmt.Errorf("%w: this node has no further disk %.200q; osteon disk list names them", ErrNotFound, name)
}

// RetireDisk weighs what the ring survives without a disk of this node and has its shards moved away, or made anew where it is
// lost. Errors: ErrNotFound, ErrUsage, catalog.ErrRaced, ErrRing, and others that say what stands against it.
func (n *Node) RetireDisk(ctx context.Context, req DiskRequest) (r RetiredDisk, err error) {
	if req.Disk == n.id.Disk.String() || filepath.Clean(req.Disk) == filepath.Clean(n.cfg.Dir) {
		return r, fmt.Errorf("%w: this disk has the node's journal, catalog and log: osteon node drain %s empties the node, and osteon node replace takes a dead one out", ErrUsage, n.id.Name)
	}
	e, err := findDisk(req.Disk, n.disks())
	if err != nil {
		return r, err
	}
	req.Lost = req.Lost || e.Failed != ""
	if err := n.seeAll(ctx); err != nil {
		return r, err
	}
	seen, err := n.cat.DutiesVersion() // before anything is weighed: the ring refuses what others overtook
	if err != nil {
		return r, err
	}
	if r.DiskReport, err = n.diskReport(ctx, e.Disk); err != nil {
		return r, err
	}
	if r.Preflight, err = n.withoutDisk(ctx, e.Disk, req.Lost); err != nil {
		return r, err
	}
	if !req.Lost {
		r.Lost = 0 // nothing is gone
		if room := n.roomElsewhere(e.Disk); r.Preflight.Bytes > room {
			r.Stops = append(r.Stops, fmt.Sprintf("it holds %d MB of shards, and all other disks of the ring have room for %d MB", r.Preflight.Bytes>>20, room>>20))
		}
	}
	if req.DryRun || e.Retired || e.Failed == calledLost || r.State == catalog.DiskRetiring.String() && !req.Lost {
		return r, nil
	}
	switch {
	case len(r.Stops) > 0 && !req.Force:
		return r, fmt.Errorf("disk %s cannot be emptied: %s; add a disk or a node first; --force moves what there is room for", e.Disk, r.Stops[0])
	case req.Lost:
		if err := mayBeLost(e, n.env.FS, &n.id, req.Force); err != nil {
			return r, err
		}
		if err := n.changeDisk(e.Disk, lose); err != nil {
			return r, err
		}
		n.archive.Store().FailDisk(e.Disk, errors.New(calledLost))
		err = n.tendDisks(ctx)
	default:
		err = n.do(ctx, catalog.SetDisk{Disk: e.Disk, Node: n.id.Node, State: catalog.DiskRetiring, Why: req.Why, Held: r.Preflight.Bytes, Seen: seen})
		n.rouseDisks()
	}
	if err != nil {
		return r, err
	}
	n.topo.refresh(ctx)
	n.env.Log.Info("disk retired by an admin", "disk", e.Disk, "path", e.Path, "lost", req.Lost)
	r.Done = true
	r.DiskReport, err = n.diskReport(ctx, e.Disk)
	return r, err
}

const calledLost = "an admin called it lost"

// lose notes that an admin gave the disk up.
func lose(e *diskEntry) { e.Failed, e.Gone = calledLost, false }

// mayBeLost refuses to call a disk lost that is there and has not failed.
func mayBeLost(e diskEntry, fs vfs.FS, id *identity, force bool) error {
	if force || e.Failed != "" && !e.Gone || present(e, fs, id) != nil {
		return nil
	}
	return fmt.Errorf("%w: disk %s is mounted at %s and can be read: without --lost the running node moves its shards off it; --force calls it lost", ErrUsage, e.Disk, e.Path)
}

// withoutDisk compares the ring with one without a disk of this node, whose shards are gone or have gone elsewhere.
func (n *Node) withoutDisk(ctx context.Context, disk place.DiskID, lost bool) (Preflight, error) {
	then := slices.Clone(n.topo.placed())
	for i := range then {
		then[i].Disks = slices.Clone(then[i].Disks)
		for d := range then[i].Disks {
			if one := &then[i].Disks[d]; one.ID == disk {
				one.Leaving, one.Lost = true, one.Lost || lost
			}
		}
	}
	return n.preflight(ctx, then, n.voters(), place.NodeID{}, func(s place.Slot) bool { return s.Disk == disk })
}

// roomElsewhere returns the bytes for which the ring has room on other disks than one of this node; more than there are where it is not known.
func (n *Node) roomElsewhere(disk place.DiskID) (room int64) {
	for _, m := range n.topo.placed() {
		if !m.Live || !m.Data || m.Cordoned {
			continue
		}
		switch m.Free {
		case 0:
			return math.MaxInt64
		case place.NoRoom:
		default:
			room += m.Free
		}
		for _, d := range m.Disks {
			if d.ID == disk && d.Free > place.NoRoom {
				room -= d.Free
			}
		}
	}
	return room
}

// blinkMax bounds how long a disk is written to so that its light blinks.
const blinkMax = 10 * time.Minute

type blinkRequest struct {
	Disk place.DiskID `json:"disk"`
	For  Duration     `json:"for"`
}

// blinkDisk writes to a disk of this node in bursts, for every other half second. Errors: ErrNotFound, ErrUsage.
func (n *Node) blinkDisk(r *http.Request, req blinkRequest) (any, error) {
	if req.For <= 0 || time.Duration(req.For) > blinkMax {
		return nil, fmt.Errorf("%w: blink for %s: want up to %s", ErrUsage, time.Duration(req.For), blinkMax)
	}
	path := n.cfg.Dir
	if req.Disk != n.id.Disk {
		e, err := findDisk(req.Disk.String(), n.disks())
		if err != nil {
			return nil, err
		}
		if path = e.Path; e.Failed != "" || e.Retired {
			return nil, fmt.Errorf("%w: disk %s is not written to any more: look for the drive by its serial number, or for the one that stays dark while osteon disk locate lets the others blink", ErrUsage, e.Disk)
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(req.For))
	defer cancel()
	file := n.env.FS.PathJoin(path, "blink")
	for ctx.Err() == nil {
		for until := n.env.Now().Add(time.Second / 2); n.env.Now().Before(until) && ctx.Err() == nil; {
			if err := writeFile(n.env.FS, file, make([]byte, 4<<10)); err != nil {
				return nil, err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second / 2):
		}
	}
	return struct{}{}, n.env.FS.Remove(file)
}

// ErrServed: a process serves the directory.
var ErrServed = errors.New("the node is running")

// LoseDisk notes, while the node of cfg does not run, that one of its disks is lost: it starts without it, and the ring makes anew what it held. Errors:
// ErrServed, ErrNotFound, ErrUsage, ErrNoNode.
func LoseDisk(cfg Config, env Env, req DiskRequest) (r AddedDisk, err error) {
	env = env.Filled()
	var id identity
	if id, err = loadIdentity(env.FS, cfg.Dir); err != nil {
		return r, err
	}
	lock, err := env.FS.Lock(env.FS.PathJoin(cfg.Dir, "lock"))
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrServed, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if id, err = loadIdentity(env.FS, cfg.Dir); err != nil { // it may have ended a moment ago
		return r, err
	}
	e, err := findDisk(req.Disk, id.Disks)
	if err != nil {
		return r, err
	}
	r.DiskReport = DiskReport{Disk: e.Disk, Path: e.Path, State: catalog.DiskFailed.String()}
	if e.Failed == calledLost || e.Retired || req.DryRun {
		return r, nil
	}
	if err := mayBeLost(e, env.FS, &id, req.Force); err != nil {
		return r, err
	}
	r.Done = true
	id.ChangeDisk(e.Disk, lose)
	return r, id.Save(env.FS, cfg.Dir)
}
