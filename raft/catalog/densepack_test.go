package catalog

import (
	"testing"

	"osteon/erasure/dense"
	"osteon/erasure/place"
)

func TestTheFormatsOfDensePacksAreOfEdition6(t *testing.T) {
	spare, seal := SparePack{place.PackID{7}, 4}, Seal{Entries: []SealEntry{{Offset: dense.Base}}}
	if editionOf(spare) != EditionDense || editionOf(seal) != EditionDense || editionOf(Seal{Entries: []SealEntry{{}}}) != 1 {
		t.Error("a command has the wrong edition")
	}
	entry, err := Encode(Batch{Time: at(3), Commands: []Command{spare}})
	succeeds(t, err)
	if batch, err := DecodeNote(golden(t, "batch-spare.golden", entry)); err != nil || batch.Commands[0] != Command(spare) {
		t.Errorf("got %+v, %v", batch, err)
	}
	row := packRow{Pack: Pack{
		Study: "1.2", Geometry: place.Geometry{K: 1}, Placement: place.Placement{{}}, Instances: 2, Containers: 2, SavedBytes: 900,
		Density: Density{Dense: true, DenseSaved: 300, DenseGain: 4},
	}}
	if got, err := decodePackRow(golden(t, "pack-dense.golden", row.encode())); err != nil || got.Density != row.Density || got.SavedBytes != 900 {
		t.Errorf("got %+v, %v", got, err)
	}
}
