package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"osteon/erasure/place"
	"osteon/node/listen"
	"osteon/node/member"
)

// Checkup holds the doctor's findings at one node.
type Checkup struct {
	Node     string    `json:"node"`
	Findings []Finding `json:"findings"`
	// Problems are the further warnings and faults that the quick checks find on any node.
	Problems []Problem `json:"problems,omitempty"`
}

// Doctor checks the node's machine, keys and network. It writes and syncs a small file a few times,
// and asks every other member for its clock, its jobs and its faults.
func (rep *Reporter) Doctor(ctx context.Context) Checkup {
	var found findings
	note := found.note
	rep.examineDisk(ctx, &found)
	rep.examineShards(note)
	rep.examineCodec(ctx, note, codecBudgetDoctor)
	rep.examineKeys(note)
	rep.examineKeyLock(note)
	examineRights(&rep.cfg, note)
	examineBackfill(ctx, rep.cat, note)
	rep.packKeys.examine(ctx, note)
	found = append(found, rep.concerns(ctx)...)
	found = append(found, rep.examineJobs(ctx)...)
	rep.examineReplicas(note)
	rep.examinePeers(ctx, &found)
	if size := rep.member.Link().ReceiveBuffer(); size > 0 {
		note("buffers", worse(size < bufferWarn, false), "Small buffers drop packets under load. Run sysctl -w net.core.rmem_max=7500000 net.core.wmem_max=7500000 and restart the node.",
			"the receive buffer for traffic between nodes is %d KiB", size>>10)
	}
	if open, limit := listen.CountDescriptors(); limit > 0 {
		note("descriptors", worse(limit < descriptorsWarn, listen.ShortOfDescriptors()), "Raise LimitNOFILE= in the systemd unit (or ulimit -n) to 65536 and restart the node.",
			"%d of %d file descriptors are in use", open, limit)
	}
	rep.examineFreeze(ctx, note)
	rep.examineCertificates(note)
	examineLanguages(note, rep.cfg.LanguageFaults)
	found = identify(rep.id.Name, append(found, rep.readiness()))
	return Checkup{Node: rep.id.Name, Findings: found, Problems: rep.problems(rep.RingFindings(ctx), found)}
}

func (rep *Reporter) examineFreeze(ctx context.Context, note noting) {
	if g, err := rep.cat.Safeguard(ctx); err == nil && !g.Frozen.IsZero() {
		note("deletions", HealthWarn, "Run osteon erase list to see why. To end the freeze, run osteon erase unfreeze; two approvers must approve.", "frozen since %s: nothing in the ring is deleted or erased",
			g.Frozen.Local().Format(time.DateTime))
	}
}

// examineReplicas says whether the nodes' catalogs were the same when they were compared last.
func (rep *Reporter) examineReplicas(note noting) {
	if r, err := rep.member.Replicas(); err == nil && r.Nodes > 0 {
		note("catalogs", worse(false, len(r.Differ) > 0), "The catalog of a node differs from the others: "+member.ReplicasRemedy+".", "the catalogs of %d nodes were compared at %s, and %d differ: %s", r.Nodes, r.At.Local().Format(time.DateTime), len(r.Differ), cmp.Or(strings.Join(r.Differ, ", "), "none"))
		if len(r.LeftOut) > 0 {
			note("catalogs left out", HealthUnknown, "If these nodes are down or run an earlier release, start or upgrade them. Otherwise wait for the next daily comparison.",
				"the last comparison of the catalogs did not cover %s", strings.Join(r.LeftOut, ", "))
		}
	}
}

func (rep *Reporter) examineDisk(ctx context.Context, all *findings) {
	note := all.note
	median, slowest, err := rep.timeSyncs()
	const slow = "The disk is slow to confirm writes, which slows every store. Use a dedicated disk with power-loss protection."
	if err != nil {
		note := all.keyed("write@" + rep.id.Name)
		note("fsync", HealthBad, "This node cannot store anything. Repair or replace the disk.", "%v", err)
	} else {
		note("fsync", worse(median > syncWarn, median > syncBad), slow, "median %s, slowest %s, in %d test writes", median.Round(10*time.Microsecond), slowest.Round(10*time.Microsecond), syncTries)
	}
	rep.examineSpace(note)
	rep.examineFailedDisks(note, func(disk place.DiskID) bool {
		held, err := rep.cfg.Assessor.Held(ctx, func(s place.Slot) bool { return s.Disk == disk })
		return err == nil && held.Shards == 0
	})
	var s unix.Statfs_t
	if unix.Statfs(rep.member.Dir(), &s) != nil {
		return // a test's disk
	}
	switch uint32(s.Type) {
	case nfsMagic, smbMagic, fuseFor:
		note("file system", HealthWarn, "Move the directory to a local disk. A network file system fails with its server, and may confirm writes that are not on disk.", "%s is on a network or user-space file system", rep.member.Dir())
	case tmpfsMagic:
		note("file system", HealthBad, "Move the directory to a disk.", "%s is in memory, so a power cut loses all of its data", rep.member.Dir())
	default:
		note("file system", HealthGood, "", "the data directory is on a local file system")
	}
}

// timeSyncs writes and syncs a small file.
func (rep *Reporter) timeSyncs() (median, slowest time.Duration, err error) {
	rep.syncTest.Lock()
	defer rep.syncTest.Unlock()
	path := rep.member.Path(doctorFile)
	f, err := rep.env.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), rep.env.FS.Remove(path)) }()
	took := make([]time.Duration, syncTries)
	block := make([]byte, 4<<10)
	for i := range took {
		began := rep.env.Now()
		if _, err := f.Write(block); err != nil {
			return 0, 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, 0, err
		}
		took[i] = rep.env.Now().Sub(began)
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)-1], nil
}

// examineShards tells the doctor what reading the disk again has shown.
func (rep *Reporter) examineShards(note noting) {
	s, err := rep.cfg.Scrubber.Status()
	if err != nil {
		note("shards", HealthUnknown, "Run osteon scrub status for details.", "%v", err)
		return
	}
	note("shards", worse(s.Bad > 0, s.Waiting > 0),
		"The node repairs damaged shards from the other shards, or else from the off-ring copy. If some stay, osteon scrub status says why. Replace the disk if the number keeps growing.",
		"%d shards checked since %s, %d damaged or missing, %d of them not repaired", s.Checked, s.Started.Format(time.DateOnly), s.Bad, s.Waiting)
}
