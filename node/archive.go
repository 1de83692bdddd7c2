package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/copysetting"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func (n *Node) openArchive(destroyed uint32) (err error) {
	env, watch := n.env, copysetting.NewWatch(n.env.FS, n.member, n.cfg.Copy.To)
	env.FS = watch
	configured, err := openCopy(&n.cfg.Copy, env)
	if err != nil {
		return err
	}
	if n.offRing, err = copysetting.Open(n.member, configured, n.cfg.Copy.Lock, n.reopen); err != nil {
		return err
	}
	n.offRing.Watch = watch
	m, self := n.member, n.member.Self()
	n.archive, err = dicomsvc.Open(dicomsvc.Config{
		Ring: self.Ring, Self: self.Node, Catalog: m.Catalog(), Vault: m.Vault(),
		Store: func(cb dicomsvc.Callbacks) (*erasure.Store, error) { return n.openStore(cb, destroyed) },

		Topology: m.Topology().Places, Settled: m.CaughtUp, Leads: m.Ring().IsLeader, RingTime: m.Clocks().Median,
		CatchUp: m.CatchUpIfLed, Gather: m.Gatherer().Gather, Hear: n.hear, Lag: m.Lag,
		OthersMayKnow: m.Gatherer().MayKnow, Tenure: m.Tenure(), Following: m.Following,

		Survive: n.policy.Survive, SurviveRules: n.policy.Rules, Retention: n.policy.Retention,
		CommitFloor: func() place.Survive {
			floor, _ := n.policy.CurrentFloor(m.Topology().Placed())
			return floor
		},

		AETitle: n.cfg.DIMSE.AET, LocalTime: n.localTime,
		Call: func(ctx context.Context, c notify.Call) (*dimse.Client, error) {
			return n.dialer.Call(ctx, n.cfg.DIMSE.AET, c)
		},
		Send: func(ctx context.Context, ae string, list []dimse.Reference) error {
			return n.servers.SCP().Send(ctx, ae, list)
		},

		Catalogued: n.cfg.Ack.Policy == "catalogued", Policy: n.registry.Policy(),
		Directory: access.Directory{AE: n.registry.AE, All: n.registry.AEs, Former: n.registry.FormerCharsets, View: n.registry.View},
		Seal: seal.Policy{
			Quiet: time.Duration(n.cfg.Seal.Quiet), Old: time.Duration(n.cfg.Seal.Old), Bytes: n.cfg.Seal.Bytes,
			Anew: time.Duration(n.cfg.Seal.Anew),
		},
		Uncompressed: !n.cfg.Storage.Compresses(),
		HashReads:    n.cfg.Storage.HashReads,
		Repair:       n.repairPolicy(),
		Scrub:        scrubPolicy(&n.cfg), Local: n.member.Local(), Copy: n.copyPolicy(),
		Jobs: m.Jobs(), Issuer: n.cfg.Issuer,
		Trail: n.audit.recorder, Now: n.env.Now, Rand: n.env.Rand, Log: n.env.Log,
	})
	if err != nil {
		return fmt.Errorf("open archive: %w", err)
	}
	answerFromArchive(n.member, n.archive)
	if self.Witness { // it votes and keeps nothing
		n.archive.Backlog().Retire()
	}
	return nil
}

func (n *Node) openStore(cb dicomsvc.Callbacks, destroyed uint32) (*erasure.Store, error) {
	self := n.member.Self()
	n.scheduler = cb.Scheduler
	store, err := erasure.Open(erasure.Config{
		FS: n.env.FS, Dir: n.cfg.Dir, Ring: self.Ring, Self: self.Node, Site: self.Site, Disk: self.Disk,
		Vault: n.member.Vault(), Destroyed: destroyed, Mesh: n.member.Link(), Shards: n.member.Local(),
		Ack: erasure.Ack{
			Wait: time.Duration(n.cfg.Ack.Wait), Degraded: erasure.Degraded(n.cfg.Ack.Degraded), Single: n.cfg.Ack.Single,
		},
		Journal:  erasure.JournalLimits{SegmentBytes: n.cfg.Journal.SegmentBytes, HotBytes: n.cfg.Journal.HotBytes, HotInstances: n.cfg.Journal.HotInstances, HotAge: time.Duration(n.cfg.Journal.HotAge)},
		Topology: n.member.Topology().Placed, Settled: n.member.CaughtUp, RoundTrip: n.member.Link().RTT, Answers: n.member.Link().Answers,
		Held: func(key journal.Key, note []byte, from place.NodeID) {
			cb.Held([32]byte(key), note, from)
		},
		PeersReport: func() bool { return n.member.Catalog().Reached(catalog.EditionTime) },
		BadShard:    cb.BadShard, Damaged: cb.Damaged, Arrived: cb.Arrived, Scheduler: cb.Scheduler,
		DiskFailed: func(place.DiskID, error) { n.disks.Wake() },
		Now:        n.env.Now, Rand: n.env.Rand, Log: n.env.Log,
	})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.disks.Use(store), n.follower.Sift(store.Journal())); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

func openCopy(c *config.CopyConfig, env config.Env) (*bucket.Bucket, error) {
	if c.To == "" {
		return nil, nil
	}
	b, err := bucket.Open(bucket.Config{To: c.To, Endpoint: c.Endpoint, Region: c.Region, Credentials: c.Credentials, FS: env.FS})
	if err != nil {
		return nil, fmt.Errorf("copy.to: %w", err)
	}
	return b, nil
}

func (n *Node) copyPolicy() offsite.Policy {
	c := &n.cfg.Copy
	return offsite.Policy{
		To: n.offRing.Bucket(), Keep: time.Duration(c.Keep), Lock: n.offRing.Locks(), LockFrom: n.member.Clocks().Machine, Rate: c.Rate,
		Keys: func(ctx context.Context, until time.Time) (bool, error) {
			return n.keys.CopyEscrow(ctx, n.offRing.Bucket(), until)
		},
		KeysName: keys.EscrowFile, KeysWritten: n.keys.EscrowWritten,
	}
}

// awaitCopy begins the off-ring copy of a node that has no location yet, once the ring has one. It
// then writes the backup there until ctx ends.
func (n *Node) awaitCopy(ctx context.Context) {
	if !n.offRing.Await(ctx) {
		return
	}
	to, copier := n.offRing.Bucket(), n.archive.Offsite()
	copier.Begin(to, n.offRing.Locks())
	n.backups.UseCopy(to, copier.LockFor())
	n.env.Log.Info("node uses the ring's location of the off-ring copy", "to", to.String())
	n.member.Jobs().Run(ctx, nil, n.backups.CopyJob())
}

func (n *Node) repairPolicy() repair.Policy {
	return repair.Policy{
		Grace: time.Duration(n.cfg.Repair.Grace), Rate: n.cfg.Repair.Rate,
		Paused:  func() bool { paused, _ := setting.RepairPaused.Get(n.member.Catalog()); return paused },
		Reached: n.presence.LeastApplied,
	}
}

func scrubPolicy(c *config.Config) repair.ScrubPolicy {
	return repair.ScrubPolicy{Every: time.Duration(c.Scrub.Every), Rate: c.Scrub.Rate, Keep: time.Duration(c.Quarantine.Keep)}
}

// localTime returns the time zone of this node's configuration, else that of its site, nil when there is none.
func (n *Node) localTime() *time.Location {
	name := n.cfg.Search.Timezone
	if name == "" {
		name = n.siteTimezone(n.member.Self().Site)
	}
	at, err := config.LoadZone(name)
	if err != nil {
		n.env.Log.Error("this node does not know the site's time zone; install the release that the other nodes run", "err", err)
	}
	return at
}

func (n *Node) siteTimezone(site place.SiteID) string {
	value, err := setting.Timezone.Key(string(site)).Get(n.member.Catalog())
	if err != nil {
		return ""
	}
	return value
}

// hear implements dicomsvc.Config.Hear.
func (n *Node) hear(ctx context.Context, study string, isRecent bool) cluster.Hearing {
	return n.member.Gatherer().Hear(ctx, study, isRecent, func(other backlog.Sight) bool {
		return n.archive.Backlog().Lacks(ctx, study, other)
	})
}

// answerFromArchive lets other nodes ask what this node's archive has acknowledged.
func answerFromArchive(m *member.Member, a *dicomsvc.Archive) {
	m.Handle(member.CallApplied, func(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
		return json.Marshal(a.Backlog().Applied(ctx, *req.Applied))
	})
	m.Handle(member.CallSight, func(ctx context.Context, from place.NodeID, req member.Request) ([]byte, error) {
		sight, err := a.Backlog().Sight(ctx, req.Sight, from, req.SightAfter)
		if err != nil {
			return nil, err
		}
		_, sight.Led = m.Ring().Leader()
		sight.Sites = m.Gatherer().Sites()
		return json.Marshal(sight)
	})
	m.Handle(member.CallKnows, func(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
		return json.Marshal(a.Backlog().MayKnow(ctx, req.Knows))
	})
	m.Handle(member.CallRepair, func(context.Context, place.NodeID, member.Request) ([]byte, error) {
		return json.Marshal(a.Repairer().Status())
	})
}
