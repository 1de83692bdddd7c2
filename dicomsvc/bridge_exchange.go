package dicomsvc

import (
	"context"
	"iter"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
)

type Delivery = exchange.Delivery

var ErrNotTaken = exchange.ErrNotTaken

const FetchByGet = exchange.FetchByGet
const FetchByMove = exchange.FetchByMove

type FetchRequest = exchange.FetchRequest
type Fetched = exchange.Fetched

type NotFetched = exchange.NotFetched
type UnprovenError = exchange.UnprovenError

// Delete these once Open makes the Fetcher and the Deliverer, and Run starts the Deliverer.

func (a *Archive) oweLoop(context.Context)          {} // part of Deliverer.Run
func (a *Archive) deliveryLoop(ctx context.Context) { a.Deliverer().Run(ctx) }
func (a *Archive) Fetch(ctx context.Context, r FetchRequest, progress func(Fetched)) (Fetched, error) {
	return exchange.NewFetcher(a.fetcherConfig()).Fetch(ctx, r, progress)
}
func (a *Archive) FindAt(ctx context.Context, p Principal, ae string, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
	return exchange.NewFetcher(a.fetcherConfig()).FindAt(ctx, p, ae, keys)
}
