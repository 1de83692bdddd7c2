package dicomsvc

import (
	"context"
	"errors"
	"math"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// OfferEvery is how often the ring hears of instances while more arrive.
const OfferEvery = offerEvery

// OfferItemsMax is how many go into one entry of its log.
const OfferItemsMax = offerItemsMax

// Arrived counts what senders and other nodes have sent, as sealing sees it.
func (a *Archive) Arrived() int64 { return a.pace.arrived.Load() }

// OpenVersion opens any version of an instance, also one that is kept and not served.
func (a *Archive) OpenVersion(ctx context.Context, l catalog.Located) (*Object, error) {
	return a.open(ctx, newInstance(l))
}

// AwaitsCatalog has a version wait for the catalog, as at the moment in which it was applied and the offer does not know yet, or no longer.
func (a *Archive) AwaitsCatalog(v catalog.VersionID, waits bool) {
	if !waits {
		a.pending.done([]catalog.VersionID{v}, math.MaxUint64)
		return
	}
	a.pending.mu.Lock()
	defer a.pending.mu.Unlock()
	a.pending.enter(&catalog.Instance{Version: v}, time.Now().Add(time.Hour))
}

// ReleasePack is one step of releaseLoop, with what it has read before.
func (a *Archive) ReleasePack(ctx context.Context, p catalog.Contents, deletions uint64) error {
	return a.releasePack(ctx, p, deletions)
}

// CompareNow does one round of what contentLoop does.
func (a *Archive) CompareNow(ctx context.Context) error {
	return a.answerRepeated(ctx, map[catalog.VersionID]time.Time{})
}

// CopyNow does one round of what copyLoop does.
func (a *Archive) CopyNow(ctx context.Context) error {
	c := &a.copies
	copyErr := c.work(ctx)
	c.report(&c.copyErr, copyErr)
	checkErr := c.checker.checkDue(ctx)
	c.report(&c.checkErr, checkErr)
	return errors.Join(copyErr, checkErr)
}

// Copying has a shard of a pack be on its way into the off-ring copy; none with the zero ID.
func (a *Archive) Copying(id place.PackID) { a.copies.copies(id) }

// PartsOf returns the parts of a study as Delivery.Sent has them.
func (a *Archive) PartsOf(ctx context.Context, study string) ([]byte, error) {
	list, err := a.deliverable(ctx, &Delivery{Study: study})
	return joined(studyParts(list)), err
}

// PartsAt returns how many of them are noted as those that an AE has.
func (a *Archive) PartsAt(ae, study string) (int, error) {
	has, err := a.delivered(&Delivery{AE: ae, Study: study}, true)
	return len(separated(has.Parts)), err
}

// WeakPacksToLookAt counts the weak packs that were not looked at with what is applied.
func (a *Archive) WeakPacksToLookAt() int { return len(a.weak.some(a.catalog.Applied())) }

// DueDeliveries is one look of deliveryLoop.
func (a *Archive) DueDeliveries(ctx context.Context, most int, served func(ae string) bool) (map[string][]Delivery, error) {
	return a.dueDeliveries(ctx, most, served)
}

// Owe notes a delivery.
func (a *Archive) Owe(ctx context.Context, d Delivery) error { return a.saveDelivery(ctx, &d) }

// FallBehind has more wait for the catalog than senders are let go with, for good.
func (a *Archive) FallBehind() {
	a.pending.mu.Lock()
	for i := range pendingBehind + 1 {
		a.pending.entries[catalog.VersionID{byte(i), byte(i >> 8)}] = &pendingItem{}
	}
	a.pending.mu.Unlock()
}

// KeepPending sets how many items wait in memory.
func (a *Archive) KeepPending(items int) {
	a.pending.mu.Lock()
	defer a.pending.mu.Unlock()
	a.pending.itemsMax = items
	a.pending.refill()
}

// ReadBackAtMost sets exactItemsMax.
func (a *Archive) ReadBackAtMost(versions int) {
	a.pending.mu.Lock()
	defer a.pending.mu.Unlock()
	a.pending.readMax = versions
}

// MessagesWaiting returns how many messages the catalog has not decided on.
func (a *Archive) MessagesWaiting() int {
	a.messages.mu.Lock()
	defer a.messages.mu.Unlock()
	return len(a.messages.waiting)
}
