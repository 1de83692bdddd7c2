package dicomsvc

import (
	"context"
	"time"

	"osteon/dicomsvc/dimse"
)

// Deliveries is [exchange.Deliverer.Deliveries].
func (a *Archive) Deliveries(ctx context.Context) ([]Delivery, error) {
	return a.Deliverer().Deliveries(ctx)
}

// CountDeliveries is [exchange.Deliverer.CountDeliveries].
func (a *Archive) CountDeliveries(ctx context.Context) (count int, since time.Time, err error) {
	return a.Deliverer().CountDeliveries(ctx)
}

// TakeCommitment is [exchange.Deliverer.TakeCommitment].
func (a *Archive) TakeCommitment(ctx context.Context, from string, r *dimse.CommitmentResult) error {
	return a.Deliverer().TakeCommitment(ctx, from, r)
}
