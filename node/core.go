package node

import (
	"context"
	"sync/atomic"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/local"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// core lets the jobs that are still in this package reach the member.
type core struct {
	mem      *member.Member
	cfg      Config
	env      Env
	id       identity // as of the start
	vault    *vault.Vault
	link     *link.Link
	cat      *catalog.Catalog
	local    *local.DB
	ring     *ring.Ring
	topo     coreTopology
	caughtUp struct{ Load func() bool }
	started  time.Time

	archived atomic.Pointer[dicomsvc.Archive] // nil until the archive is open
}

func coreOf(m *member.Member, cfg Config) *core {
	c := &core{
		mem: m, cfg: cfg, env: m.Env(), id: m.Identity(), vault: m.Vault(), link: m.Link(), cat: m.Catalog(),
		local: m.Local(), ring: m.Ring(), topo: coreTopology{m.Topology()}, started: m.Started(),
	}
	c.caughtUp.Load = m.CaughtUp
	return c
}

func rootKeyPath(cfg Config, env Env) string { return member.RootKeyPath(env.FS, cfg.Dir) }

type coreTopology struct{ *member.Topology }

func (t coreTopology) placed() []place.Node                    { return t.Placed() }
func (t coreTopology) nodes() []catalog.Node                   { return t.Nodes() }
func (t coreTopology) duty(id place.NodeID) catalog.DutyRecord { return t.Duty(id) }
func (t coreTopology) pauses() []catalog.Pause                 { return t.Pauses() }
func (t coreTopology) live(id place.NodeID) bool               { return t.Live(id) }
func (t coreTopology) removed(id place.NodeID) bool            { return t.Removed(id) }
func (t coreTopology) name(id place.NodeID) string             { return t.Name(id) }
func (t coreTopology) refresh(ctx context.Context)             { t.Refresh(ctx) }
func (c *core) path(parts ...string) string                    { return c.mem.Path(parts...) }
func (c *core) system() catalog.Principal                      { return c.mem.System() }
func (c *core) do(ctx context.Context, commands ...catalog.Command) error {
	return c.mem.Do(ctx, c.mem.System(), commands...)
}
func (c *core) changeIdentity(change func(*identity)) error { return c.mem.ChangeIdentity(change) }
func (c *core) disks() []diskEntry                          { return c.mem.Disks() }
func (c *core) changeDisk(disk place.DiskID, change func(*diskEntry)) error {
	return c.mem.ChangeDisk(disk, change)
}
func (c *core) others() []place.NodeID                   { return c.mem.Others() }
func (c *core) voters() map[place.NodeID]bool            { return c.mem.Voters() }
func (c *core) label(id place.NodeID) string             { return c.mem.Topology().Label(id) }
func (c *core) member(name string) (catalog.Node, error) { return c.mem.Topology().Find(name) }
func (c *core) fresh(ctx context.Context) error          { return c.mem.CatchUp(ctx) }
func (c *core) hear(ctx context.Context)                 { c.mem.TryCatchUp(ctx) }
func (c *core) applyCommitted(ctx context.Context) error { return c.mem.CatchUpIfLed(ctx) }
func (c *core) awaitQuorum(ctx context.Context) error    { return c.mem.CheckQuorum(ctx) }
func (c *core) seeAll(ctx context.Context) error         { return c.mem.CatchUpTopology(ctx) }
func (c *core) gather(ctx context.Context, study string, hurried bool) bool {
	return c.mem.Gatherer().Gather(ctx, study, hurried)
}
func (c *core) askLive(ctx context.Context, q peerRequest, _ func() bool, take func([]byte)) {
	c.mem.Gatherer().AskLive(ctx, q, take)
}
func (c *core) askClocks(ctx context.Context, peers []place.Node) []peerClock {
	return c.mem.Clocks().Ask(ctx, peers)
}
func (c *core) middleTime(ctx context.Context) (time.Time, error) { return c.mem.Clocks().Median(ctx) }
func (c *core) clockIsBehind() bool                               { return c.mem.Clocks().IsBehind() }
func (c *core) tellClock(ctx context.Context) error               { return c.mem.Clocks().Report(ctx) }
func (c *core) replicas() (Replicas, error)                       { return c.mem.Replicas() }
