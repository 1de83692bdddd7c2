package retrieve

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// ShardsOf returns the layout of a pack without its key, which is enough to move or rebuild shards.
func ShardsOf(p *catalog.Pack) erasure.PackRef {
	return erasure.PackRef{
		Pack: p.ID, Encode: p.Encode, Geometry: p.Geometry, Placement: p.Placement, Generation: p.Generation,
		CellBytes: p.CellBytes, BlockBytes: p.BlockBytes, StreamBytes: p.StreamBytes, PlainBytes: p.PlainBytes,
		ManifestOffset: p.ManifestOffset, ManifestSize: p.ManifestSize,
	}
}

// PackKeyAAD binds a wrapped study key to its encode.
func PackKeyAAD(ring place.RingID, pack place.PackID, encode place.EncodeID) []byte {
	aad := []byte("osteon pack key 1")
	aad = append(aad, ring[:]...)
	aad = append(aad, pack[:]...)
	return append(aad, encode[:]...)
}

// OpenPack opens a sealed pack for reading. Outside a restore it leaves out the off-ring copy,
// because Storage Commitment vouches for the ring. The caller closes the pack.
func (src *Source) OpenPack(ctx context.Context, id place.PackID) (*erasure.SealedPack, error) {
	if src.cfg.Catalog.Restoring() {
		return src.openPack(ctx, id, nil)
	}
	return src.openPack(ctx, id, func(place.NodeID) bool { return false })
}

func (src *Source) openPack(ctx context.Context, id place.PackID, away func(place.NodeID) bool) (*erasure.SealedPack, error) {
	ref, err := src.findPack(ctx, id)
	if err != nil {
		return nil, err
	}
	ref.Away = away
	pack, err := src.cfg.Store.OpenSealed(ctx, ref)
	if err != nil {
		return nil, status.FromRead(err)
	}
	return pack, nil
}

// Present returns the placement of a pack without the shards that have not come back since a restore.
func (src *Source) Present(ctx context.Context, p *catalog.Pack) place.Placement {
	if last, err := setting.LastRestore.Get(src.cfg.Catalog); err != nil || p.SealedAt.After(last.Began) {
		return p.Placement
	}
	present, up := make(place.Placement, len(p.Placement)), append(src.nearby(), src.cfg.Ring.Self())
	for i, slot := range p.Placement {
		if slices.Contains(up, slot.Node) && src.cfg.Store.Reaches(ctx, ShardsOf(p), i) {
			present[i] = slot
		}
	}
	return present
}

// openShared opens a pack for reads through the cache.
func (src *Source) openShared(ctx context.Context, p *catalog.Pack) (*erasure.SealedPack, error) {
	ref, err := src.PackRef(p)
	if err != nil {
		return nil, err
	}
	pack, err := src.cfg.Store.OpenShared(ctx, ref)
	return pack, status.FromRead(err)
}

func (src *Source) lookUpPack(ctx context.Context, id place.PackID) (*catalog.Pack, error) {
	p, err := src.cfg.Catalog.Pack(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("look up pack %s: %w", id, err)
	}
	return p, nil
}

func (src *Source) findPack(ctx context.Context, id place.PackID) (erasure.PackRef, error) {
	p, err := src.lookUpPack(ctx, id)
	if err != nil {
		return erasure.PackRef{}, err
	}
	return src.PackRef(p)
}

// PackKey returns the key of a pack's only section. The error is that of the vault.
func PackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.Key, error) {
	key, err := keys.Unwrap(vault.WrappedKey(p.WrappedKey), PackKeyAAD(ring, p.ID, p.Encode))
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
	return keys.Wrap(key, PackKeyAAD(ring, p.ID, p.Encode))
}

// PackRef returns the layout of a pack together with its unwrapped key.
func (src *Source) PackRef(p *catalog.Pack) (erasure.PackRef, error) {
	key, err := PackKey(src.cfg.Vault, src.cfg.RingID, p)
	if err != nil {
		return erasure.PackRef{}, err
	}
	ref := ShardsOf(p)
	ref.Key = key
	return ref, nil
}
