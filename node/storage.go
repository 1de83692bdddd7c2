package node

import (
	"context"
	"iter"
	"slices"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/disks"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// openSafety makes the jobs that the archive needs while it opens. They reach the archive through
// funcs, because it does not exist yet.
func (n *Node) openSafety() {
	n.policy = safety.NewPolicy(safety.PolicyConfig{
		Member: n.mem, Survive: n.cfg.Survive, Floor: n.cfg.Commit.Floor,
		Registered: func(title string) bool {
			return slices.ContainsFunc(n.registry.Entries(), func(ae auth.Entry) bool { return ae.Title == title })
		},
		Count: func(ctx context.Context, by catalog.Principal, rule dicomsvc.SurviveRule, others []dicomsvc.SurviveRule) (dicomsvc.SurviveCount, error) {
			return n.archive.CountSurvive(ctx, by, rule, others)
		},
	})
	n.assessor = safety.NewAssessor(safety.AssessorConfig{
		Member: n.mem, Policy: n.policy, Ack: n.cfg.Ack,
		Versions: func(ctx context.Context, study string) iter.Seq2[catalog.Located, error] {
			return n.archive.Backlog().Versions(ctx, study)
		},
		Wanted: func(ctx context.Context, study string) (place.Survive, error) {
			return n.archive.Ring().Wanted(ctx, study)
		},
		RepairRate: func() float64 { return n.archive.Repairer().Status().Rate },
	})
	n.driller = safety.NewDriller(safety.DrillerConfig{
		Member: n.mem, Schedule: n.cfg.Drill,
		ReadWithout: func(ctx context.Context, study string, away func(place.NodeID) bool) (dicomsvc.Survivors, error) {
			return n.archive.ReadWithout(ctx, study, away)
		},
	})
	n.diskManager = disks.New(disks.Config{
		Member: n.mem, Assessor: n.assessor,
		CompareSoon: func() { n.archive.Scrubber().CompareSoon() },
		ScrubNow:    func() { n.archive.Scrubber().ScrubNow() },
		HotBytes:    func() int64 { return n.archive.Warmer().Status().Bytes },
	})
}

// Assessor returns the job that works out which losses the ring survives.
func (n *Node) Assessor() *safety.Assessor { return n.assessor }

// Driller returns the job that runs drills.
func (n *Node) Driller() *safety.Driller { return n.driller }

// Duties returns the job that takes nodes and sites out of service.
func (n *Node) Duties() *safety.Duties { return n.duties }

// Disks returns the job that looks after the node's disks.
func (n *Node) Disks() *disks.Manager { return n.diskManager }
