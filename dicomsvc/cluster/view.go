package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Config is what a View needs. Catalog, Topology and Now are required.
type Config struct {
	Self    place.NodeID
	Catalog *catalog.Catalog
	// Topology returns the ring's data nodes, this one included.
	Topology func() []place.Node
	// Settled reports whether Topology has caught up with the ring since the start. nil: always.
	Settled func() bool
	// Tenure ends, with a cause, when the node learns that the ring went on without it. It may be nil.
	Tenure context.Context
	// Following reports whether the node still brings its data into a recovered ring. nil: never.
	Following func() bool
	// Leads reports whether this node is the ring's leader. nil: never.
	Leads   func() bool
	Barrier Barrier
	// Gather waits until the local catalog has the instances of a study that other nodes have
	// acknowledged; an empty study means all studies. A hurried caller does not wait for silent
	// nodes. Gather reports whether all nodes answered. nil: there are no other nodes.
	Gather func(ctx context.Context, study string, hurried bool) (all bool)
	// Hear implements View.Hear. nil: there are no other nodes.
	Hear func(ctx context.Context, study string, isRecent bool) Hearing
	// Lag returns for how long this node may have missed the ring's decisions. nil: it misses none.
	Lag func() time.Duration
	// Survive returns the failure that new packs must survive. SurviveRules returns the exceptions
	// for classes of studies, and may be nil.
	Survive      func() place.Survive
	SurviveRules func() []setting.SurviveRule
	// RingTime returns the time by most nodes' clocks. nil: Now.
	RingTime func(context.Context) (time.Time, error)
	Now      func() time.Time
	// Jobs is the node's registry of jobs. nil: the View has one of its own.
	Jobs *Jobs
	// Issuer is the issuer of the Patient IDs that name none.
	Issuer string
}

// A View is the ring as this node sees it. It has the methods of its Barrier, and is safe for
// concurrent use.
type View struct {
	barrier
	cfg     Config
	records *record.Store
	demand  *measuredDemand
}

// barrier lets View embed a Barrier without exporting the field.
type barrier = Barrier

// New returns a View.
func New(cfg Config) *View {
	if cfg.Jobs == nil {
		cfg.Jobs = NewJobs(cfg.Self.String(), cfg.Now, nil)
	}
	v := &View{barrier: cfg.Barrier, cfg: cfg, demand: new(measuredDemand)}
	v.records = record.NewStore(record.Config{Catalog: cfg.Catalog, Ring: v, Issuer: cfg.Issuer, Now: orStill(cfg.Now)})
	return v
}

// Self returns the ID of this node.
func (v *View) Self() place.NodeID { return v.cfg.Self }

// Nodes returns the ring's data nodes, this one included. The caller must not change the slice.
// The list includes vacant places, whose nodes will not return.
func (v *View) Nodes() []place.Node { return v.cfg.Topology() }

// Settled reports whether Nodes has caught up with the ring since this node started. Until then,
// live nodes may appear to be down, and no data may be placed or moved.
func (v *View) Settled() bool { return v.cfg.Settled == nil || v.cfg.Settled() }

// Restoring reports whether a restore in place is under way. The catalog may then be older than the
// disks, so nothing may be deleted, moved, resealed, promised or sent.
func (v *View) Restoring() bool { return v.cfg.Catalog.Restoring() }

// Leads reports whether this node is the ring's leader.
func (v *View) Leads() bool { return v.cfg.Leads != nil && v.cfg.Leads() }

// IsLive reports whether a node is up.
func (v *View) IsLive(id place.NodeID) bool {
	return slices.ContainsFunc(v.Nodes(), func(n place.Node) bool { return n.ID == id && n.Live })
}

// Owns reports whether this node should run a task that any node could run. The owner is preferred
// while that node is up, and otherwise the first live node by rendezvous hashing. Two nodes can
// disagree for a moment, so a task that must run only once also needs a record in the catalog.
func (v *View) Owns(task string, preferred place.NodeID) bool {
	var live []place.NodeID
	for _, n := range v.Nodes() {
		if n.Live && n.Data {
			if n.ID == preferred {
				return preferred == v.cfg.Self
			}
			live = append(live, n.ID)
		}
	}
	order := place.Rendezvous([]byte(task), live)
	return len(order) > 0 && order[0] == v.cfg.Self
}

// Time returns the time by most nodes' clocks, or an error if too few nodes answer or the clocks
// have jumped. Use it for decisions that cannot be undone.
func (v *View) Time(ctx context.Context) (time.Time, error) {
	if v.cfg.RingTime == nil {
		return v.cfg.Now(), nil
	}
	return v.cfg.RingTime(ctx)
}

// AsSystem returns the principal for decisions that the archive makes itself, such as expiry.
func (v *View) AsSystem() catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalSystem, Node: v.cfg.Self}
}

// AsNode returns the principal for this node's bookkeeping, such as recording a pack.
func (v *View) AsNode() catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalNode, Node: v.cfg.Self}
}

// Propose proposes a command as this node and waits until the local catalog has applied it. If the
// catalog refused the command, Propose returns the refusal.
func (v *View) Propose(ctx context.Context, c catalog.Command) error {
	return v.ProposeAs(ctx, v.AsNode(), c)
}

// ProposeAs is Propose on behalf of a caller.
func (v *View) ProposeAs(ctx context.Context, by catalog.Principal, c catalog.Command) error {
	results, index, err := v.cfg.Catalog.Do(ctx, by, c)
	if err != nil {
		return err
	}
	return cmp.Or(v.cfg.Catalog.WaitApplied(ctx, index), results[0].Err())
}
