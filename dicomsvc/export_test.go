package dicomsvc

import (
	"context"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/raft/catalog"
)

// Arrived counts what senders and other nodes have sent, as sealing sees it.
func (a *Archive) Arrived() int64 { return a.meter.Arrived() }

// OpenVersion opens any version of an instance, also one that is kept and not served.
func (a *Archive) OpenVersion(ctx context.Context, l catalog.Located) (*Object, error) {
	return a.open(ctx, newInstance(l))
}

// CompareNow does one round of what contentLoop does.
func (a *Archive) CompareNow(ctx context.Context) error {
	return curate.NewWorker(curate.WorkerConfig{Service: a.curateService}).SettleDuplicates(ctx)
}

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

// DueDeliveries is one look of deliveryLoop.
func (a *Archive) DueDeliveries(ctx context.Context, most int, served func(ae string) bool) (map[string][]Delivery, error) {
	return a.dueDeliveries(ctx, most, served)
}

// Owe notes a delivery.
func (a *Archive) Owe(ctx context.Context, d Delivery) error { return a.saveDelivery(ctx, &d) }

// Probe gives tests control of the backlog.
func (a *Archive) Probe() backlog.Probe { return backlog.Probe{Queue: a.backlog} }
