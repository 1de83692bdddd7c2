package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/node"
	"osteon/node/disks"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// crashScenario is one kind of work that a crash may interrupt.
type crashScenario struct {
	name   string
	nodes  int    // of the ring that it begins with
	victim int    // whose disk is counted
	within string // only points at paths that hold this
	// before makes ready what is not counted; nil: all nodes run and are ready.
	before func(context.Context, *crashWorld) error
	// act is the work.
	act func(context.Context, *crashWorld) error
	// revive brings the dead back; nil: each is started.
	revive func(context.Context, *crashWorld) error
}

func crashScenarios() []crashScenario {
	return []crashScenario{
		{name: "init", act: func(ctx context.Context, w *crashWorld) error { return w.found(ctx) }, revive: reviveFounder},
		{name: "join", nodes: 2, victim: 2, before: beforeJoin, act: actJoin, revive: reviveJoiner},
		{name: "F03 F04 F12 ingest at the receiver", nodes: 3, act: actIngest},
		{name: "F03 F04 F12 ingest at the partner", nodes: 3, victim: 1, act: actIngest},
		{name: "ingest alone", nodes: 1, act: actIngest},
		{name: "catalog apply", nodes: 3, victim: 1, within: "/catalog", act: actApply},
		{name: "raft log", nodes: 3, victim: 2, within: "/raft", act: actCommands},
		{name: "F10 snapshot at the leader", nodes: 3, act: actSnapshot},
		{name: "F10 snapshot at a follower", nodes: 3, victim: 1, act: actSnapshot},
		{name: "snapshot install", nodes: 3, victim: 2, before: beforeInstall, act: actReturn},
		{name: "seal at the sealer", nodes: 3, before: beforeSeal, act: actSeal},
		{name: "seal at a shard holder", nodes: 3, victim: 1, before: beforeSeal, act: actSeal},
		{name: "compression of old packs", nodes: 3, before: beforeCompress, act: actCompress, revive: reviveCompress},
		{name: "release and evict", nodes: 3, within: "/journal", before: beforeSeal, act: actRelease},
		{name: "certificate renewal", nodes: 3, victim: 1, act: actRenew},
		{name: "restart", nodes: 3, victim: 2, before: beforeRestart, act: actReturn},
		{name: "replay after a power cut", nodes: 3, victim: 2, before: beforeReplay, act: actReturn},
		{name: "disk added and retired", nodes: 1, before: beforeDisks, act: actDisks, revive: reviveDisks},
		{name: "starting over", nodes: 3, victim: 2, before: beforeStartOver, act: actReturn},
	}
}

// found makes the first node's ring.
func (w *crashWorld) found(ctx context.Context) error {
	n := w.nodes[0]
	_, err := node.Init(ctx, n.Config(), n.Env(), node.InitRequest{RingName: "r", NodeName: n.Name, Site: n.Site})
	return err
}

// allRun starts every node and waits until all are ready.
func allRun(_ context.Context, w *crashWorld) error {
	for _, n := range w.nodes {
		if err := n.TryStart(); err != nil {
			return err
		}
	}
	return w.allReady()
}

// reviveFounder wants a directory that is whole, or one that init takes again and that says so.
func reviveFounder(ctx context.Context, w *crashWorld) error {
	n := w.nodes[0]
	openErr := n.TryStart()
	if openErr != nil && !strings.Contains(openErr.Error(), "osteon init") {
		return fmt.Errorf("open after the crash does not say what to do: %w", openErr)
	}
	initErr := w.found(ctx)
	switch {
	case openErr == nil && !errors.Is(initErr, member.ErrNodeExists):
		return fmt.Errorf("init over a whole node: %v", initErr)
	case openErr != nil && initErr != nil:
		return fmt.Errorf("neither open (%v) nor init again works: %w", openErr, initErr)
	case openErr != nil:
		return n.TryStart()
	}
	return nil
}

func beforeJoin(ctx context.Context, w *crashWorld) (err error) {
	joiner := w.nodes[2]
	w.nodes = w.nodes[:2]
	err = allRun(ctx, w)
	w.nodes = append(w.nodes, joiner)
	if err != nil {
		return err
	}
	return w.newToken(ctx)
}

func actJoin(ctx context.Context, w *crashWorld) error {
	if err := w.join(ctx, w.nodes[2].Name); err != nil {
		return err
	}
	if err := w.nodes[2].TryStart(); err != nil {
		return err
	}
	return w.allReady()
}

func (w *crashWorld) newToken(ctx context.Context) error {
	return w.do(w.nodes[0], func(n *node.Node) (err error) {
		w.token, err = n.Member().CreateToken(ctx, n.Member().System(), "", time.Hour)
		return err
	})
}

func (w *crashWorld) join(ctx context.Context, name string) error {
	n := w.nodes[2]
	_, err := member.Join(ctx, n.Config(), n.Env(), member.JoinRequest{Token: w.token, NodeName: name, Site: n.Site})
	return err
}

// reviveJoiner wants a directory that is whole, or one in which join works again: with the same token, or
// with a new one, as the error says.
func reviveJoiner(ctx context.Context, w *crashWorld) error {
	for _, n := range w.nodes[:2] {
		if err := n.TryStart(); err != nil {
			return err
		}
	}
	if err := w.allReady(); err != nil {
		return err
	}
	n := w.nodes[2]
	openErr := n.TryStart()
	if openErr == nil {
		return nil
	}
	if !strings.Contains(openErr.Error(), "osteon join") {
		return fmt.Errorf("open after the crash does not say what to do: %w", openErr)
	}
	joinErr := w.join(ctx, n.Name)
	if joinErr != nil && strings.Contains(joinErr.Error(), "osteon token create") {
		if err := w.newToken(ctx); err != nil {
			return err
		}
		joinErr = w.join(ctx, n.Name)
	}
	if joinErr != nil {
		return fmt.Errorf("neither open (%v) nor join again works: %w", openErr, joinErr)
	}
	return n.TryStart()
}

// actIngest stores objects of less than a frame, of one, and of several segments, two at a time.
func actIngest(ctx context.Context, w *crashWorld) error {
	done := make(chan error, 1)
	go func() { // waited for below
		done <- storeMany(ctx, w, 1, 300, 90_000, 4000)
	}()
	err := storeMany(ctx, w, 2, 20_000, 600_000, 100, 600_000) // the first large one compresses
	err = errors.Join(err, <-done)
	if err == nil {
		err = w.await("offers applied", w.settled)
	}
	return err
}

// storeMany stores objects of the given sizes at the first node.
func storeMany(ctx context.Context, w *crashWorld, study int, sizes ...int) error {
	for i, size := range sizes {
		if err := w.store(ctx, w.nodes[0], study, 10*study+i, size); err != nil {
			return err
		}
	}
	return nil
}

// actCommands makes the ring agree on many small things.
func actCommands(ctx context.Context, w *crashWorld) error {
	for i := range 12 {
		if err := w.store(ctx, w.nodes[0], 3+i%3, 100+i, 500); err != nil {
			return err
		}
		if i%4 == 0 {
			if err := w.newToken(ctx); err != nil {
				return err
			}
		}
	}
	return w.await("offers applied", w.settled)
}

// actApply fills the last catalog's tables, and has them written.
func actApply(ctx context.Context, w *crashWorld) error {
	for i := range 3 {
		if err := actCommands(ctx, w); err != nil {
			return err
		}
		if err := storeMany(ctx, w, 20+i, 100, 200, 300, 400); err != nil {
			return err
		}
		if err := w.do(w.nodes[1], func(n *node.Node) error { return n.Ring().Snapshot(ctx) }); err != nil {
			return err
		}
	}
	return w.await("offers applied", w.settled)
}

func actSnapshot(ctx context.Context, w *crashWorld) error {
	for round := range 2 {
		for i := range 6 {
			if err := w.store(ctx, w.nodes[0], 4, 200+10*round+i, 700); err != nil {
				return err
			}
		}
		if err := w.await("offers applied", w.settled); err != nil {
			return err
		}
		for _, n := range w.nodes {
			if err := w.do(n, func(n *node.Node) error { return n.Ring().Snapshot(ctx) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// beforeInstall leaves the last node behind a log that was cut.
func beforeInstall(ctx context.Context, w *crashWorld) error {
	if err := beforeRestart(ctx, w); err != nil {
		return err
	}
	for i := range 12 {
		if err := w.store(ctx, w.nodes[0], 5, 300+i, 400); err != nil {
			return err
		}
	}
	if err := w.await("offers applied", w.settled); err != nil {
		return err
	}
	for _, n := range w.nodes[:2] {
		if err := w.do(n, func(n *node.Node) error { return n.Ring().Snapshot(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// actReturn starts the last node again, and stores something once it has caught up.
func actReturn(ctx context.Context, w *crashWorld) error {
	n := w.nodes[len(w.nodes)-1]
	if err := n.TryStart(); err != nil {
		return err
	}
	if err := w.allReady(); err != nil {
		return err
	}
	if err := w.store(ctx, n, 6, 400, 5000); err != nil {
		return err
	}
	return w.await("offers applied", w.settled)
}

func beforeSeal(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	if err := storeMany(ctx, w, 7, 40_000, 300, 70_000, 30_000, 50_000); err != nil {
		return err
	}
	return w.await("offers applied", w.settled)
}

func actSeal(ctx context.Context, w *crashWorld) error {
	return w.do(w.nodes[0], func(n *node.Node) error { return n.Archive().Sealer().SealNow(ctx, "2.25.7") })
}

// beforeCompress leaves plain packs of three studies in a ring that has just finalized its upgrade.
func beforeCompress(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	n := w.nodes[0].Node()
	if err := n.Member().Do(ctx, n.Member().System(), setting.Edition.Put(catalog.EditionCompressed-1)); err != nil {
		return err
	}
	for study := 30; study < 33; study++ {
		if err := errors.Join(storeMany(ctx, w, study, 40_000, 300, 20_000), w.await("offers applied", w.settled)); err != nil {
			return err
		}
		if err := n.Archive().Sealer().SealNow(ctx, fmt.Sprint("2.25.", study)); err != nil {
			return err
		}
	}
	if plain, err := plainPacks(ctx, n); err != nil || plain != 3 {
		return fmt.Errorf("%d packs are plain before the upgrade is finalized, want 3: %v", plain, err)
	}
	_, err := n.Member().FinalizeUpgrade(ctx, n.Member().System())
	return err
}

func plainPacks(ctx context.Context, n *node.Node) (plain int, err error) {
	for p, err := range n.Catalog().AllPacks(ctx) {
		if err != nil {
			return 0, err
		}
		if !p.IsCompressed() {
			plain++
		}
	}
	return plain, nil
}

// actCompress starts the compression job, unless it runs, and waits until it has ended.
func actCompress(ctx context.Context, w *crashWorld) error {
	err := w.await("job started", func() error {
		return w.do(w.nodes[0], func(n *node.Node) error { return n.Archive().Sealer().StartCompression(ctx, n.Member().System(), 0) })
	})
	if err != nil {
		return err
	}
	return w.await("packs compressed", func() error {
		return w.running(func(_ string, n *node.Node) error {
			if plain, err := plainPacks(ctx, n); err != nil || plain > 0 {
				return fmt.Errorf("%d packs are plain: %v", plain, err)
			}
			if _, err := setting.Compression.Get(n.Catalog()); !status.IsNotFound(err) {
				return fmt.Errorf("the job still runs: %v", err)
			}
			return nil
		})
	})
}

func reviveCompress(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	return actCompress(ctx, w)
}

// actRelease seals and waits until the journals have given up what was sealed.
func actRelease(ctx context.Context, w *crashWorld) error {
	if err := actSeal(ctx, w); err != nil {
		return err
	}
	if err := w.store(ctx, w.nodes[0], 8, 500, 2000); err != nil {
		return err
	}
	return w.await("released journal", func() error {
		return w.do(w.nodes[0], func(n *node.Node) error {
			if s := n.Archive().Store().Journal().Stats(); s.Objects-s.Released > 1 || s.HotBytes > 128<<10 {
				return fmt.Errorf("%d objects of %d released, %d bytes not evicted", s.Released, s.Objects, s.HotBytes)
			}
			return nil
		})
	})
}

func actRenew(ctx context.Context, w *crashWorld) error {
	if err := w.do(w.nodes[1], func(n *node.Node) error { return n.Member().RenewCertificate(ctx) }); err != nil {
		return err
	}
	return w.await("offers applied", w.settled)
}

// beforeRestart stops the last node in good order after some work.
func beforeRestart(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	if err := storeMany(ctx, w, 1, 300, 90_000, 4000); err != nil {
		return err
	}
	if err := w.store(ctx, w.nodes[2], 2, 600, 50_000); err != nil {
		return err
	}
	if err := w.await("offers applied", w.settled); err != nil {
		return err
	}
	w.nodes[2].Stop()
	return nil
}

// beforeReplay cuts the last node's power in the middle of stores at it.
func beforeReplay(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	last := w.nodes[2]
	for i := range 6 {
		if err := w.store(ctx, last, 2, 600+i, 30_000); err != nil {
			return err
		}
	}
	last.PowerCut(0)
	return nil
}

// beforeStartOver loses the last node's Raft log.
func beforeStartOver(ctx context.Context, w *crashWorld) error {
	if err := beforeRestart(ctx, w); err != nil {
		return err
	}
	n := w.nodes[2]
	disk := n.Disk.Mount()
	return disk.RemoveAll(disk.PathJoin(n.Config().Dir, "raft"))
}

const crashDisk = "/further"

func beforeDisks(ctx context.Context, w *crashWorld) error {
	if err := vault.MakeDir(w.nodes[0].Disk.Mount(), crashDisk); err != nil {
		return err
	}
	return allRun(ctx, w)
}

func (w *crashWorld) addDisk(ctx context.Context) error {
	return w.do(w.nodes[0], func(n *node.Node) error {
		_, err := n.Disks().Add(ctx, operator, disks.DiskRequest{Path: crashDisk, SameFileSystem: true})
		return err
	})
}

// disk returns what the first node says of its last disk.
func (w *crashWorld) disk(ctx context.Context) (d disks.DiskReport, err error) {
	err = w.do(w.nodes[0], func(n *node.Node) error {
		list, err := n.Disks().List(ctx)
		if err == nil {
			d = list[len(list)-1]
		}
		return err
	})
	return d, err
}

// actDisks gives the node another disk, seals until that has a shard, and takes it away.
func actDisks(ctx context.Context, w *crashWorld) error {
	if err := w.addDisk(ctx); err != nil {
		return err
	}
	for study := 30; ; study++ {
		if err := w.store(ctx, w.nodes[0], study, 10*study, 3000); err != nil {
			return err
		}
		if err := w.await("offers applied", w.settled); err != nil {
			return err
		}
		err := w.do(w.nodes[0], func(n *node.Node) error { return n.Archive().Sealer().SealNow(ctx, fmt.Sprintf("2.25.%d", study)) })
		if err != nil {
			return err
		}
		if d, err := w.disk(ctx); err != nil || d.Holds.Shards > 0 {
			if err != nil {
				return err
			}
			break
		}
	}
	err := w.do(w.nodes[0], func(n *node.Node) error {
		_, err := n.Disks().Retire(ctx, operator, disks.DiskRequest{Disk: crashDisk})
		return err
	})
	if err != nil {
		return err
	}
	return w.await("disk retired", func() error {
		if d, err := w.disk(ctx); err != nil || d.State != "retired" {
			return fmt.Errorf("it is %s, %v", d.State, err)
		}
		return nil
	})
}

// reviveDisks wants a node that starts, with the disk or without, and that takes it again.
func reviveDisks(ctx context.Context, w *crashWorld) error {
	if err := allRun(ctx, w); err != nil {
		return err
	}
	return w.addDisk(ctx)
}

// operator is the admin on whose behalf tests change the ring.
var operator = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "test"}
