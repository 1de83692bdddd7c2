package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/disks"
	"osteon/node/listen"
)

// Limits of the doctor. What is beyond the first is worth a look, beyond the second something fails or soon will.
const (
	clockWarn, clockBad = time.Second, 30 * time.Second
	syncWarn, syncBad   = 30 * time.Millisecond, 300 * time.Millisecond
	rttWarn             = 100 * time.Millisecond
	// mtuWarn is what a path of the usual 1500 bytes carries, less what a tunnel or a VPN takes: smaller packets cost processor time.
	mtuWarn = 1350
	// bufferWarn holds some 50 ms of a gigabit: below it packets are lost while the process waits for a core.
	bufferWarn          = 2 << 20
	descriptorsWarn     = 4096
	freeWarn, freeBad   = 20, 6 // percent; stores are refused below 5
	certificateWarn     = certificateValidity / 4
	shownWarn           = 30 * 24 * time.Hour // for a certificate that people have to renew
	syncTries           = 16
	doctorCall          = 5 * time.Second
	doctorFile          = "doctor.tmp"
	nfsMagic, smbMagic  = 0x6969, 0xfe534d42
	tmpfsMagic, fuseFor = 0x01021994, 0x65735546
)

// Health is how a check of the doctor ended.
type Health string

// The ends of a check. Unknown is one that could not be made.
const (
	HealthGood    Health = "ok"
	HealthWarn    Health = "warning"
	HealthBad     Health = "bad"
	HealthUnknown Health = "unknown"
)

// Finding is one check of the doctor.
type Finding struct {
	Check  string `json:"check"`
	Health Health `json:"health"`
	Found  string `json:"found"`
	Remedy string `json:"remedy,omitempty"`
}

// Checkup is what the doctor found at one node.
type Checkup struct {
	Node     string    `json:"node"`
	Findings []Finding `json:"findings"`
}

// Doctor looks at what the node needs of its machine and of the network: clock, disk, sockets, paths to the others. It writes and syncs a
// small file a few times and asks every member one question.
func (n *Node) Doctor(ctx context.Context) Checkup {
	c := Checkup{Node: n.id.Name}
	note := func(check string, h Health, remedy, found string, args ...any) {
		f := Finding{Check: check, Health: h, Found: fmt.Sprintf(found, args...), Remedy: remedy}
		if h == HealthGood {
			f.Remedy = ""
		}
		c.Findings = append(c.Findings, f)
	}
	n.examineDisk(ctx, note)
	n.examineShards(note)
	n.examineKeys(note)
	n.examinePackKeys(ctx, note)
	c.Findings = append(c.Findings, concerns(ctx, n)...)
	n.examineReplicas(note)
	n.examinePeers(ctx, note)
	if size := n.link.ReceiveBuffer(); size > 0 {
		note("buffers", worse(size < bufferWarn, false), "Small buffers drop packets under load. Run sysctl -w net.core.rmem_max=7500000 net.core.wmem_max=7500000 and restart the node.",
			"the receive buffer for traffic between nodes is %d KiB", size>>10)
	}
	if open, limit := listen.CountDescriptors(); limit > 0 {
		note("descriptors", worse(limit < descriptorsWarn, listen.ShortOfDescriptors()), "Raise LimitNOFILE= in the systemd unit (or ulimit -n) to 65536 and restart the node.",
			"%d of %d file descriptors are in use", open, limit)
	}
	if g, err := n.cat.Safeguard(ctx); err == nil && !g.Frozen.IsZero() {
		note("deletions", HealthWarn, "Run osteon erase list to see why. To end the freeze, run osteon erase unfreeze; two approvers must approve.", "frozen since %s: nothing in the ring is deleted or erased",
			g.Frozen.Local().Format(time.DateTime))
	}
	left := n.link.CertificateExpiry().Sub(n.env.Now())
	note("certificate", worse(left < certificateWarn, left < 24*time.Hour),
		"The node renews its certificate automatically while the ring has a quorum. Check the node's log for the error.", "the node's certificate is valid for %d more days", int(left.Hours()/24))
	n.examineShown(note)
	if err := n.Ready(); err != nil {
		note("ready", HealthBad, "Run osteon status to see which nodes this node can reach.", "%v", err)
	} else {
		note("ready", HealthGood, "", "the node is up to date and ready for requests")
	}
	return c
}

// examineReplicas says whether the nodes' catalogs were the same when they were compared last.
func (n *Node) examineReplicas(note noting) {
	if r, err := n.replicas(); err == nil && r.Nodes > 0 {
		note("catalogs", worse(false, len(r.Differ) > 0), "The catalog of a node differs from the others: "+replicasRemedy+".", "%d compared at %s, %d differ: %s", r.Nodes, r.At.Local().Format(time.DateTime), len(r.Differ), cmp.Or(strings.Join(r.Differ, ", "), "none"))
	}
}

// examineShown says when those certificates end that people have to renew: what this node shows to callers, and the CAs that prove AEs.
func (n *Node) examineShown(note noting) {
	tell := func(check, remedy string, end time.Time) {
		left := end.Sub(n.env.Now())
		note(check, worse(left < shownWarn, left < 24*time.Hour), remedy, "valid until %s", end.Local().Format(time.DateTime))
	}
	for _, c := range n.shown() {
		if c.pair != nil {
			tell(c.setting, "Replace "+c.pair.File()+" and its key with a renewed certificate. The node loads them within seconds.", c.pair.Current().Leaf.NotAfter)
		}
	}
	for _, ca := range n.cas() {
		if len(ca.UsedBy) > 0 {
			tell("CA "+ca.Name, "Add the new CA with osteon ca add. Then list both CAs in each AE that uses this one (osteon ae add --replace).", ca.Expires)
		}
	}
}

// shownPair is a certificate that callers see, with the setting that names its file.
type shownPair struct {
	setting string
	pair    *auth.KeyPair // nil: none is set
}

func (n *Node) shown() []shownPair {
	return []shownPair{{"dimse.tls.cert", n.servers.DIMSECertificate()}, {"http.tls_cert", n.servers.HTTPCertificate()}}
}

// noting takes one finding.
type noting func(check string, h Health, remedy, found string, args ...any)

func worse(warn, bad bool) Health {
	switch {
	case bad:
		return HealthBad
	case warn:
		return HealthWarn
	}
	return HealthGood
}

func (n *Node) examineDisk(ctx context.Context, note noting) {
	median, slowest, err := n.timeSyncs()
	const slow = "The disk is slow to confirm writes, which slows every store. Use a dedicated disk with power-loss protection."
	if err != nil {
		note("fsync", HealthBad, "This node cannot store anything. Repair or replace the disk.", "%v", err)
	} else {
		note("fsync", worse(median > syncWarn, median > syncBad), slow, "median %s, slowest %s, in %d test writes", median.Round(10*time.Microsecond), slowest.Round(10*time.Microsecond), syncTries)
	}
	u, err := n.env.FS.GetDiskUsage(n.cfg.Dir)
	if err != nil || u.TotalBytes == 0 {
		note("space", HealthUnknown, "", "the file system does not report its free space")
	} else {
		free := int(100 * u.AvailBytes / u.TotalBytes)
		note("space", worse(free < freeWarn, free < freeBad), "Free some space, enlarge the volume or add a node. Stores are refused below 5 % free.", "%d %% free, %d GB", free, u.AvailBytes/1e9)
	}
	for _, e := range n.disks() {
		if e.Failed == "" || e.Failed == disks.CalledLost || e.Retired {
			continue
		}
		held, err := n.assessor.Held(ctx, func(s place.Slot) bool { return s.Disk == e.Disk })
		note("disk "+e.Path, worse(true, err != nil || held.Shards > 0), "Find the drive with osteon disk list. Mount a replacement and run osteon disk add, or run osteon disk retire to go on without it.",
			"the disk has failed and is not used: %s", e.Failed)
	}
	var s unix.Statfs_t
	if unix.Statfs(n.cfg.Dir, &s) != nil {
		return // a test's disk
	}
	switch uint32(s.Type) {
	case nfsMagic, smbMagic, fuseFor:
		note("file system", HealthWarn, "Move the directory to a local disk. A network file system fails with its server, and may confirm writes that are not on disk.", "%s is on a network or user-space file system", n.cfg.Dir)
	case tmpfsMagic:
		note("file system", HealthBad, "Move the directory to a disk.", "%s is in memory, so a power cut loses all of its data", n.cfg.Dir)
	default:
		note("file system", HealthGood, "", "the data directory is on a local file system")
	}
}

// timeSyncs writes and syncs a small file.
func (n *Node) timeSyncs() (median, slowest time.Duration, err error) {
	path := n.path(doctorFile)
	f, err := n.env.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), n.env.FS.Remove(path)) }()
	took := make([]time.Duration, syncTries)
	block := make([]byte, 4<<10)
	for i := range took {
		began := n.env.Now()
		if _, err := f.Write(block); err != nil {
			return 0, 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, 0, err
		}
		took[i] = n.env.Now().Sub(began)
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)-1], nil
}

func (n *Node) examinePeers(ctx context.Context, note noting) {
	var peers []place.Node
	for _, m := range n.topo.placed() {
		if m.ID != n.id.Node {
			peers = append(peers, m)
		}
	}
	slices.SortFunc(peers, func(a, b place.Node) int { return cmp.Or(cmp.Compare(a.Site, b.Site), cmp.Compare(a.Name, b.Name)) })
	if len(peers) == 0 {
		note("clock", HealthUnknown, "", "no other node to compare with")
		return
	}
	clocks := n.askClocks(ctx, peers)
	for _, c := range clocks {
		said := fmt.Sprintf("round trip %s", c.RTT.Round(10*time.Microsecond))
		if c.MTU > 0 {
			said += fmt.Sprintf(", packets of up to %d bytes", c.MTU)
		}
		switch {
		case c.Err != nil:
			note("link to "+c.Name, HealthBad, "Start that node. If it is running, open its link port for UDP and TCP in both directions.", "no answer: %v", c.Err)
		case c.MTU > 0 && c.MTU < mtuWarn:
			note("link to "+c.Name, HealthWarn, "A tunnel or VPN on the path carries only small packets. Raise its MTU to 1500.", "%s", said)
		default:
			note("link to "+c.Name, worse(c.RTT > rttWarn, false), "Stores and reads that need that node are delayed by the round trip. Check the network path and the load on both machines.", "%s", said)
		}
	}
	clocks = slices.DeleteFunc(clocks, func(c peerClock) bool { return c.Err != nil })
	if len(clocks) == 0 {
		note("clock", HealthUnknown, "", "no other node answers")
		return
	}
	slices.SortFunc(clocks, func(a, b peerClock) int { return cmp.Compare(a.Ahead, b.Ahead) })
	middle := clocks[len(clocks)/2] // most clocks are right: if they all differ from this one, it is wrong
	off := max(0, max(middle.Ahead, -middle.Ahead)-middle.RTT/2)
	note("clock", worse(off > clockWarn, off > clockBad), "Synchronize this machine's clock with chrony or systemd-timesyncd.", "differs by %s from the other nodes", off.Round(time.Millisecond))
}
