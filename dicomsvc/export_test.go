package dicomsvc

import (
	"context"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// Arrived counts what senders and other nodes have sent, as sealing sees it.
func (a *Archive) Arrived() int64 { return a.meter.Arrived() }

// OpenVersion opens any version of an instance, also one that is kept and not served.
func (a *Archive) OpenVersion(ctx context.Context, l catalog.Located) (*retrieve.Object, error) {
	return a.source.Open(ctx, retrieve.NewInstance(l))
}

// CompareNow does one round of what contentLoop does.
func (a *Archive) CompareNow(ctx context.Context) error {
	return curate.NewWorker(curate.WorkerConfig{Service: a.curateService}).SettleDuplicates(ctx)
}

// Probe gives tests control of the backlog.
func (a *Archive) Probe() backlog.Probe { return backlog.Probe{Queue: a.backlog} }
