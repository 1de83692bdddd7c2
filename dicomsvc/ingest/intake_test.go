package ingest

import (
	"bytes"
	"crypto/sha256"
	"io"
	"testing"

	"osteon/erasure/compress"
)

func TestHeaderThatChangesInMemoryIsRefused(t *testing.T) {
	for _, flip := range []byte{0, 1} {
		w := compress.NewWriter(io.Discard)
		in := &intake{hash: sha256.New(), early: new(bytes.Buffer), sink: w}
		for _, piece := range []string{"a header ", "in two pieces"} {
			if err := in.keep([]byte(piece)); err != nil {
				t.Fatal(err)
			}
		}
		in.early.Bytes()[3] ^= flip
		if err := in.release(); (err != nil) != (flip != 0) {
			t.Errorf("bits changed: %d, release returns %v", flip, err)
		}
		w.Close()
	}
}
