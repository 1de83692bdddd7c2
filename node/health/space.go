package health

import (
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/disks"
)

const spaceRemedy = "Free some space, enlarge the volume or add a node. Stores are refused below 5 % free."

// examineSpace checks the disk that holds the journal and the catalog.
func (rep *Reporter) examineSpace(note noting) {
	avail, total, err := erasure.Space(rep.env.FS, rep.member.Dir())
	if err != nil || total == 0 {
		note("space", HealthUnknown, "", "the file system does not report its free space")
		return
	}
	free, state := int(100*avail/total), ""
	if erasure.BelowReserve(avail, total) {
		state = "the disk is full: "
	} else if free < freeWarn {
		state = "the disk is filling up: "
	}
	note("space", worse(free < freeWarn, free < freeBad), spaceRemedy, "%s%d %% free, %d GB", state, free, avail/1e9)
}

// examineShardSpace checks all disks of a node together. One full disk among several is no fault.
func (rep *Reporter) examineShardSpace(note noting) {
	var free, total int64
	all := rep.cfg.Store.Disks()
	for _, d := range all {
		free, total = free+d.Free, total+d.Total
	}
	if len(all) > 1 && total > 0 {
		percent := 100 * free / total
		note("shard space", worse(percent < freeWarn, percent < freeBad), "Add a disk with osteon disk add, or add a node.",
			"the node's disks are %d %% full, with %d GB free", 100-percent, free/1e9)
	}
}

// examineFailedDisks reports the failed disks. Such a disk is only a warning once its shards are
// rebuilt. Finding that out reads all packs, so rebuilt may be nil.
func (rep *Reporter) examineFailedDisks(note noting, rebuilt func(place.DiskID) bool) {
	for _, e := range rep.member.Disks() {
		remedy := "Find the drive with osteon disk list. Mount a replacement and run osteon disk add, or run osteon disk retire to go on without it."
		if e.Gone {
			remedy = "Mount the disk for writing, and the node uses it again. Unmount a read-only disk first: the service does not see a remount. If it is dead, replace it and run osteon disk add, or run osteon disk retire."
		}
		if e.Failed != "" && e.Failed != disks.CalledLost && !e.Retired {
			note("disk "+e.Path, worse(true, rebuilt == nil || !rebuilt(e.Disk)), remedy, "the disk has failed and is not used: %s", e.Failed)
		}
	}
}
