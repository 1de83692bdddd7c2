package disks

import (
	"osteon/erasure"
	"osteon/erasure/place"
)

// roomFor returns the free bytes of a disk for shards, or place.NoRoom below its reserve: nobody plans to move shards there then.
func roomFor(free, total int64, reserve int64) int64 {
	if total > 0 && free < total/100*reserve || erasure.BelowReserve(free, total) {
		return place.NoRoom
	}
	return free
}

// Rooms returns the free bytes for shards on each disk, or nil if the node has only one disk.
// A failed disk is listed, with place.NoRoom, only during its grace. Repair waits while it is listed.
func (mg *Manager) Rooms() map[place.DiskID]int64 {
	seen := mg.seen.Load()
	if seen == nil || !seen.several {
		return nil
	}
	rooms := map[place.DiskID]int64{}
	for i, d := range seen.disks {
		switch {
		case d.Failed != nil:
		case i == 0:
			rooms[d.ID] = roomFor(d.Free, d.Total, homeReserve)
		default:
			rooms[d.ID] = roomFor(d.Free, d.Total, 0)
		}
	}
	for _, id := range seen.awaited {
		rooms[id] = place.NoRoom
	}
	return rooms
}

// Room returns the free bytes for shards on all disks together. It returns place.NoRoom if no disk
// has any, so that no node plans to move shards here.
func (mg *Manager) Room() int64 {
	if rooms := mg.Rooms(); rooms != nil {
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
	u, err := mg.env.FS.GetDiskUsage(mg.member.Dir())
	if err != nil {
		return 0
	}
	room := roomFor(int64(u.AvailBytes), int64(u.TotalBytes), 0)
	if room != place.NoRoom {
		room += mg.hotBytes() // they give way
	}
	return room
}
