package bench

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCatalogUseCountsHardLinksOnce(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{
		"catalog/db/1.sst": 1000, "catalog/db/2.sst": 1000, "catalog/db/3.log": 200, "raft/log/1.sst": 30, "raft/snap/0.sst": 4,
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, make([]byte, size), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Link(filepath.Join(dir, "catalog/db/1.sst"), filepath.Join(dir, "raft/snap/1.sst")); err != nil {
		t.Fatal(err)
	}
	if got, want := measureCatalog(dir), (catalogUse{tables: 2000, buffers: 200, log: 30, snapshot: 4}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
