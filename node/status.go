package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// Status is what one node says of itself and of the ring as seen from it.
type Status struct {
	Ring     place.RingID `json:"ring"`
	RingName string       `json:"ring_name,omitempty"`
	Node     place.NodeID `json:"node"`
	Name     string       `json:"name"`
	Site     place.SiteID `json:"site"`
	Ready    bool         `json:"ready"`
	// NotReady says why not.
	NotReady string `json:"not_ready,omitempty"`
	// NotStoring says why the node takes no stores. Without a quorum it is not ready, and takes them all the same.
	NotStoring string `json:"not_storing,omitempty"`
	Uptime     string `json:"uptime"`
	State      string `json:"state"`
	Leader     string `json:"leader,omitempty"`
	Applied    uint64 `json:"applied"`
	Commit     uint64 `json:"commit"`
	Endpoints
	// Waiting is how many stored instances the ring's catalog has not applied yet.
	Waiting  int           `json:"waiting"`
	Survive  place.Survive `json:"survive"`
	Survives Survival      `json:"survives"`
	// Counted is set in a large archive, which is not gone through for each status: Survives.Data is as of then, with the nodes as they are now. For a while after
	// a start, and after nodes came or went, that is SurviveUnknown.
	Counted time.Time `json:"counted,omitzero"`
	// Repair is what waits to be made again elsewhere, as of the last look at all packs.
	Repair dicomsvc.RepairStatus `json:"repair"`
	// Hot are copies in the journal of what is sealed.
	Hot dicomsvc.HotStatus `json:"hot"`
	// Single says what a stored instance survives while only one copy is acknowledged.
	Note  string       `json:"note,omitempty"`
	Nodes []NodeStatus `json:"nodes"`
	// Poison lists the objects that made this node fail while they were stored; from the third time on they
	// are refused.
	Poison []dicomsvc.Poisoned `json:"poison,omitempty"`
	// Damaged is how many shards of this node are damaged or missing and not mended yet.
	Damaged int `json:"damaged_shards,omitempty"`
	// RootKeyRenewed is when a change of keys last replaced the node's root.key: copies from before open nothing.
	RootKeyRenewed time.Time `json:"root_key_renewed,omitzero"`
	// Frozen is since when nothing in the ring is deleted (osteon erase freeze).
	Frozen *time.Time `json:"frozen,omitempty"`
	// FailedDisks are where disks of this node were mounted that failed.
	FailedDisks []string `json:"failed_disks,omitempty"`
	// Concerns are problems that daily work would not reveal, such as a stale backup.
	Concerns []Finding `json:"concerns,omitempty"`
}

// Endpoints are where a node listens.
type Endpoints struct {
	AET   string `json:"aet,omitempty"`
	DIMSE string `json:"dimse"`
	HTTP  string `json:"http"`
	Link  string `json:"link"`
	// Obsolete is where TLS 1.0 and 1.1 are spoken over DIMSE; empty: nowhere.
	Obsolete string `json:"obsolete_tls,omitempty"`
}

// NodeStatus is one member as seen from here.
type NodeStatus struct {
	Node    place.NodeID `json:"node"`
	Name    string       `json:"name"`
	Site    place.SiteID `json:"site"`
	Address string       `json:"address"`
	Role    string       `json:"role"`
	State   string       `json:"state"`
	Live    bool         `json:"live"`
	Voter   bool         `json:"voter"`
	Leader  bool         `json:"leader"`
	// Free is the free space of its disk in bytes, 0 when not known, 1 when it is below the reserve and takes nothing more.
	Free int64 `json:"free_bytes,omitempty"`
}

// Status reports the node's and the ring's state.
func (n *Node) Status(ctx context.Context) (Status, error) {
	s := Status{
		Ring: n.id.Ring, Node: n.id.Node, Name: n.id.Name, Site: n.id.Site,
		Uptime: n.env.Now().Sub(n.started).Round(time.Second).String(), State: n.ring.State(),
		Applied: n.cat.Applied(), Commit: n.ring.CommitIndex(), Waiting: n.archive.Waiting(), Poison: n.archive.Poison(), Damaged: n.archive.Damaged(),
		Repair: n.archive.RepairStatus(), Hot: n.archive.Hot(), RootKeyRenewed: n.keys.RootKeyRenewed(),
		Endpoints: Endpoints{
			AET: n.cfg.DIMSE.AET, DIMSE: n.servers.DIMSEAddress(), HTTP: n.servers.HTTPAddress(), Link: n.cfg.Link.Advertise,
		},
	}
	if g, err := n.cat.Safeguard(ctx); err == nil {
		s.Frozen = whenSet(g.Frozen)
	}
	for _, e := range n.disks() {
		if e.Failed != "" && !e.Retired {
			s.FailedDisks = append(s.FailedDisks, e.Path)
		}
	}
	if at := n.servers.ObsoleteAddress(); at != Off {
		s.Obsolete = at
	}
	if name, err := n.cat.Setting(settingName); err == nil {
		s.RingName = string(name)
	}
	if err := n.Ready(); err != nil {
		s.NotReady = err.Error()
	} else {
		s.Ready = true
	}
	if err := n.storing(); err != nil {
		s.NotStoring = err.Error()
	}
	s.Concerns = openConcerns(ctx, n)
	nodes := n.topo.placed()
	voters := n.voters()
	pauses := n.topo.pauses()
	leader, led := n.ring.Leader()
	for _, m := range n.topo.nodes() {
		if m.State == catalog.NodeRemoved {
			continue
		}
		state := NodeStatus{
			Node: m.ID, Name: m.Name, Site: m.Site, Address: m.Address, Role: m.Role.String(), State: m.State.String(),
			Live: n.topo.live(m.ID), Voter: voters[m.ID], Leader: led && leader == m.ID, Free: n.freeOf(m.ID),
		}
		if state.Leader {
			s.Leader = m.Name
		}
		switch d := n.topo.duty(m.ID).Duty; {
		case d != catalog.DutyAll:
			state.State = d.String()
		case slices.ContainsFunc(pauses, func(p catalog.Pause) bool { return p.Site == m.Site }):
			state.State = "paused"
		}
		s.Nodes = append(s.Nodes, state)
	}
	slices.SortFunc(s.Nodes, func(a, b NodeStatus) int {
		return cmp.Or(cmp.Compare(a.Site, b.Site), cmp.Compare(a.Name, b.Name))
	})
	s.Survive = n.policy.Wanted(nodes)
	var err error
	if s.Survives, s.Counted, err = n.assessor.Current(ctx, nodes, voters); err != nil {
		return s, err
	}
	if len(safety.DataNodes(nodes)) == 1 {
		s.Note = "the ring has only one data node, so losing its disk loses every image; add a node with osteon token create and osteon join"
	}
	return s, nil
}

func (n *Node) freeOf(id place.NodeID) int64 {
	for _, m := range n.topo.placed() {
		if m.ID == id {
			return m.Free
		}
	}
	return 0
}

// StudyReport is what `study show` prints.
type StudyReport struct {
	Study string `json:"study"`
	// State is journalled, spooled, sealed or degraded; rejected when nothing of the study is shown.
	State    string          `json:"state"`
	Holds    []dicomsvc.Hold `json:"holds,omitempty"` // each keeps it from being deleted
	Survives Survival        `json:"survives"`
	// Wanted is set while a pack was sealed to survive less than that, however many nodes are up: it is sealed anew when the ring can do better.
	Wanted    place.Survive   `json:"wanted,omitempty"`
	Instances int             `json:"instances"`
	Series    int             `json:"series"`
	Bytes     int64           `json:"bytes"`
	Versions  []VersionReport `json:"versions"`
	Packs     []PackReport    `json:"packs"`
}

// VersionReport is one version of one instance.
type VersionReport struct {
	SOPInstanceUID string   `json:"sop_instance_uid"`
	SOPClassUID    string   `json:"sop_class_uid"`
	TransferSyntax string   `json:"transfer_syntax_uid"`
	Digest         string   `json:"sha256"`
	Bytes          int64    `json:"bytes"`
	Served         bool     `json:"served"`
	Rejected       string   `json:"rejected,omitempty"` // why its instance is rejected
	State          string   `json:"state"`
	Holders        []string `json:"holders,omitempty"`
	Pack           string   `json:"pack,omitempty"`
}

// PackReport is one pack of a study.
type PackReport struct {
	Pack     place.PackID  `json:"pack"`
	Geometry string        `json:"geometry"`
	Bytes    int64         `json:"bytes"`
	Survives place.Survive `json:"survives"`
	Shards   []ShardReport `json:"shards"`
}

// ShardReport is one shard's place.
type ShardReport struct {
	Node string       `json:"node"`
	Site place.SiteID `json:"site"`
	Live bool         `json:"live"`
	// Removed: the node has left the ring for good.
	Removed bool `json:"removed,omitempty"`
}

// Study reports where a study's bytes are and what they survive now. Errors: dicomsvc.ErrNotFound.
func (n *Node) Study(ctx context.Context, uid string) (StudyReport, error) {
	r := StudyReport{Study: uid, State: "sealed", Versions: []VersionReport{}, Packs: []PackReport{}}
	study, err := n.archive.Study(ctx, uid)
	if err != nil {
		return r, err
	}
	r.Instances, r.Series, r.Bytes = study.Instances, study.Series, study.Bytes
	packs, data, err := n.packReports(ctx, study.Packs)
	if err != nil {
		return r, err
	}
	r.Packs = packs
	if r.Wanted, err = n.wantedBeyond(ctx, uid, study.Packs); err != nil {
		return r, err
	}
	for _, p := range packs {
		for _, s := range p.Shards {
			if !s.Live {
				r.State = "degraded"
			}
		}
	}
	for v, err := range n.archive.Versions(ctx, uid) {
		if err != nil {
			return r, err
		}
		r.Versions = append(r.Versions, n.versionReport(v))
		if v.State != catalog.VersionJournalled {
			continue
		}
		if s := n.assessor.CopiesSurvive(v.Holders); data == "" || !s.Meets(data) {
			data = s
		}
	}
	switch {
	case study.Spooled > 0:
		r.State = "spooled"
	case study.Unsealed > 0:
		r.State = "journalled"
	}
	if study.Instances == 0 {
		r.State = "rejected"
	}
	if r.Holds, err = n.archive.Holds(ctx, uid); err != nil {
		return r, err
	}
	r.Survives = n.assessor.RingSurvival(n.topo.placed(), n.voters())
	r.Survives.Data = data
	return r, nil
}

// wantedBeyond returns what the packs of a study shall survive if one of them was sealed to survive less, else nothing.
func (n *Node) wantedBeyond(ctx context.Context, study string, packs []place.PackID) (place.Survive, error) {
	want, err := n.archive.Wanted(ctx, study)
	if want == place.SurviveAuto {
		want = place.Best(n.topo.placed())
	}
	for _, id := range packs {
		p, perr := n.cat.Pack(ctx, id)
		if err = errors.Join(err, perr); err != nil {
			return "", err
		}
		if !place.Survives(p.Geometry, p.Placement, nil).Meets(want) {
			return want, nil
		}
	}
	return "", err
}

func (n *Node) packReports(ctx context.Context, ids []place.PackID) (out []PackReport, weakest place.Survive, err error) {
	out = []PackReport{}
	lost := place.Lost(n.topo.placed())
	for _, id := range ids {
		p, err := n.cat.Pack(ctx, id)
		if err != nil {
			return nil, "", err
		}
		report := PackReport{
			Pack: id, Geometry: p.Geometry.String(), Bytes: p.PlainBytes,
			Survives: place.Survives(p.Geometry, lost.Strike(p.Placement), n.topo.live),
		}
		for _, slot := range p.Placement {
			report.Shards = append(report.Shards, ShardReport{
				Node: n.label(slot.Node), Site: slot.Site, Live: n.topo.live(slot.Node) && !lost[slot.Disk], Removed: n.topo.removed(slot.Node),
			})
		}
		if weakest == "" || !report.Survives.Meets(weakest) {
			weakest = report.Survives
		}
		out = append(out, report)
	}
	return out, weakest, nil
}

func (n *Node) versionReport(v catalog.Located) VersionReport {
	in := v.Instance
	r := VersionReport{
		SOPInstanceUID: in.SOPInstanceUID, SOPClassUID: in.SOPClassUID, TransferSyntax: in.TransferSyntaxUID,
		Digest: fmt.Sprintf("%x", in.Digest), Bytes: in.Size, Served: v.Served, State: v.State.String(),
		Rejected: v.Rejected.String(),
	}
	for _, h := range v.Holders {
		r.Holders = append(r.Holders, n.label(h))
	}
	if !v.Pack.IsZero() {
		r.Pack = v.Pack.String()
	}
	return r
}

// VerifyReport is what `study verify` prints.
type VerifyReport struct {
	Study     string   `json:"study"`
	Instances int      `json:"instances"`
	Bytes     int64    `json:"bytes"`
	Good      int      `json:"good"`
	Faults    []string `json:"faults"`
}

// Verify reads every served instance of a study from where it is and compares its digest.
func (n *Node) Verify(ctx context.Context, p dicomsvc.Principal, uid string) (VerifyReport, error) {
	r := VerifyReport{Study: uid, Faults: []string{}}
	for in, err := range n.archive.Instances(ctx, p, dicomsvc.Selection{StudyInstanceUIDs: []string{uid}, Original: true}) {
		if err != nil {
			return r, err
		}
		r.Instances++
		r.Bytes += in.Size
		if err := n.verifyInstance(ctx, p, in); err != nil {
			r.Faults = append(r.Faults, fmt.Sprintf("instance %d of the study: %v", r.Instances, err))
			continue
		}
		r.Good++
	}
	if r.Instances == 0 {
		return r, dicomsvc.ErrNotFound
	}
	return r, nil
}

func (n *Node) verifyInstance(ctx context.Context, p dicomsvc.Principal, in *dicomsvc.Instance) (err error) {
	o, err := n.archive.Open(ctx, p, in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	_, err = o.WriteTo(io.Discard)
	return err
}

// freeBytes returns the free space of the file system that holds the node, 0 when it cannot be told.
func (c *core) freeBytes() int64 {
	u, err := c.env.FS.GetDiskUsage(c.cfg.Dir)
	if err != nil {
		return 0
	}
	return int64(u.AvailBytes)
}
