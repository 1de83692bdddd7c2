package safety

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// DrillReport is what a drill found: real studies were read as if some nodes had been lost, and compared with what was received.
type DrillReport struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// By is the node that read, Away are those thought away.
	By   string   `json:"by"`
	Away []string `json:"away"`
	// Asked is what was thought away as it was asked for, such as site=b.
	Asked     []string `json:"asked"`
	Scheduled bool     `json:"scheduled"`
	// Applied is the index of the catalog at its beginning.
	Applied   uint64          `json:"applied"`
	Studies   int             `json:"studies"`
	Instances int             `json:"instances"`
	Bytes     int64           `json:"bytes"`
	Took      config.Duration `json:"took"`
	// Good tells that everything was read and is as it was received; FailedStudies and FailedInstances are 0 then.
	Good            bool           `json:"good"`
	FailedStudies   int            `json:"failed_studies"`
	FailedInstances int            `json:"failed_instances"`
	Failures        []DrillFailure `json:"failures"` // the first failuresMax

	// SignedBy is the node whose signature was found good; Unsigned says what is wrong with it instead.
	SignedBy string `json:"signed_by,omitempty"`
	Unsigned string `json:"unsigned,omitempty"`
}

// DrillFailure is a study that survivors alone did not give back whole.
type DrillFailure struct {
	Study     string `json:"study"`
	Instances int    `json:"instances"`
	Why       string `json:"why"`
}

// DrillRequest says what is thought away and how many studies are read. Without sites and nodes it is the site whose last drill is
// the longest ago.
type DrillRequest struct {
	Sites   []string `json:"sites"`
	Nodes   []string `json:"nodes"`
	Studies int      `json:"studies"`
}

const (
	drillLabel      = "osteon drill 1" // what its signature is for
	drillStudiesMax = 100_000
	failuresMax     = 50
	failureWhyMax   = 300
	// sampleWholeMax is up to how many packs all studies are listed to choose from; beyond it packs are drawn by number.
	sampleWholeMax = 10_000
	// sampleTries bounds the draws for each study that is wanted: some packs are gone, some studies have several.
	sampleTries = 20
)

// DrillerConfig is the input of NewDriller.
type DrillerConfig struct {
	Member   *member.Member
	Schedule config.DrillConfig
	// ReadWithout reads and checks a study without the nodes for which away is true.
	ReadWithout func(ctx context.Context, study string, away func(place.NodeID) bool) (retrieve.Survivors, error)
}

// A Driller proves that real studies can be read without a site or a node. The catalog keeps its
// signed reports.
type Driller struct {
	view
	schedule    config.DrillConfig
	readWithout func(context.Context, string, func(place.NodeID) bool) (retrieve.Survivors, error)
}

// NewDriller returns a Driller. Call Run for the scheduled drills.
func NewDriller(cfg DrillerConfig) *Driller {
	return &Driller{view: viewOf(cfg.Member), schedule: cfg.Schedule, readWithout: cfg.ReadWithout}
}

// Drill reads studies chosen at random as if the named sites and nodes had been lost, and records what it found in the ring, signed by
// this node. Errors: ErrUsage; ring.ErrNoQuorum when it cannot be recorded.
func (dr *Driller) Drill(ctx context.Context, by catalog.Principal, req DrillRequest) (DrillReport, error) {
	return dr.drill(ctx, by, req, false)
}

func (dr *Driller) drill(ctx context.Context, by catalog.Principal, req DrillRequest, scheduled bool) (r DrillReport, err error) {
	if req.Studies < 1 || req.Studies > drillStudiesMax {
		return r, fmt.Errorf("%w: a drill can read 1 to %d studies, not %d", config.ErrUsage, drillStudiesMax, req.Studies)
	}
	if len(req.Sites)+len(req.Nodes) == 0 {
		if req, err = dr.nextDrill(ctx, req); err != nil {
			return r, err
		}
	}
	nodes := dr.topo.Placed()
	picked, err := pick(nodes, req.Sites, req.Nodes)
	if err != nil {
		return r, err
	}
	away := map[place.NodeID]bool{}
	r = DrillReport{At: dr.env.Now().UTC(), By: dr.id.Name, Scheduled: scheduled, Applied: dr.cat.Applied(), Away: []string{}, Asked: []string{}, Failures: []DrillFailure{}}
	for _, m := range nodes {
		if picked(m) {
			away[m.ID] = true
			r.Away = append(r.Away, m.Name)
		}
	}
	slices.Sort(r.Away)
	for _, s := range req.Sites {
		r.Asked = append(r.Asked, "site="+s)
	}
	for _, s := range req.Nodes {
		r.Asked = append(r.Asked, "node="+s)
	}
	studies, err := dr.sampleStudies(ctx, req.Studies)
	if err != nil {
		return r, err
	}
	for _, study := range studies {
		got, err := dr.readWithout(ctx, study, func(id place.NodeID) bool { return away[id] })
		if err != nil {
			return r, err
		}
		r.Studies++
		r.Instances += got.Versions
		r.Bytes += got.Bytes
		if got.Failed == 0 {
			continue
		}
		r.FailedStudies++
		r.FailedInstances += got.Failed
		if len(r.Failures) < failuresMax {
			why := strings.ToValidUTF8(got.Why.Error()[:min(len(got.Why.Error()), failureWhyMax)], "")
			r.Failures = append(r.Failures, DrillFailure{Study: study, Instances: got.Failed, Why: why})
		}
	}
	r.Good = r.FailedStudies == 0
	r.Took = config.Duration(dr.env.Now().Sub(r.At).Round(time.Millisecond))
	return dr.recordDrill(ctx, by, r)
}

// recordDrill signs the report and has the ring keep it.
func (dr *Driller) recordDrill(ctx context.Context, by catalog.Principal, r DrillReport) (DrillReport, error) {
	var id [16]byte // the time first, so that IDs are in its order
	binary.BigEndian.PutUint64(id[:], uint64(r.At.UnixMilli()))
	if _, err := io.ReadFull(dr.env.Rand, id[8:]); err != nil {
		return r, err
	}
	r.ID = fmt.Sprintf("%x", id)
	body, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	said, err := dr.member.Link().State(drillLabel, body)
	if err != nil {
		return r, err
	}
	r.SignedBy = dr.id.Name
	if err := dr.member.Do(ctx, by, catalog.PutDrill{ID: id, Body: said.Append(nil)}); err != nil {
		return r, fmt.Errorf("record the drill: %w", err)
	}
	dr.env.Log.Info("drill done", "without", strings.Join(r.Asked, ","), "studies", r.Studies, "instances", r.Instances, "bytes", r.Bytes,
		"failed", r.FailedInstances, "ms", time.Duration(r.Took).Milliseconds())
	return r, nil
}

// Drills returns the recorded drills, the latest first. It checks the signature of each report.
func (dr *Driller) Drills(ctx context.Context) ([]DrillReport, error) {
	list := []DrillReport{}
	for rec, err := range dr.cat.Drills(ctx) {
		if err != nil {
			return nil, err
		}
		list = append(list, dr.readDrill(rec))
	}
	slices.Reverse(list)
	return list, nil
}

// readDrill decodes and checks a record. What is wrong with it is said in the report.
func (dr *Driller) readDrill(rec catalog.Record) DrillReport {
	var r DrillReport
	said, err := link.ParseStatement(rec.Body)
	if err == nil {
		err = json.Unmarshal(said.Body, &r)
	}
	if err != nil {
		return DrillReport{ID: fmt.Sprintf("%x", rec.ID), At: rec.At, Unsigned: err.Error()}
	}
	r.SignedBy, r.Unsigned = "", ""
	peer, err := dr.member.Link().Check(drillLabel, said, r.At)
	switch {
	case err != nil:
		r.Unsigned = err.Error()
	case r.ID != fmt.Sprintf("%x", rec.ID):
		r.Unsigned = "the report was signed for another drill"
	default:
		r.SignedBy = dr.topo.Label(peer.Node)
	}
	return r
}

// nextDrill thinks away the site whose last drill is the longest ago, or a node where there is only one site.
func (dr *Driller) nextDrill(ctx context.Context, req DrillRequest) (DrillRequest, error) {
	drills, err := dr.Drills(ctx)
	if err != nil {
		return req, err
	}
	last := func(asked string) time.Time {
		for _, d := range drills {
			if slices.Equal(d.Asked, []string{asked}) {
				return d.At
			}
		}
		return time.Time{}
	}
	sites, names := map[string]bool{}, []string{}
	for _, m := range DataNodes(dr.topo.Placed()) {
		sites[string(m.Site)] = true
		names = append(names, "node="+m.Name)
	}
	if len(names) < 2 {
		return req, fmt.Errorf("%w: a drill needs at least two data nodes; add a node first", config.ErrUsage)
	}
	if len(sites) > 1 {
		names = names[:0]
		for s := range sites {
			names = append(names, "site="+s)
		}
	}
	next := slices.MinFunc(names, func(a, b string) int { return cmp.Or(last(a).Compare(last(b)), cmp.Compare(a, b)) })
	if site, ok := strings.CutPrefix(next, "site="); ok {
		req.Sites = []string{site}
	} else {
		req.Nodes = []string{strings.TrimPrefix(next, "node=")}
	}
	return req, nil
}

// sampleStudies chooses up to count studies at random, from packs and from what is not sealed yet.
func (dr *Driller) sampleStudies(ctx context.Context, count int) ([]string, error) {
	var seed [16]byte
	if _, err := io.ReadFull(dr.env.Rand, seed[:]); err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(binary.LittleEndian.Uint64(seed[:8]), binary.LittleEndian.Uint64(seed[8:])))
	last, err := dr.cat.LastPack(ctx)
	if err != nil {
		return nil, err
	}
	due, err := dr.cat.Unsealed(ctx)
	if err != nil {
		return nil, err
	}
	var studies []string
	for _, d := range due {
		studies = append(studies, d.Study)
	}
	if last <= sampleWholeMax {
		for p, err := range dr.cat.AllPacks(ctx) {
			if err != nil {
				return nil, err
			}
			studies = append(studies, p.Study)
		}
		slices.Sort(studies)
		studies = slices.Compact(studies)
		random.Shuffle(len(studies), func(i, j int) { studies[i], studies[j] = studies[j], studies[i] })
		return studies[:min(count, len(studies))], nil
	}
	chosen := map[string]bool{}
	total := uint64(last) + uint64(len(due))
	for tries := 0; len(chosen) < count && tries < count*sampleTries; tries++ {
		draw := random.Uint64N(total)
		if draw >= uint64(last) {
			chosen[due[draw-uint64(last)].Study] = true
			continue
		}
		want := uint32(draw) + 1
		p, err := dr.cat.PackNumbered(ctx, want)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
		if err == nil && p.Number == want { // else that pack is gone, and its neighbour must not be likelier than others
			chosen[p.Study] = true
		}
	}
	studies = studies[:0]
	for s := range chosen {
		studies = append(studies, s)
	}
	slices.Sort(studies)
	return studies, nil
}
