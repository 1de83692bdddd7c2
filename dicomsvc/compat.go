package dicomsvc

import (
	"context"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/dimse"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Copied is [offsite.Copier.Status].
func (a *Archive) Copied() (CopyStatus, bool) { return a.copier.Status() }

// CopyAnew is [offsite.Copier.Reset].
func (a *Archive) CopyAnew(ctx context.Context) error { return a.copier.Reset(ctx, a.ring.AsNode()) }

// CopyRemains is [offsite.Copier.Remains].
func (a *Archive) CopyRemains(ctx context.Context, studies [][32]byte) ([]CopyRemains, error) {
	return a.copier.Remains(ctx, studies)
}

// SealNow is [seal.Sealer.SealNow].
func (a *Archive) SealNow(ctx context.Context, study string) error {
	return a.sealer.SealNow(ctx, study)
}

// Unsealed is [seal.Sealer.Unsealed].
func (a *Archive) Unsealed(ctx context.Context) ([]catalog.StudyDue, error) {
	return a.sealer.Unsealed(ctx)
}

// Reseal is [seal.Sealer.Reseal].
func (a *Archive) Reseal(ctx context.Context, study string) (replaced int, err error) {
	return a.sealer.Reseal(ctx, study)
}

// ResealDue is [seal.Sealer.ResealDue].
func (a *Archive) ResealDue(ctx context.Context) (studies int, err error) {
	return a.sealer.ResealDue(ctx)
}

// Warm is [seal.Warmer.Warm].
func (a *Archive) Warm(ctx context.Context, study string) (here bool, err error) {
	return a.warmer.Warm(ctx, study)
}

// Hot is [seal.Warmer.Status].
func (a *Archive) Hot() HotStatus { return a.warmer.Status() }

// RepairStatus is [repair.Repairer.Status].
func (a *Archive) RepairStatus() RepairStatus { return a.repairer.Status() }

// Scrubbed is [repair.Scrubber.Status].
func (a *Archive) Scrubbed() (ScrubStatus, error) { return a.scrubber.Status() }

// ScrubNow is [repair.Scrubber.ScrubNow].
func (a *Archive) ScrubNow() { a.scrubber.ScrubNow() }

// CompareSoon is [repair.Scrubber.CompareSoon].
func (a *Archive) CompareSoon() { a.scrubber.CompareSoon() }

// Damaged is [repair.Scrubber.Damaged].
func (a *Archive) Damaged() int { return a.scrubber.Damaged() }

// OldestRead is [repair.Scrubber.OldestRead].
func (a *Archive) OldestRead() time.Time { return a.scrubber.OldestRead() }

// RequestCommitment calls [commitment.Service.Accept].
func (a *Archive) RequestCommitment(ctx context.Context, r commitment.Request) (answered func(report func(context.Context, *dimse.CommitmentResult) error), err error) {
	return a.commitments.Accept(ctx, r)
}

// Commitments calls [commitment.Service.List].
func (a *Archive) Commitments(ctx context.Context) ([]commitment.OpenRequest, error) {
	return a.commitments.List(ctx)
}

// OldestCommitment calls [commitment.Service.Oldest].
func (a *Archive) OldestCommitment(ctx context.Context) (open int, oldest time.Time, err error) {
	return a.commitments.Oldest(ctx)
}

// Permits calls [access.Guard.Permits].
func (a *Archive) Permits(p catalog.Principal, act access.Action) bool {
	return a.guard.Permits(p, act)
}

// Authorize calls [access.Guard.Authorize].
func (a *Archive) Authorize(ctx context.Context, p catalog.Principal, act access.Action) error {
	return a.guard.Authorize(ctx, p, act)
}

// AE calls [access.Directory.Lookup].
func (a *Archive) AE(title string) (catalog.AE, bool) { return a.cfg.Directory.Lookup(title) }

// Notified calls [access.Directory.Notified].
func (a *Archive) Notified(kind catalog.Notices) []catalog.AE { return a.cfg.Directory.Notified(kind) }

// Wanted calls [cluster.View.Wanted].
func (a *Archive) Wanted(ctx context.Context, study string) (place.Survive, error) {
	return a.ring.Wanted(ctx, study)
}

// ReadWithout is [retrieve.Source.ReadWithout].
func (a *Archive) ReadWithout(ctx context.Context, study string, away func(place.NodeID) bool) (Survivors, error) {
	return a.source.ReadWithout(ctx, study, away)
}

// Deliveries is [exchange.Deliverer.Deliveries].
func (a *Archive) Deliveries(ctx context.Context) ([]Delivery, error) {
	return a.deliverer.Deliveries(ctx)
}

// CountDeliveries is [exchange.Deliverer.CountDeliveries].
func (a *Archive) CountDeliveries(ctx context.Context) (count int, since time.Time, err error) {
	return a.deliverer.CountDeliveries(ctx)
}

// TakeCommitment is [exchange.Deliverer.TakeCommitment].
func (a *Archive) TakeCommitment(ctx context.Context, from string, r *dimse.CommitmentResult) error {
	return a.deliverer.TakeCommitment(ctx, from, r)
}
