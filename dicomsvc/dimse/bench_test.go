package dimse

import (
	"bytes"
	"context"
	"io"
	"testing"
)

// discard is a handler that keeps nothing.
func discard() *archive {
	return &archive{storing: func(_ context.Context, r *StoreRequest) StoreResponse {
		io.Copy(io.Discard, struct{ io.Reader }{r.Data})
		return StoreResponse{}
	}}
}

// BenchmarkClientStore measures our own client into a discarding handler.
func BenchmarkClientStore(b *testing.B) {
	s := start(b, discard())
	c := s.dial(b, s.dialConfig())
	data := image(b, uidOf(1), 512<<10)
	b.SetBytes(int64(len(data)))
	for b.Loop() {
		res, err := c.Store(context.Background(), StoreArgs{SOPClass: ctStorage, SOPInstance: uidOf(1), Syntax: ExplicitLittleEndian, Data: bytes.NewReader(data)})
		if err != nil || res.Status != 0 {
			b.Fatal(res, err)
		}
	}
}
