package dicomsvc

import (
	"context"
	"iter"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

func Ahead[I any, O any](ctx context.Context, items iter.Seq[I], ready func(context.Context, I) O, drop func(O)) iter.Seq[O] {
	return retrieve.Ahead(ctx, items, ready, drop)
}
func AsReceived(in *Instance) *Instance { return retrieve.AsReceived(in) }
func Corrected(ctx context.Context, from erasure.Object, stored Instance, study string, instance string, change *catalog.Amendment) (*Object, error) {
	return retrieve.Corrected(ctx, from, stored, study, instance, change)
}

type Described = retrieve.Described
type Instance = retrieve.Instance
type Object = retrieve.Object

func PackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.Key, error) {
	return retrieve.PackKey(keys, ring, p)
}
func RewrapPackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.WrappedKey, error) {
	return retrieve.RewrapPackKey(keys, ring, p)
}

type Survivors = retrieve.Survivors

const headersAtOnce = retrieve.HeadersAtOnce

var newInstance = retrieve.NewInstance
var packKeyAAD = retrieve.PackKeyAAD
var shardsOf = retrieve.ShardsOf
