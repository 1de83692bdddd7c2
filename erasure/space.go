package erasure

import (
	"fmt"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/room"
)

// This file holds the store's writes to the order of package room.

var errNoRoom = fmt.Errorf("%w: the rest of the disk is kept for new images; add a disk or a node", journal.ErrFull)

// measure returns the space of a disk.
func (d *disk) measure() room.Disk {
	free, total, err := d.free()
	if err != nil {
		return room.Disk{}
	}
	m := room.Disk{Free: free, Total: total, IsFirst: d.journal != nil}
	if m.IsFirst {
		stats := d.journal.Stats()
		m.Hot, m.Unsealed = stats.HotBytes, stats.Bytes-stats.HotBytes
	}
	return m
}

// claim sets room aside for a shard that is rebuilt on d, until the caller releases it. All disks
// together must keep leave bytes. Shards that are under way count in full.
func (d *disk) claim(bytes, leave int64, all []*disk) (release func(), _ error) {
	claimed := d.claimed.Add(bytes)
	release = func() { d.claimed.Add(-bytes) }
	own := d.measure()
	left := own.ForShards() - claimed
	for _, o := range all {
		if left < leave && o != d && !o.leaves.Load() && o.fault.Load() == nil {
			left += max(0, o.measure().ForShards()-place.NoRoom-o.claimed.Load())
		}
	}
	if own.Total > 0 && (own.Spare() < claimed || left < leave) {
		release()
		return nil, errNoRoom
	}
	return release, nil
}

// segmentBytes returns the configured size of a journal segment. The default shrinks on a small
// disk, because the journal cannot give up the segment that it writes.
func segmentBytes(cfg Config) int64 {
	const smallDisk, least = 25 << 30, 64 << 10
	if _, total, err := cfg.Free(); cfg.Journal.SegmentBytes == 0 && err == nil && total > 0 && total < smallDisk {
		return max(total/100, least)
	}
	return cfg.Journal.SegmentBytes
}
