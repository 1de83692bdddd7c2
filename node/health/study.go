package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// StudyReport is what `study show` prints.
type StudyReport struct {
	Study string `json:"study"`
	// State is journalled, spooled, sealed or degraded; rejected when nothing of the study is shown.
	State    string          `json:"state"`
	Holds    []curate.Hold   `json:"holds,omitempty"` // each keeps it from being deleted
	Survives safety.Survival `json:"survives"`
	// Wanted is set while a pack was sealed to survive less than that, however many nodes are up: it is sealed anew when the ring can do better.
	Wanted    place.Survive   `json:"wanted,omitempty"`
	Instances int             `json:"instances"`
	Series    int             `json:"series"`
	Bytes     int64           `json:"bytes"`
	Versions  []VersionReport `json:"versions"`
	Packs     []PackReport    `json:"packs"`
	// DeletedOn is when a deletion that waits takes effect.
	DeletedOn time.Time `json:"deleted_on,omitzero"`
	// Missing counts the announced images that have not arrived. Resent is set if other versions wait.
	Missing int  `json:"missing,omitempty"`
	Resent  bool `json:"resent,omitempty"`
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
	// StoredBytes is Bytes after compression, without parity.
	StoredBytes int64 `json:"stored_bytes"`
}

// ShardReport is one shard's place.
type ShardReport struct {
	Node string       `json:"node"`
	Site place.SiteID `json:"site"`
	Live bool         `json:"live"`
	// Removed: the node has left the ring for good.
	Removed bool `json:"removed,omitempty"`
}

// Study reports where a study is stored and which losses it survives now. Errors:
// status.ErrNotFound.
func (rep *Reporter) Study(ctx context.Context, uid string) (StudyReport, error) {
	r := StudyReport{Study: uid, State: "sealed", Versions: []VersionReport{}, Packs: []PackReport{}}
	now, done, err := rep.cfg.Backlog.SnapshotOf(ctx, backlog.AboutStudy(uid)) // a job may replace a pack
	if err != nil {
		return r, err
	}
	defer done()
	study, err := now.Study(ctx, uid)
	if status.IsNotFound(err) {
		return r, status.ErrNoStudy
	} else if err != nil {
		return r, err
	}
	r.Instances, r.Series, r.Bytes = study.Instances, study.Series, study.Bytes
	packs, data, err := rep.packReports(ctx, now, study.Packs)
	if err != nil {
		return r, err
	}
	r.Packs = packs
	if r.Wanted, err = rep.wantedBeyond(ctx, now, uid, study.Packs); err != nil {
		return r, err
	}
	for _, p := range packs {
		for _, s := range p.Shards {
			if !s.Live {
				r.State = "degraded"
			}
		}
	}
	for v, err := range now.Versions(ctx, uid, "") {
		if err != nil {
			return r, err
		}
		r.Versions = append(r.Versions, rep.versionReport(v))
		if v.State != catalog.VersionJournalled {
			continue
		}
		if s := rep.cfg.Assessor.CopiesSurvive(v.Holders); data == "" || !s.Meets(data) {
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
	if r.Holds, err = rep.cfg.Holds(ctx, uid); err != nil {
		return r, err
	}
	r.Survives = rep.cfg.Assessor.RingSurvival(rep.topo.Placed(), rep.member.Voters())
	r.Survives.Data = data
	return r, nil
}

// wantedBeyond returns what the packs of a study shall survive if one of them was sealed to survive less, else nothing.
func (rep *Reporter) wantedBeyond(ctx context.Context, now *catalog.Reader, study string, packs []place.PackID) (place.Survive, error) {
	want, err := rep.cfg.Ring.Wanted(ctx, study)
	if want == place.SurviveAuto {
		want = place.Best(rep.topo.Placed())
	}
	for _, id := range packs {
		p, perr := now.Pack(ctx, id)
		if err = errors.Join(err, perr); err != nil {
			return "", err
		}
		if !place.Survives(p.Geometry, p.Placement, nil).Meets(want) {
			return want, nil
		}
	}
	return "", err
}

func (rep *Reporter) packReports(ctx context.Context, now *catalog.Reader, ids []place.PackID) (out []PackReport, weakest place.Survive, err error) {
	out = []PackReport{}
	lost := place.Lost(rep.topo.Placed())
	for _, id := range ids {
		p, err := now.Pack(ctx, id)
		if err != nil {
			return nil, "", err
		}
		report := PackReport{
			Pack: id, Geometry: p.Geometry.String(), Bytes: p.ReceivedBytes(), StoredBytes: p.PlainBytes,
			Survives: place.Survives(p.Geometry, lost.Strike(p.Placement), rep.topo.Live),
		}
		if rep.cfg.Scrubber.IsUnrepairable(p) {
			report.Survives = place.SurviveLost
		}
		for _, slot := range p.Placement {
			report.Shards = append(report.Shards, ShardReport{
				Node: rep.topo.Label(slot.Node), Site: slot.Site, Live: rep.topo.Live(slot.Node) && !lost[slot.Disk], Removed: rep.topo.Removed(slot.Node),
			})
		}
		if weakest == "" || !report.Survives.Meets(weakest) {
			weakest = report.Survives
		}
		out = append(out, report)
	}
	return out, weakest, nil
}

func (rep *Reporter) versionReport(v catalog.Located) VersionReport {
	in := v.Instance
	r := VersionReport{
		SOPInstanceUID: in.SOPInstanceUID, SOPClassUID: in.SOPClassUID, TransferSyntax: in.TransferSyntaxUID,
		Digest: fmt.Sprintf("%x", in.Digest), Bytes: in.Size, Served: v.Served, State: v.State.String(),
		Rejected: v.Rejected.String(),
	}
	for _, h := range v.Holders {
		r.Holders = append(r.Holders, rep.topo.Label(h))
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
	// Verdict says if the instances were only a part of the study. It travels in the HTTP header.
	Verdict verdict.Verdict `json:"-"`
}

// Verify reads every served instance of a study from where it is and compares its digest.
func (rep *Reporter) Verify(ctx context.Context, p catalog.Principal, uid string) (VerifyReport, error) {
	r := VerifyReport{Study: uid, Faults: []string{}}
	for in, err := range verdict.Into(&r.Verdict, rep.cfg.Instances(ctx, p, query.Selection{StudyInstanceUIDs: []string{uid}, Original: true})) {
		if err != nil {
			return r, err
		}
		r.Instances++
		r.Bytes += in.Size
		if err := rep.verifyInstance(ctx, p, in); err != nil {
			r.Faults = append(r.Faults, fmt.Sprintf("instance %d of the study: %v", r.Instances, err))
			continue
		}
		r.Good++
	}
	if r.Instances == 0 {
		return r, fmt.Errorf("%w, or it has no visible instances", status.ErrNoStudy)
	}
	return r, nil
}

func (rep *Reporter) verifyInstance(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (err error) {
	o, err := rep.cfg.Open(retrieve.Uncached(ctx), p, in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	o.RequireHash()
	_, err = o.WriteTo(io.Discard)
	return err
}
