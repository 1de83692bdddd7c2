package dicomsvc

import (
	"context"
	"iter"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Ready is Backlog().Ready.
func (a *Archive) Ready() error { return a.backlog.Ready() }

// Drain is Backlog().Drain.
func (a *Archive) Drain() { a.backlog.Drain() }

// Retire is Backlog().Retire.
func (a *Archive) Retire() { a.backlog.Retire() }

// Reinstate is Backlog().Reinstate.
func (a *Archive) Reinstate() { a.backlog.Reinstate() }

// Owed is Backlog().Owed.
func (a *Archive) Owed(ctx context.Context) (int, error) { return a.backlog.Owed(ctx) }

// Waiting is Backlog().Waiting.
func (a *Archive) Waiting() int { return a.backlog.Waiting() }

// Unlisted returns 0: queries find every series that waits here.
func (a *Archive) Unlisted() int { return 0 }

// Applied is Backlog().Applied.
func (a *Archive) Applied(ctx context.Context, study string) uint64 {
	return a.backlog.Applied(ctx, study)
}

// HeldApplied is Backlog().HeldApplied.
func (a *Archive) HeldApplied(ctx context.Context, study string, asker place.NodeID) uint64 {
	return a.backlog.HeldApplied(ctx, study, asker)
}

// RenewJournal is Backlog().RenewJournal.
func (a *Archive) RenewJournal(ctx context.Context, before uint32) (left int, err error) {
	return a.backlog.RenewJournal(ctx, before)
}

// Study is Backlog().Study for all of a study's instances.
func (a *Archive) Study(ctx context.Context, uid string) (*catalog.Study, error) {
	return a.backlog.Study(ctx, aboutStudy(uid))
}

// Versions is Backlog().Versions.
func (a *Archive) Versions(ctx context.Context, study string) iter.Seq2[catalog.Located, error] {
	return a.backlog.Versions(ctx, study)
}
