package query

import (
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// Counting matches above the catalog would pass over all earlier ones for every page.
func TestLatePagesWithHeaderKeysAreFoundByTheCatalog(t *testing.T) {
	keys := []catalog.Key{{Tag: dicom.KVP, VR: dicom.DS, Values: []string{"120"}}}
	for offset, want := range map[int]bool{0: true, headersMatchedMax: true, headersMatchedMax + 1: false} {
		q := &catalog.Query{Level: catalog.LevelImage, Keys: keys, Offset: offset, Limit: 100}
		if got := new(Service).byHeaders(t.Context(), catalog.Principal{}, q, nil) != nil; got != want {
			t.Errorf("offset %d: reads headers %v, want %v", offset, got, want)
		}
	}
}
