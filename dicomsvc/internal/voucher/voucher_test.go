package voucher

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"reflect"
	"testing"
	"time"

	"osteon/erasure/place"
)

var update = flag.Bool("update", false, "rewrite golden files")

// Nothing but the signed bytes passes for a voucher.
func FuzzRead(f *testing.F) {
	const golden = "testdata/voucher-1.golden"
	key := [32]byte{1}
	want := &Voucher{[]byte{2}, "CT", place.NodeID{3}, time.Unix(4, 0).UTC(), "NORTH", true, "a", NameSum("Тестов")}
	signed, err := want.Encode(key, 7)
	if *update {
		err = errors.Join(err, os.WriteFile(golden, signed, 0o644))
	}
	if kept, _ := os.ReadFile(golden); err != nil || !bytes.Equal(kept, signed) || len(signed)%2 != 1 {
		f.Fatalf("got %q, %v; want the odd number of bytes in %s", signed, err, golden)
	}
	foreign, _ := want.Encode([32]byte{2}, 7)
	for _, seed := range [][]byte{signed, foreign, signed[:40], bytes.Replace(signed, []byte("NORTH"), []byte("SOUTH"), 1)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := Read(bytes.NewReader(b), key)
		if (err == nil) != bytes.HasPrefix(b, signed) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", b, got, err)
		}
	})
}
