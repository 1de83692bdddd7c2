package disks

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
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
	// Gone marks a failed disk that is unmounted or read-only. The node uses it again when it returns.
	Gone bool `json:"gone,omitempty"`
	// Total and Free are in bytes, 0 where the file system does not say.
	Total int64 `json:"total_bytes"`
	Free  int64 `json:"free_bytes"`
	// Holds is what the catalog has on it.
	Holds safety.Holdings `json:"holds"`
	// Errors counts those of the device since the node started.
	Errors int64 `json:"errors"`
	// Devices are what the kernel says is below its file system, or said when it was last there.
	Devices []member.Device `json:"devices,omitempty"`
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
	safety.DutyRequest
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
	safety.Preflight
	// Stops names what stands against it.
	Stops []string `json:"stops,omitempty"`
}

// List reports the disks of this node, beginning with the disk of its directory.
func (mg *Manager) List(ctx context.Context) ([]DiskReport, error) {
	list := []DiskReport{{Disk: mg.id.Disk, Path: mg.member.Dir(), State: "active", First: true, Devices: devicesOf(mg.env.FS, mg.member.Dir())}}
	records, err := mg.diskRecords(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range mg.member.Disks() {
		d := DiskReport{Disk: e.Disk, Path: e.Path, State: "active", Why: e.Failed, Devices: e.Devices}
		r := records[e.Disk]
		switch {
		case e.Retired:
			d.State = catalog.DiskRetired.String()
		case e.Failed != "":
			d.State, d.Gone = catalog.DiskFailed.String(), e.Gone
		case r != nil && r.State != catalog.DiskActive:
			d.State, d.Why = catalog.DiskRetiring.String(), r.Why
		}
		list = append(list, d)
	}
	loads, err := catalog.DiskLoads(ctx, mg.cat.Reader)
	if err != nil {
		return nil, err
	}
	status := mg.store.Disks()
	for i := range list {
		d := &list[i]
		for slot, load := range loads {
			if slot.Node == mg.id.Node && slot.Disk == d.Disk {
				d.Holds.Add(load)
			}
		}
		for _, s := range status {
			if s.ID == d.Disk {
				d.Total, d.Free, d.Errors = s.Total, s.Free, s.Errors
			}
		}
	}
	return list, nil
}

func (mg *Manager) diskReport(ctx context.Context, disk place.DiskID) (DiskReport, error) {
	list, err := mg.List(ctx)
	if err != nil {
		return DiskReport{}, err
	}
	at := slices.IndexFunc(list, func(d DiskReport) bool { return d.Disk == disk })
	if at < 0 {
		return DiskReport{}, fmt.Errorf("%w: this node has no disk %s; see osteon disk list", config.ErrNotFound, disk)
	}
	return list[at], nil
}

// findDisk finds a disk of this node by its ID or path, where the last one counts that was mounted there. ErrNotFound.
func findDisk(name string, entries []member.DiskEntry) (member.DiskEntry, error) {
	for _, e := range slices.Backward(entries) {
		if e.Disk.String() == name || e.Path == filepath.Clean(name) {
			return e, nil
		}
	}
	return member.DiskEntry{}, fmt.Errorf("%w: this node has no additional disk %.200q; osteon disk list shows them", config.ErrNotFound, name)
}
