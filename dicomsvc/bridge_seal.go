package dicomsvc

import (
	"context"

	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/raft/catalog"
)

type SealPolicy = seal.Policy
type HotStatus = seal.HotStatus

const LineageEdition = seal.LineageEdition

func PackLineage(ctx context.Context, store *erasure.Store, p *catalog.Pack) (erasure.Lineage, error) {
	return seal.PackLineage(ctx, store, p)
}
