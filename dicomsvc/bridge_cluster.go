package dicomsvc

import (
	"context"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

type SurviveRule = setting.SurviveRule

const decideTimeout = cluster.DecideTimeout
const freshPatience = cluster.CatchUpTimeout

var ticks = cluster.Ticks
var isClient = cluster.IsClient

func (a *Archive) Wanted(ctx context.Context, study string) (place.Survive, error) {
	return a.ring.Wanted(ctx, study)
}
func (a *Archive) gather(ctx context.Context, p Principal, study string) bool {
	return a.ring.Gather(ctx, p, study)
}
func (a *Archive) gatherWhole(ctx context.Context, p Principal, study string) bool {
	return a.ring.GatherWhole(ctx, p, study)
}
func (a *Archive) informed(ctx context.Context, p Principal, study string) error {
	return a.ring.PrepareDecision(ctx, p, study)
}
func (a *Archive) grows(ctx context.Context, study string) bool { return a.ring.IsGrowing(ctx, study) }
func (a *Archive) abreast(ctx context.Context) error            { return a.ring.AwaitCatchUp(ctx) }
func (a *Archive) fresh(ctx context.Context) error {
	return a.ring.CatchUp(ctx, cluster.CatchUpTimeout)
}
func (a *Archive) propose(ctx context.Context, c catalog.Command) error {
	return a.ring.Propose(ctx, c)
}
func (a *Archive) itself() Principal                             { return a.ring.AsSystem() }
func (a *Archive) runsHere(what string, first place.NodeID) bool { return a.ring.Owns(what, first) }
func (a *Archive) isLive(id place.NodeID) bool                   { return a.ring.IsLive(id) }
func (a *Archive) settledTicks(ctx context.Context, every time.Duration) func(func() bool) {
	return a.ring.SettledTicks(ctx, every)
}
