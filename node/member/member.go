package member

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/clock"
	"osteon/node/rootkey"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/local"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// A Member is this node as a member of its ring. It is safe for concurrent use.
type Member struct {
	cfg  settings
	env  config.Env
	self Self
	jobs *cluster.Jobs
	root *rootkey.Keeper

	// These are set while the member opens, and do not change afterwards.
	lock       io.Closer // of the directory
	vault      *vault.Vault
	link       *link.Link
	cat        *catalog.Catalog
	local      *local.DB
	ring       *ring.Ring
	topo       *Topology
	started    time.Time
	onReplayed bool // cat is the temporary catalog that replayed made

	lastEdition atomic.Pointer[editionRead]

	former    []uint64 // the ring epochs of the catalogs in FormerDir
	following atomic.Bool

	tenure    tenure
	standing  standing
	fence     fence
	votes     votes
	returns   returns
	renewer   renewer
	trust     trust
	admission admission
	comparer  comparer
	clocks    Clocks
	gatherer  Gatherer
	lag       lag
	handlers  handlers

	catchUpKeys     func(context.Context) bool // see Run
	caughtUp        atomic.Bool
	livenessChanged chan struct{} // wakes topologyLoop; cap 1
	refused         chan error    // why standingLoop ended; cap 1

	mu sync.Mutex
	id Identity // its fields that are also in Self may be read without mu
}

// settings is the part of the configuration that a Member keeps.
type settings struct {
	Dir     string
	Link    config.LinkConfig
	Catalog config.CatalogConfig
	// AckSingle is set if an image may have one holder only.
	AckSingle bool
}

// newMember returns a member with nothing opened yet.
func newMember(cfg config.Config, env config.Env) *Member {
	clocks := Clocks{clock: clock.New(env.Now), saving: make(chan struct{}, 1)}
	env.Now = clocks.clock.Now
	m := &Member{
		cfg: settings{Dir: cfg.Dir, Link: cfg.Link, Catalog: cfg.Catalog, AckSingle: cfg.Ack.Single}, env: env, clocks: clocks,
		jobs:            cluster.NewJobs(cfg.Dir+cfg.Link.Advertise, env.Now, env.Log),
		root:            rootkey.New(cfg.RootKey, env),
		livenessChanged: make(chan struct{}, 1), refused: make(chan error, 1),
	}
	m.standing = standing{
		m: m, vouched: map[place.NodeID]bool{}, known: map[place.NodeID]memory{},
		dirty: map[place.NodeID]bool{}, callers: map[place.NodeID]string{}, rounds: map[place.NodeID]uint64{},
	}
	m.tenure.m = m
	m.tenure.ctx, m.tenure.end = context.WithCancelCause(context.Background())
	m.fence = fence{m: m, broken: make(chan error, 1)}
	m.votes.m, m.returns.m, m.renewer.m, m.admission.m = m, m, m, m
	m.comparer.m, m.clocks.m, m.gatherer.m, m.trust.m = m, m, m, m
	return m
}

// Self returns who this node is.
func (m *Member) Self() Self { return m.self }

// Env returns the seams that the node was opened with. Its Now gives the time of most nodes.
func (m *Member) Env() config.Env { return m.env }

// Jobs returns the registry of the node's background jobs.
func (m *Member) Jobs() *cluster.Jobs { return m.jobs }

// Dir returns the node's directory.
func (m *Member) Dir() string { return m.cfg.Dir }

// Path returns a path in the node's directory.
func (m *Member) Path(parts ...string) string {
	return m.env.FS.PathJoin(append([]string{m.cfg.Dir}, parts...)...)
}

// Started returns when the member was opened.
func (m *Member) Started() time.Time { return m.started }

// Catalog returns the node's replica of the catalog.
func (m *Member) Catalog() *catalog.Catalog { return m.cat }

// Ring returns the node's part in Raft.
func (m *Member) Ring() *ring.Ring { return m.ring }

// Link returns the connections to the other nodes.
func (m *Member) Link() *link.Link { return m.link }

// Vault returns the node's keys.
func (m *Member) Vault() *vault.Vault { return m.vault }

// Local returns the node's own index, which is not replicated.
func (m *Member) Local() *local.DB { return m.local }

// Topology returns the ring as this node sees it.
func (m *Member) Topology() *Topology { return m.topo }

// Clocks returns the comparison of the members' clocks.
func (m *Member) Clocks() *Clocks { return &m.clocks }

// Gatherer returns the member's Gatherer.
func (m *Member) Gatherer() *Gatherer { return &m.gatherer }

// System returns the principal for the ring's own background work. An operation that a person
// starts uses that person's principal.
func (m *Member) System() catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalSystem, Node: m.self.Node}
}

// Do proposes commands on behalf of by, and waits until the local catalog has applied them. It
// returns the first refusal as an error.
func (m *Member) Do(ctx context.Context, by catalog.Principal, commands ...catalog.Command) error {
	results, index, err := m.cat.Do(ctx, by, commands...)
	if err != nil {
		return err
	}
	for _, r := range results {
		if err := r.Err(); err != nil {
			return err
		}
	}
	return m.cat.WaitApplied(ctx, index)
}
