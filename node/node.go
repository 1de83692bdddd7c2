// Package node composes one Osteon node: it opens what a directory holds, serves DIMSE, HTTP, the link and
// the admin socket until told to stop, keeps the ring's membership in order, and founds or joins rings.
//
// Its doors are Init, Join, Open with Node.Serve, and Dial for the command line. It is the only package
// that knows every layer, Prometheus and memberlist; it decides nothing about DICOM or storage itself.
//
//	n, err := node.Open(cfg, node.Env{})
//	if err != nil { ... }
//	err = n.Serve(ctx) // drains and closes when ctx ends
package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/auth"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/keys"
	"osteon/node/listen"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/ring"
)

// Node is one opened node. Serve runs it; it is closed when Serve returns.
type Node struct {
	*core
	archive     *dicomsvc.Archive
	registry    *auth.Registry
	policy      *safety.Policy
	assessor    *safety.Assessor
	driller     *safety.Driller
	duties      *safety.Duties
	diskManager *disks.Manager
	health      *health.Reporter
	users       *auth.Users
	dialer      *auth.Dialer
	dimseCert   *auth.KeyPair  // nil: none is configured
	copyTo      *bucket.Bucket // nil: there is no off-ring copy
	keys        *keys.Keeper
	presence    *member.Presence

	api     *admin.Server
	servers *listen.Servers
	wait    sync.WaitGroup
}

// Open opens the node that cfg.Dir holds: keys, catalog, Raft, journal and shards; its listeners begin with
// Serve. Errors: ErrNoNode when the directory holds none.
func Open(cfg Config, env Env) (n *Node, err error) {
	for range opensMax {
		if n, err = open(cfg, env); !errors.Is(err, ErrReopen) {
			break
		}
	}
	return n, err
}

// opensMax bounds how often one Open tries, each time without one more damaged part.
const opensMax = 3

func open(cfg Config, env Env) (*Node, error) {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	env = env.Filled()
	if err := member.CheckFinished(cfg, env); err != nil {
		return nil, err
	}
	if err := disks.Check(cfg.Dir, env); err != nil {
		return nil, err
	}
	m, err := member.Open(cfg, env)
	if err != nil {
		return nil, err
	}
	c := coreOf(m, cfg)
	n := &Node{core: c, registry: auth.NewRegistry(registryConfig(cfg, env, c.cat))}
	n.openSafety()
	n.keys = keys.New(m, keys.Config{
		RenewJournal: func(ctx context.Context, before uint32) (int, error) {
			return n.archive.Backlog().RenewJournal(ctx, before)
		},
		CopyRemains: func(ctx context.Context, studies [][32]byte) ([]dicomsvc.CopyRemains, error) {
			return n.archive.Offsite().Remains(ctx, studies)
		},
		Store: func() *erasure.Store { return n.archive.Store() },
	})
	n.presence = member.NewPresence(m, member.Announced{
		DIMSE: func() string { return n.servers.DIMSEAddress() }, HTTP: func() string { return n.servers.HTTPAddress() },
		Free: n.diskManager.Room, FreeByDisk: n.diskManager.Rooms,
	})
	if err := n.openAuth(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	if err := n.keys.OpenJournal(n.openArchive); err != nil {
		return nil, errors.Join(m.Mend(err), m.Close())
	}
	n.duties = safety.NewDuties(safety.DutiesConfig{Assessor: n.assessor, Journal: n.archive.Backlog(), Seal: n.archive.Sealer().SealNow})
	if err := n.openServers(); err != nil {
		return nil, errors.Join(err, n.archive.Close(), m.Close())
	}
	return n, nil
}

func (n *Node) openArchive(destroyed uint32) (err error) {
	if n.copyTo, err = openCopy(&n.cfg.Copy, n.env); err != nil {
		return err
	}
	n.archive, err = dicomsvc.Open(dicomsvc.Config{
		Ring: n.id.Ring, Self: n.id.Node, Catalog: n.cat, Vault: n.vault,
		Store:    func(cb dicomsvc.Callbacks) (*erasure.Store, error) { return n.openStore(cb, destroyed) },
		Topology: n.topo.placed, Settled: n.caughtUp.Load, Survive: n.policy.Survive, SurviveRules: n.policy.Rules, Retention: n.policy.Retention, RingTime: n.mem.Clocks().Median, Leads: n.ring.IsLeader, CatchUp: n.mem.CatchUpIfLed, Gather: n.mem.Gatherer().Gather, GatherHeld: n.mem.Gatherer().GatherHeld,
		CommitFloor: func() place.Survive { return n.policy.Floor(n.topo.placed()) }, Call: n.call, Send: n.send, AETitle: n.cfg.DIMSE.AET, LocalTime: n.localTime,
		Catalogued: n.cfg.Ack.Policy == "catalogued", Policy: dicomsvc.Policy{Allow: n.registry.Allow, Quality: n.registry.SeesRejected},
		Directory: dicomsvc.Directory{AE: n.registry.AE, All: n.registry.AEs, View: n.registry.View},
		Seal: dicomsvc.SealPolicy{
			Quiet: time.Duration(n.cfg.Seal.Quiet), Old: time.Duration(n.cfg.Seal.Old), Bytes: n.cfg.Seal.Bytes,
			Anew: time.Duration(n.cfg.Seal.Anew),
		},
		Repair: n.repairPolicy(),
		Scrub:  scrubPolicy(&n.cfg), Local: n.local, Copy: n.copyPolicy(),
		Now: n.env.Now, Rand: n.env.Rand, Log: n.env.Log,
	})
	if err != nil {
		return fmt.Errorf("open archive: %w", err)
	}
	n.archived.Store(n.archive)
	answerFromArchive(n.mem, n.archive)
	if n.id.Witness { // it votes and keeps nothing
		n.archive.Backlog().Retire()
	}
	return nil
}

func (n *Node) openStore(cb dicomsvc.Callbacks, destroyed uint32) (*erasure.Store, error) {
	store, err := erasure.Open(erasure.Config{
		FS: n.env.FS, Dir: n.cfg.Dir, Ring: n.id.Ring, Self: n.id.Node, Site: n.id.Site, Disk: n.id.Disk,
		Vault: n.vault, Destroyed: destroyed, Mesh: n.link, Shards: n.local,
		Ack: erasure.Ack{
			Wait: time.Duration(n.cfg.Ack.Wait), Degraded: erasure.Degraded(n.cfg.Ack.Degraded), Single: n.cfg.Ack.Single,
		},
		Journal:  erasure.JournalLimits{SegmentBytes: n.cfg.Journal.SegmentBytes, HotBytes: n.cfg.Journal.HotBytes, HotInstances: n.cfg.Journal.HotInstances, HotAge: time.Duration(n.cfg.Journal.HotAge)},
		Topology: n.topo.placed, Settled: n.caughtUp.Load,
		Held: func(key journal.Key, note []byte, from place.NodeID) {
			cb.Held([32]byte(key), note, from)
		},
		BadShard: cb.BadShard, Damaged: cb.Damaged, Arrived: cb.Arrived,
		DiskFailed: func(place.DiskID, error) { n.diskManager.Wake() },
		Now:        n.env.Now, Rand: n.env.Rand, Log: n.env.Log,
	})
	if err != nil {
		return nil, err
	}
	if err := n.diskManager.Use(store); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

const (
	// deadDiskPatience is how long a node waits for its own orderly end after its disk stopped to answer.
	deadDiskPatience = 5 * time.Second
)

// Serve runs the node until ctx ends, then drains: leadership is handed over, new associations and
// requests are refused while open ones finish, and everything is closed. It returns nil after an orderly
// stop, and ErrReopen when it stopped in order to begin anew with a damaged or outdated part of its directory: see Run.
func (n *Node) Serve(ctx context.Context) error {
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	failed := make(chan error, 1)
	if err := n.presence.Start(); err != nil {
		n.env.Log.Error("gossip not started", "err", err)
	}
	n.archive.Run(run)
	n.spawn(func() { n.mem.Run(run, n.keys.CatchUp) })
	for _, loop := range []func(context.Context){n.presence.Run, n.duties.Run,
		n.driller.Run, n.diskManager.Run, n.keys.Run, n.assessor.Run} {
		n.spawn(func() { loop(run) })
	}
	front, stopFront := context.WithCancel(run)
	defer stopFront()
	n.servers.Start(front, failed)
	n.env.Log.Info("node serving", "node", n.id.Node, "name", n.id.Name, "site", n.id.Site,
		"dimse", n.servers.DIMSEAddress(), "callers", n.registry.Callers(), "http", n.servers.HTTPAddress(), "link", n.link.Addr().String())
	err := n.mem.AwaitEnd(ctx, failed)
	windDown := func() error { return n.windDown(ctx, stopFront, cancel) }
	if !errors.Is(err, ring.ErrDisk) {
		return errors.Join(err, windDown())
	}
	closed := make(chan error, 1)
	go func() { closed <- windDown() }() // ends when the disk answers again; else the process ends over it
	select {
	case cerr := <-closed:
		return errors.Join(err, cerr)
	case <-time.After(deadDiskPatience):
		return fmt.Errorf("%w; nothing was closed in order, because the disk does not answer", err)
	}
}

// windDown ends what Serve began: the front doors first, then the background work, then what is open.
func (n *Node) windDown(ctx context.Context, stopFront, stopWork func()) error {
	n.env.Log.Info("node draining")
	stopFront() // closes the DIMSE listener; what is open goes on
	n.mem.HandOver(ctx)
	n.servers.Shutdown()
	n.archive.Backlog().Drain()
	n.mem.HandOver(ctx) // it may have been elected again
	n.presence.Stop()
	stopWork()
	n.wait.Wait()
	err := n.archive.Close()
	return errors.Join(err, n.mem.Close())
}

func (n *Node) spawn(f func()) {
	n.wait.Add(1)
	go func() { // Serve waits for it; its context ends it
		defer n.wait.Done()
		f()
	}()
}

// Ready returns nil when the node follows a leader, its catalog has caught up and it takes stores, else why not.
func (n *Node) Ready() error {
	if err := n.mem.CheckStanding(); err != nil {
		return err
	}
	if n.keys.IsOutdated() {
		return errors.New("this node's keys are from an old backup, and the other nodes have destroyed them; it cannot seal studies until it gets the current keys; check that another node is reachable")
	}
	if !n.caughtUp.Load() {
		return fmt.Errorf("catching up: applied %d of %d log entries; wait for it to finish", n.cat.Applied(), n.ring.CommitIndex())
	}
	if n.keys.IsReturning() {
		return errors.New("destroying old keys, because studies were erased while this node was down; wait for it to finish")
	}
	if n.id.Witness {
		return nil
	}
	return n.storing()
}

// storing returns nil when the node takes stores, with a quorum or without, else why not.
func (n *Node) storing() error {
	if err := n.archive.Backlog().Ready(); err != nil {
		return fmt.Errorf("stores are refused, but reads still work: %w", err)
	}
	if !n.cfg.Ack.Single && lacksPartner(n.topo.placed(), n.id.Node) {
		return errors.New("stores are refused, but reads still work: no other data node is up to hold the second copy; start or reconnect one")
	}
	return nil
}

// lacksPartner reports whether nobody is there to take the second copy of what is stored at self.
func lacksPartner(nodes []place.Node, self place.NodeID) bool {
	data := safety.DataNodes(nodes)
	others := slices.DeleteFunc(slices.Clone(data), func(m place.Node) bool { return m.ID == self })
	return len(others) > 0 && len(others) < len(data) && !slices.ContainsFunc(others, func(m place.Node) bool { return m.Live })
}

// Archive returns the node's archive.
func (n *Node) Archive() *dicomsvc.Archive { return n.archive }

// Member returns the node as a member of its ring.
func (n *Node) Member() *member.Member { return n.mem }

// Keys returns the keeper of the node's keys.
func (n *Node) Keys() *keys.Keeper { return n.keys }
