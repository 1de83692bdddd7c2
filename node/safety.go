package node

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/node/auth"
	"osteon/node/disks"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// openSafety makes the jobs that the archive needs while it opens. They reach the archive through
// funcs, because it does not exist yet.
func (n *Node) openSafety() {
	n.policy = safety.NewPolicy(safety.PolicyConfig{
		Member: n.member, Survive: n.cfg.Survive, Floor: n.cfg.Commit.Floor,
		Registered: func(title string) bool {
			return slices.ContainsFunc(n.registry.Entries(), func(ae auth.Entry) bool { return ae.Title == title })
		},
		Count: func(ctx context.Context, by catalog.Principal, rule setting.SurviveRule, others []setting.SurviveRule) (curate.SurviveCount, error) {
			return n.archive.CountSurvive(ctx, by, rule, others)
		},
	})
	n.assessor = safety.NewAssessor(safety.AssessorConfig{
		Member: n.member, Policy: n.policy, Ack: n.cfg.Ack,
		Versions: func(ctx context.Context, study string) iter.Seq2[catalog.Located, error] {
			return n.archive.Backlog().Versions(ctx, study)
		},
		Wanted: func(ctx context.Context, study string) (place.Survive, error) {
			return n.archive.Ring().Wanted(ctx, study)
		},
		Intake: func(ctx context.Context) (room.Demand, int64, error) {
			demand, err := n.archive.Ring().Demand(ctx)
			stats := n.archive.Store().Journal().Stats()
			return demand, stats.Bytes - stats.HotBytes, err
		},
		Missing:      func() int { s := n.archive.Scrubber().Shortfall(); return s.Left - s.Lost },
		IsFull:       func() bool { return errors.Is(n.archive.Store().Ready(), journal.ErrFull) },
		RepairLimit:  n.cfg.Repair.Rate,
		RepairRate:   func() float64 { return n.archive.Repairer().Status().Rate },
		Rebuilt:      func() int64 { return n.archive.Repairer().Status().MadeBytes },
		Unrepairable: func(p *catalog.Pack) bool { return n.archive.Scrubber().IsUnrepairable(p) },
		Damaged:      func() []place.PackID { return n.archive.Scrubber().DamagedPacks() },
		Reserve: func(ctx context.Context, nodes []place.Node) room.Reserve {
			return n.archive.Ring().Reserve(ctx, nodes)
		},
	})
	n.driller = safety.NewDriller(safety.DrillerConfig{
		Member: n.member, Schedule: n.cfg.Drill,
		ReadWithout: func(ctx context.Context, study string, away func(place.NodeID) bool) (retrieve.Survivors, error) {
			return n.archive.Source().ReadWithout(ctx, study, away)
		},
	})
	n.disks = disks.New(disks.Config{
		Member: n.member, Assessor: n.assessor, Grace: time.Duration(n.cfg.Repair.Grace),
		CompareSoon: func() { n.archive.Scrubber().CompareSoon() },
		ScrubNow:    func() { n.archive.Scrubber().ScrubNow() },
	})
}
