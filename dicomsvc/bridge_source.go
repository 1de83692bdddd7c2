package dicomsvc

import (
	"context"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Delete each forwarder with its last caller.

func (a *Archive) open(ctx context.Context, in *Instance) (*Object, error) {
	return a.source.Open(ctx, in)
}
func (a *Archive) openPack(ctx context.Context, id place.PackID) (*erasure.SealedPack, error) {
	return a.source.OpenPack(ctx, id)
}
func (a *Archive) openPacked(ctx context.Context, l catalog.Located) (erasure.Object, error) {
	return a.source.OpenPacked(ctx, l)
}
func (a *Archive) packRef(p *catalog.Pack) (erasure.PackRef, error) { return a.source.PackRef(p) }
func (a *Archive) charsetOf(in *catalog.Instance) string            { return a.cfg.Directory.Charset(in) }
func (a *Archive) storedHeader(ctx context.Context, in *Instance, _ *Object) (*dicom.Dataset, error) {
	return a.source.StoredHeader(ctx, in)
}

// ReadWithout forwards to [retrieve.Source.ReadWithout].
func (a *Archive) ReadWithout(ctx context.Context, study string, away func(place.NodeID) bool) (Survivors, error) {
	return a.source.ReadWithout(ctx, study, away)
}
