package dicomsvc

import (
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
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
