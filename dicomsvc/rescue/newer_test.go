package rescue

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func TestAnInstanceThatTheCatalogLacksDoesNotHideAMissingOne(t *testing.T) {
	t.Parallel()
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }})
	if err != nil {
		t.Fatal(err)
	}
	defer cat.Close()
	b := newBones(t)
	b.seal("1.2", newVersion("1.2.1.1", 1, 100))
	journals := func(yield func(*Journalled, error) bool) {
		yield(journalled("1.4", newVersion("1.4.1.1", 2, 200), place.PackID{}), nil)
	}
	r, err := Run(t.Context(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Journals: journals, Catalog: cat.Reader, Out: "out"})
	if err != nil || r.Journalled != 1 || r.Unsealed-r.UnsealedRescued != b.head.Unsealed {
		t.Errorf("got %+v, %v", r, err)
	}
}
