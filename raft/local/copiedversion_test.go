package local

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
)

func TestCopiedVersion(t *testing.T) {
	d, err := Open(Config{FS: vfs.NewMem(), Dir: "local"})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	encode, at, want := place.EncodeID{1}, time.Unix(1000, 0), CopiedVersion{ID: "v1", ETag: "e1"}
	if err := d.SetCopiedVersion(encode, 2, 7, at, want); err != nil {
		t.Fatal(err)
	}
	const golden = "\x01\x07\x00\x00\x00\x00\x00\x00\x00v1\x00e1"
	if stored, err := d.get(copiedVersionKey(encode, 2)); string(stored) != golden || err != nil {
		t.Errorf("stored %q, %v; want %q", stored, err, golden)
	}
	if got, ok, err := d.CopiedVersion(encode, 2, 7); got != want || !ok || err != nil {
		t.Errorf("got %+v, %t, %v", got, ok, err)
	}
	if seen, err := d.Copied(encode, 2, 7); !seen.Equal(at) || err != nil {
		t.Errorf("seen at %v, %v; want %v", seen, err, at)
	}
	if _, ok, err := d.CopiedVersion(encode, 2, 8); ok || err != nil {
		t.Errorf("in another copy: %t, %v", ok, err)
	}
}
