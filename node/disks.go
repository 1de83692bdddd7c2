package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// A node has its identity, keys, Raft log, catalog and journal on the disk of its directory, and shards there and on as many further disks as
// it was given. DIR/node lists those with their paths. Each has a file osteon-disk that says whose it is, in the form of DIR/node:
//
//	osteon-disk 1
//	{ JSON }
//	crc32c 0123abcd
//
// What a disk is for the ring (catalog.SetDisk) follows from that: tendDisks tells it, again and again until it is known.

const (
	diskMark     = "osteon-disk"
	diskMagic    = "osteon-disk 1\n"
	diskBytesMax = 4 << 10
	disksEvery   = 5 * time.Second
	disksShare   = 20 // of the time goes at most into looking through the catalog
	disksMax     = gossipDisksMax - 1
	diskMarkMax  = 20 * time.Second // to read it: a drive may have to spin up
	// homeReserve is how many percent of the first disk are left to the journal where other disks can take shards.
	homeReserve = 10
)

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
	return writeFile(fs, markPath(fs, path), summed(diskMagic, body))
}

// ownerOf reads whose disk is mounted at path. Errors: errNoMark, errDamagedDisk, those of the file system.
func ownerOf(fs vfs.FS, path string) (o diskOwner, err error) {
	if !fileExists(fs, markPath(fs, path)) {
		return o, errNoMark
	}
	raw, err := readFile(fs, markPath(fs, path), diskBytesMax)
	if err != nil {
		return o, err
	}
	body, ok := unsummed(diskMagic, raw)
	if !ok || json.Unmarshal(body, &o) != nil {
		return o, errDamagedDisk
	}
	return o, nil
}

// present returns nil when the disk is mounted where the node had it, and errStuckDisk when nobody can tell.
func present(e diskEntry, fs vfs.FS, id *identity) error {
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

// checkDisks returns an error, with what to do, when a disk that the node uses is not there: an unmounted volume must not count as an empty one.
func checkDisks(cfg Config, env Env) error {
	id, err := loadIdentity(env.FS, cfg.Dir)
	if err != nil {
		return nil // openCore says so
	}
	var errs []error
	for _, e := range id.Disks {
		if e.Failed != "" || e.Retired {
			continue
		}
		if err := present(e, env.FS, &id); err != nil {
			errs = append(errs, fmt.Errorf("disk %s is not at %s: %w: mount it and start again; if it is lost, osteon disk retire %s --lost --dir %s, and the ring makes anew what it held", e.Disk, e.Path, err, e.Disk, cfg.Dir))
		}
	}
	return errors.Join(errs...)
}

// useDisks gives the store the node's further disks. One that failed before is read as long as that works.
func (n *Node) useDisks(store *erasure.Store) error {
	retired := slices.DeleteFunc(n.disks(), func(e diskEntry) bool { return !e.Retired })
	for _, e := range retired {
		n.vacate(e) // the node ended meanwhile
	}
	if len(retired) > 0 {
		err := n.changeIdentity(func(id *identity) {
			id.Disks = slices.DeleteFunc(slices.Clone(id.Disks), func(e diskEntry) bool { return e.Retired })
		})
		if err != nil {
			return err
		}
	}
	if err := n.takeBack(nil); err != nil {
		return err
	}
	for _, e := range n.disks() {
		if e.Failed != "" && present(e, n.env.FS, &n.id) != nil {
			continue
		}
		err := store.AddDisk(n.storeDisk(e))
		if e.Failed != "" {
			store.FailDisk(e.Disk, errors.New(e.Failed))
			continue
		}
		if err != nil {
			return err
		}
		if now := devicesOf(n.env.FS, e.Path); len(now) > 0 && !slices.Equal(now, e.Devices) {
			if err := n.changeDisk(e.Disk, func(e *diskEntry) { e.Devices = now }); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeBack ends the failure of disks that had only been unmounted and are there again, and gives them to the store, if there is one yet. One that
// cannot be used then has failed for good.
func (n *Node) takeBack(store *erasure.Store) error {
	entries := n.disks()
	for _, e := range entries {
		if !e.Gone || e.Retired {
			continue
		}
		err := present(e, n.env.FS, &n.id)
		for _, o := range entries { // two that were mounted in each other's places
			if moved := (diskEntry{Disk: e.Disk, Path: o.Path}); err != nil && o.Gone && present(moved, n.env.FS, &n.id) == nil {
				n.env.Log.Warn("disk is mounted elsewhere than before", "disk", e.Disk, "path", o.Path, "before", e.Path)
				if err = n.changeDisk(e.Disk, func(e *diskEntry) { e.Path = o.Path }); err != nil {
					return err
				}
				e.Path = o.Path
			}
		}
		if err != nil && !errors.Is(err, errStuckDisk) {
			continue
		}
		if err == nil && store != nil {
			err = store.AddDisk(n.storeDisk(e))
		}
		if vault.Exhausted(err) {
			continue // the next time
		}
		failed := ""
		if err != nil {
			failed = err.Error()
		}
		if err := n.changeDisk(e.Disk, func(e *diskEntry) { e.Failed, e.Gone = failed, false }); err != nil {
			return err
		}
		if err != nil {
			n.env.Log.Error("disk is back and cannot be used", "disk", e.Disk, "path", e.Path, "err", err)
			continue
		}
		n.env.Log.Info("disk is back", "disk", e.Disk, "path", e.Path)
		if store != nil {
			n.archive.CompareSoon() // what was made again elsewhere meanwhile is removed from it
		}
	}
	return nil
}

func (n *Node) storeDisk(e diskEntry) erasure.Disk {
	return erasure.Disk{ID: e.Disk, Dir: e.Path, Mark: markPath(n.env.FS, e.Path)}
}

// rouseDisks has tendDisks run soon.
func (n *Node) rouseDisks() {
	select {
	case n.disksChanged <- struct{}{}:
	default:
	}
}

// disksLoop looks after the node's disks.
func (n *Node) disksLoop(ctx context.Context) {
	pause := time.Duration(0)
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.disksChanged:
		case <-time.After(pause):
		}
		began := n.env.Now()
		if err := n.tendDisks(ctx); err != nil && ctx.Err() == nil {
			n.env.Log.Warn("the ring does not know yet how this node's disks are", "err", err)
		}
		pause = max(disksEvery, disksShare*n.env.Now().Sub(began))
	}
}

// tendDisks notes which disks have failed, tells the ring what each is for, and ends the use of those that are empty.
func (n *Node) tendDisks(ctx context.Context) error {
	n.tending <- struct{}{}
	defer func() { <-n.tending }()
	seen := n.archive.Store().Disks()
	n.diskRooms.Store(&seen)
	for _, d := range seen[1:] {
		at := slices.IndexFunc(n.disks(), func(e diskEntry) bool { return e.Disk == d.ID && e.Failed == "" })
		if d.Failed == nil || at < 0 {
			continue
		}
		n.env.Log.Error("disk failed, what it held is made again elsewhere", "disk", d.ID, "path", n.disks()[at].Path, "err", d.Failed)
		err := n.changeDisk(d.ID, func(e *diskEntry) { e.Failed, e.Gone = d.Failed.Error(), errors.Is(d.Failed, erasure.ErrDiskGone) })
		if err != nil {
			return err
		}
	}
	if err := n.takeBack(n.archive.Store()); err != nil {
		return err
	}
	entries := n.disks()
	if len(entries) == 0 {
		return nil
	}
	records, err := n.diskRecords(ctx)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := n.tendDisk(ctx, e, records[e.Disk]); err != nil {
			return err
		}
	}
	return nil
}

// diskRecords returns what the ring knows of disks.
func (n *Node) diskRecords(ctx context.Context) (map[place.DiskID]*catalog.DiskRecord, error) {
	list, err := n.cat.Disks(ctx)
	records := make(map[place.DiskID]*catalog.DiskRecord, len(list))
	for i := range list {
		records[list[i].Disk] = &list[i]
	}
	return records, err
}

// tendDisk brings the ring's record of a disk, nil when there is none, in line with what the node knows of it, or the other way round.
func (n *Node) tendDisk(ctx context.Context, e diskEntry, r *catalog.DiskRecord) error {
	set := func(s catalog.DiskState) error {
		err := n.do(ctx, catalog.SetDisk{Disk: e.Disk, Node: n.id.Node, State: s, Why: cutText(e.Failed)})
		n.topo.refresh(ctx)
		return err
	}
	switch {
	case e.Retired:
		return nil
	case r != nil && r.State == catalog.DiskRetired:
		return n.releaseDisk(e)
	case e.Failed != "" && (r == nil || r.State == catalog.DiskActive):
		return set(catalog.DiskFailed)
	case e.Failed == "" && (r == nil || r.State == catalog.DiskFailed):
		return set(catalog.DiskActive)
	case r.State == catalog.DiskActive:
		n.archive.Store().Empty(e.Disk, false)
		return nil
	}
	store := n.archive.Store()
	missed := r.State == catalog.DiskFailed && e.Failed != calledLost
	if missed && !store.HasDisk(e.Disk) {
		return nil
	}
	store.Empty(e.Disk, true)
	empty, err := n.isEmpty(ctx, e)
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
func (n *Node) isEmpty(ctx context.Context, e diskEntry) (bool, error) {
	if err := n.applyCommitted(ctx); err != nil { // whoever wrote to it has announced that before
		return false, err
	}
	held, err := n.held(ctx, func(s place.Slot) bool { return s.Disk == e.Disk })
	if err != nil || held.Shards > 0 || e.Failed != "" {
		return held.Shards == 0, err
	}
	left, err := n.cat.LeftShards(ctx, n.id.Node) // which stay until their new holders are up
	return len(left) == 0, err
}

// cutText keeps what a person reads of an error within what the catalog takes.
func cutText(s string) string { return strings.ToValidUTF8(s[:min(len(s), 500)], "") }

// releaseDisk ends the use of a disk that holds nothing any more.
func (n *Node) releaseDisk(e diskEntry) error {
	if err := n.changeDisk(e.Disk, func(e *diskEntry) { e.Retired = true }); err != nil {
		return err
	}
	n.archive.Store().DropDisk(e.Disk)
	n.env.Log.Info("disk retired, it may be taken out", "disk", e.Disk, "path", e.Path)
	n.vacate(e)
	return nil
}

// vacate leaves a retired disk empty, where it can. One that failed or was taken out stays as it is, and so does another in its place.
func (n *Node) vacate(e diskEntry) {
	if e.Failed != "" {
		return
	}
	err := present(e, n.env.FS, &n.id)
	if errors.Is(err, errNoMark) {
		return
	}
	if err == nil {
		err = emptyDisk(n.env.FS, e.Path)
	}
	if err != nil {
		n.env.Log.Warn("retired disk not emptied", "disk", e.Disk, "path", e.Path, "err", err)
	}
}

// emptyDisk removes what is on a retired disk, which no pack needs, apart from shards in quarantine.
func emptyDisk(fs vfs.FS, path string) error {
	if kept, err := fs.List(fs.PathJoin(path, "shards", "quarantine")); err == nil && len(kept) > 0 {
		return fmt.Errorf("%d shards that the ring does not know are in %s: look whose they are, and empty the disk", len(kept), fs.PathJoin(path, "shards", "quarantine"))
	}
	if err := errors.Join(fs.RemoveAll(fs.PathJoin(path, "shards")), syncDir(fs, path)); err != nil {
		return err
	}
	return errors.Join(fs.Remove(markPath(fs, path)), syncDir(fs, path)) // last: until then it is known whose it is
}

// roomFor returns the free bytes of a disk for shards, or place.NoRoom below its reserve: nobody plans to move shards there then.
func roomFor(free, total int64, reserve int64) int64 {
	if total > 0 && free < total/100*reserve || erasure.BelowReserve(free, total) {
		return place.NoRoom
	}
	return free
}

// shardRooms returns the room for shards on each disk of this node; nil where it has one.
func (n *Node) shardRooms() map[place.DiskID]int64 {
	seen := n.diskRooms.Load()
	if seen == nil || len(*seen) < 2 {
		return nil
	}
	rooms := map[place.DiskID]int64{}
	for i, d := range *seen {
		switch {
		case d.Failed != nil:
		case i == 0:
			rooms[d.ID] = roomFor(d.Free, d.Total, homeReserve)
		default:
			rooms[d.ID] = roomFor(d.Free, d.Total, 0)
		}
	}
	return rooms
}

// diskMetrics are figures of each disk, as tendDisks saw it last.
type diskMetrics struct {
	node                       *Node
	free, size, errors, failed *prometheus.Desc
}

func newDiskMetrics(n *Node) diskMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"disk", "path"}, nil)
	}
	return diskMetrics{
		node:   n,
		free:   desc("osteon_disk_free_bytes", "Free space of a disk with shards."),
		size:   desc("osteon_disk_size_bytes", "Size of a disk with shards."),
		errors: desc("osteon_disk_errors_total", "Errors of a disk with shards since the node started."),
		failed: desc("osteon_disk_failed", "1 for a disk that failed: what it held is made again elsewhere."),
	}
}

// Describe is that of a prometheus.Collector.
func (m diskMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.free, m.size, m.errors, m.failed} {
		out <- d
	}
}

// Collect is that of a prometheus.Collector.
func (m diskMetrics) Collect(out chan<- prometheus.Metric) {
	paths := map[place.DiskID]string{m.node.id.Disk: m.node.cfg.Dir}
	failed := map[place.DiskID]bool{m.node.id.Disk: false}
	for _, e := range m.node.disks() {
		if !e.Retired {
			paths[e.Disk], failed[e.Disk] = e.Path, e.Failed != ""
		}
	}
	tell := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, id place.DiskID) {
		out <- prometheus.MustNewConstMetric(d, kind, v, id.String(), paths[id])
	}
	for id := range paths {
		tell(m.failed, prometheus.GaugeValue, flag(failed[id]), id)
	}
	seen := m.node.diskRooms.Load()
	if seen == nil {
		return
	}
	for _, d := range *seen {
		if _, listed := paths[d.ID]; !listed {
			continue
		}
		tell(m.free, prometheus.GaugeValue, float64(d.Free), d.ID)
		tell(m.size, prometheus.GaugeValue, float64(d.Total), d.ID)
		tell(m.errors, prometheus.CounterValue, float64(d.Errors), d.ID)
	}
}

// shardRoom returns the free bytes for shards on this node's disks, or place.NoRoom when none has any: nobody plans to move shards here then.
func (n *Node) shardRoom() int64 {
	if rooms := n.shardRooms(); rooms != nil {
		var total, full int64
		for _, r := range rooms {
			if r == place.NoRoom {
				full = place.NoRoom
			} else {
				total += r
			}
		}
		return max(total, full)
	}
	u, err := n.env.FS.GetDiskUsage(n.cfg.Dir)
	switch {
	case err != nil:
		return 0
	}
	room := roomFor(int64(u.AvailBytes), int64(u.TotalBytes), 0)
	if a := n.archived.Load(); a != nil && room != place.NoRoom {
		room += a.Hot().Bytes // they give way
	}
	return room
}
