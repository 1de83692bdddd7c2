package erasure

import (
	"fmt"
	"time"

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
		m.Hot, m.Unsealed = stats.HotBytes+d.cached.Bytes(), stats.Bytes-stats.HotBytes
	}
	return m
}

// vacate evicts cached ranges and hot copies until so many bytes are spare, and returns the space of the disk then.
func (d *disk) vacate(bytes int64) room.Disk {
	m := d.measure()
	if m.Hot == 0 || m.Spare() >= bytes {
		return m
	}
	keep := max(0, m.Hot+m.Spare()-bytes)
	d.cached.Trim(max(keep/2, keep-d.journal.Stats().HotBytes), time.Time{})
	if err := d.journal.EvictTo(journal.Keep{Bytes: max(0, keep-d.cached.Bytes())}); err != nil {
		d.log.Warn("hot copies not evicted for a shard", "err", err)
	}
	return d.measure()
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
	if own.Total > 0 && (left < leave || own.Spare()+own.Hot < claimed || d.vacate(claimed).Spare() < claimed) {
		release()
		return nil, errNoRoom
	}
	return release, nil
}

// An allowance admits a new shard to a disk cell by cell, because its size is known only at its end.
type allowance struct {
	disk *disk
	left int64 // bytes that may be written before the disk is measured again
	lent int64 // this shard's part of disk.lent
}

// loanEnds is how long the sealed images may take to leave the journal once their shard is written.
const loanEnds = 30 * time.Second

// end is called once, when the shard is written or given up.
func (a *allowance) end() {
	if a.lent > 0 {
		time.AfterFunc(loanEnds, func() { a.disk.lent.Add(-a.lent) })
	}
}

// allowanceShare is the part of the spare room that one shard may use unmeasured. Others use it too.
const allowanceShare = 256

// allow begins a new shard. It refuses only a full first disk, so that no sealer sends in vain.
func (d *disk) allow() (*allowance, error) {
	m := d.measure()
	if m.IsFirst && m.ForShards() == place.NoRoom {
		return nil, errNoRoom
	}
	return &allowance{disk: d, left: m.Spare() / allowanceShare}, nil
}

func (a *allowance) take(bytes int64) error {
	if a.left -= bytes; a.left >= 0 {
		return nil
	}
	m := a.disk.vacate(bytes)
	if a.left = m.Spare() / allowanceShare; !m.Takes(bytes) {
		return errNoRoom
	}
	if borrowed := min(bytes, bytes-m.Spare()); m.IsFirst && m.Total > 0 && borrowed > 0 {
		a.lent += borrowed
		a.disk.lent.Add(borrowed)
	}
	return nil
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
