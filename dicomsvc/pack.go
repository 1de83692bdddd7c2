package dicomsvc

import (
	"context"
	"fmt"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// shardsOf returns what moving or mending shards of a pack takes: all but its key.
func shardsOf(p *catalog.Pack) erasure.PackRef {
	return erasure.PackRef{
		Pack: p.ID, Encode: p.Encode, Geometry: p.Geometry, Placement: p.Placement, Generation: p.Generation,
		CellBytes: p.CellBytes, BlockBytes: p.BlockBytes, StreamBytes: p.StreamBytes, PlainBytes: p.PlainBytes,
		ManifestOffset: p.ManifestOffset, ManifestSize: p.ManifestSize,
	}
}

// packKeyAAD binds a wrapped study key to its encode.
func packKeyAAD(ring place.RingID, pack place.PackID, encode place.EncodeID) []byte {
	aad := []byte("osteon pack key 1")
	aad = append(aad, ring[:]...)
	aad = append(aad, pack[:]...)
	return append(aad, encode[:]...)
}

// openPack opens a sealed pack for reading.
func (a *Archive) openPack(ctx context.Context, id place.PackID) (*erasure.SealedPack, error) {
	ref, err := a.findPack(ctx, id)
	if err != nil {
		return nil, err
	}
	pack, err := a.store.OpenSealed(ctx, ref)
	if err != nil {
		return nil, readError(err)
	}
	return pack, nil
}

func (a *Archive) findPack(ctx context.Context, id place.PackID) (erasure.PackRef, error) {
	p, err := a.catalog.Pack(ctx, id)
	if err != nil {
		return erasure.PackRef{}, fmt.Errorf("look up pack %s: %w", id, err)
	}
	return a.packRef(p)
}

// PackKey returns the key of a pack's only section. The error is that of the vault.
func PackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.Key, error) {
	key, err := keys.Unwrap(vault.WrappedKey(p.WrappedKey), packKeyAAD(ring, p.ID, p.Encode))
	if err != nil {
		return key, fmt.Errorf("unwrap the key of pack %s: %w", p.ID, err)
	}
	return key, nil
}

// RewrapPackKey returns the key of a pack's only section as the vault wraps new keys. The error is that of the vault.
func RewrapPackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.WrappedKey, error) {
	key, err := PackKey(keys, ring, p)
	if err != nil {
		return nil, err
	}
	return keys.Wrap(key, packKeyAAD(ring, p.ID, p.Encode))
}

func (a *Archive) packRef(p *catalog.Pack) (erasure.PackRef, error) {
	key, err := PackKey(a.cfg.Vault, a.cfg.Ring, p)
	if err != nil {
		return erasure.PackRef{}, err
	}
	ref := shardsOf(p)
	ref.Key = key
	return ref, nil
}
