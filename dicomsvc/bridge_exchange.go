package dicomsvc

import "osteon/dicomsvc/exchange"

type Delivery = exchange.Delivery

var ErrNotTaken = exchange.ErrNotTaken

const FetchByGet = exchange.FetchByGet
const FetchByMove = exchange.FetchByMove

type FetchRequest = exchange.FetchRequest
type Fetched = exchange.Fetched

type NotFetched = exchange.NotFetched
type UnprovenError = exchange.UnprovenError
