package disks

import "osteon/erasure/place"

// Rooms returns the free bytes for shards on each disk, or nil if the node has only one disk.
// A failed disk is listed, with place.NoRoom, only during its grace. Repair waits while it is listed.
func (mg *Manager) Rooms() map[place.DiskID]int64 {
	seen := mg.seen.Load()
	if seen == nil || !seen.several {
		return nil
	}
	rooms := map[place.DiskID]int64{}
	for _, d := range seen.disks {
		if d.Failed == nil {
			rooms[d.ID] = d.Room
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
	if seen := mg.seen.Load(); seen != nil {
		return seen.disks[0].Room
	}
	return 0
}
