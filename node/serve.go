package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/cluster"
	"osteon/erasure/flow"
	"osteon/node/config"
	"osteon/node/internal/line"
	"osteon/node/internal/statistics"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/ring"
)

// reopenPause keeps a node that finds the same damage again and again from doing nothing else.
const reopenPause = time.Second

// Run opens the node that cfg.Dir holds and serves it until ctx ends. It opens the node again
// whenever Serve returns member.ErrReopen or its disk has stalled for a short time, and returns any
// other error. A node that cannot get its root key stays up, sealed, until the key arrives.
func Run(ctx context.Context, cfg config.Config, env config.Env) error {
	if err := leave(cfg, env, nil); err != nil {
		return err
	}
	for {
		n, err := openUnsealed(ctx, cfg, env)
		if n == nil {
			return leave(cfg, env, err)
		}
		if err = n.serve(ctx, failoverMax); !errors.Is(err, member.ErrReopen) || ctx.Err() != nil {
			return leave(cfg, env, err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(reopenPause):
		}
	}
}

// deadDiskPatience is how long a node waits for its own orderly end after its disk stopped to answer.
const deadDiskPatience = 5 * time.Second

// failoverMax is how long Run waits for a stalled disk. A storage failover takes half a minute.
const failoverMax = time.Minute

// Serve runs the node until ctx ends, then drains it: the node hands over its leadership, refuses
// new associations and requests, lets open ones finish, and closes everything. Serve returns nil
// after an orderly stop. It returns member.ErrReopen if a part of the directory is damaged or
// outdated; see Run.
func (n *Node) Serve(ctx context.Context) error { return n.serve(ctx, 0) }

// serve is Serve. It also returns member.ErrReopen if a stalled disk answers within stallMax.
func (n *Node) serve(ctx context.Context, stallMax time.Duration) error {
	run, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	if err := n.presence.Start(); err != nil {
		n.env.Log.Error("gossip not started", "err", err)
	}
	n.archive.Run(run)
	var loops sync.WaitGroup // windDown ends them and waits
	loops.Go(func() { n.health.Run(run) })
	loops.Go(func() { n.member.Run(run, n.keys.CatchUp) })
	for _, loop := range []func(context.Context){n.presence.Run, n.duties.Run, n.keys.Run, n.assessor.Run, n.people.Run, n.audit.replicas.Run} {
		loops.Go(func() { loop(run) })
	}
	loops.Go(func() { n.driller.Run(flow.InBackground(run)) })
	loops.Go(func() { n.history.Run(run) })
	limits := &line.Keeper{Member: n.member, Scheduler: n.scheduler, Now: n.env.Now}
	loops.Go(func() { limits.Run(run) })
	loops.Go(func() { n.member.Jobs().Run(run, nil, statistics.Job(n.member.Catalog()), n.api.Desk().Job()) })
	loops.Go(func() { n.member.Jobs().Run(run, nil, n.registryJobs()...) })
	tenure := cluster.Until(run, n.member.Tenure()) // for work that a node must stop once it is left behind
	loops.Go(func() { n.follower.Run(tenure, n.archive, n.hospital.Inbox()) })
	loops.Go(func() {
		n.member.Jobs().Run(flow.InBackground(tenure), nil, append(n.backups.Jobs(), n.restorer.Jobs()...)...)
	})
	loops.Go(func() { n.awaitCopy(flow.InBackground(tenure)) })
	loops.Go(func() { n.member.Jobs().Run(run, nil, n.renewal...) })
	loops.Go(func() { n.hospital.Run(tenure) })
	loops.Go(func() { n.transfer.Run(tenure) })
	loops.Go(func() { n.alerts.Run(tenure) })
	loops.Go(func() { n.audit.recorder.Run(run) })
	loops.Go(func() { recordDeletions(tenure, n.member, n.archive.Ring(), n.audit.store) })
	if n.audit.syslog != nil {
		n.audit.recorder.Activity(audit.NodeStarted)
		loops.Go(func() { n.audit.syslog.Run(run) })
	}
	stopWork := func() {
		cancel()
		loops.Wait()
	}
	front, stopFront := context.WithCancel(run)
	defer stopFront()
	loops.Go(func() { n.disks.Run(front) }) // a stopping node declares no disk failed
	n.servers.Start(front, n.ended)
	n.env.Log.Info("node serving", "node", n.member.Self().Node, "name", n.member.Self().Name, "site", n.member.Self().Site,
		"dimse", n.servers.DIMSEAddress(), "callers", n.registry.Callers(), "http", n.servers.HTTPAddress(), "link", n.member.Link().Addr().String())
	if n.env.Notify != nil {
		loops.Go(func() { notifyState(front, n.Ready, n.env.Notify) })
	}
	err := n.member.AwaitEnd(ctx, n.ended)
	mayReopen, timeout := stallMax > 0 && errors.Is(err, ring.ErrStalled), deadDiskPatience
	if mayReopen {
		n.env.Log.Warn("the first disk stalls; the node starts again when it answers", "timeout", stallMax)
		timeout = stallMax
	}
	windDown := func() (probed error) {
		closed := n.windDown(ctx, stopFront, func() {
			if stopWork(); mayReopen { // wait here, because the closing of a database gives up sooner
				probe := n.member.Path("probe")
				probed = errors.Join(statefile.Write(n.env.FS, probe, nil), n.env.FS.Remove(probe))
			}
		})
		return errors.Join(probed, closed)
	}
	if !errors.Is(err, ring.ErrDisk) {
		return errors.Join(err, windDown())
	}
	late := time.NewTimer(timeout)
	defer context.AfterFunc(ctx, func() { late.Reset(deadDiskPatience) })()
	closed := make(chan error, 1)
	go func() { closed <- windDown() }() // ends when the disk answers again; else the process ends over it
	select {
	case cerr := <-closed:
		if mayReopen && cerr == nil {
			cerr = member.ErrReopen
		}
		return errors.Join(err, cerr)
	case <-late.C:
		return fmt.Errorf("%w; the node could not shut down cleanly, because the disk does not answer", err)
	}
}

// reopen has Serve end in order with member.ErrReopen, unless it is ending anyway.
func (n *Node) reopen() {
	select {
	case n.ended <- member.ErrReopen:
	default:
	}
}

// windDown ends what Serve began: the front doors first, then the background work, then what is open.
func (n *Node) windDown(ctx context.Context, stopFront, stopWork func()) error {
	n.env.Log.Info("node draining")
	stopFront() // closes the DIMSE listener; what is open goes on
	n.member.HandOver(ctx)
	n.servers.Shutdown()
	n.archive.Backlog().Drain()
	n.member.HandOver(ctx) // it may have been elected again
	n.presence.Stop()
	stopWork()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadDiskPatience)
	defer cancel()
	if err := n.backups.Extend(last); err != nil {
		n.env.Log.Warn("last changes not backed up; the next start does that", "err", err)
	}
	n.markDrained(context.WithoutCancel(ctx))
	err := n.archive.Close()
	n.audit.announceStop(ctx, n.env.Log)
	n.audit.close(ctx, n.member)
	return errors.Join(err, n.member.Close())
}
