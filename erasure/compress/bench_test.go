package compress

import (
	"bytes"
	"io"
	"testing"
)

func eachLoad(b *testing.B, run func(*testing.B, object)) {
	header := object{}.add(text(3000), Region{})
	for _, c := range []struct {
		name string
		object
	}{
		{"slice", scan(1)},
		{"noise", header.add(noise(1, 1<<19), Region{Pixels: gray16})},
		{"opaque", object{}.add(text(3000), Region{}).add(noise(1, 1<<19), Region{Opaque: true})},
		{"unhinted-noise", object{data: noise(1, 1<<19)}},
		{"text", object{data: text(1 << 19)}},
		{"header", object{data: text(3000)}},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.SetBytes(c.size())
			b.ReportAllocs()
			run(b, c.object)
		})
	}
}

// BenchmarkWrite takes 16 KiB at a time, as from the network.
func BenchmarkWrite(b *testing.B) {
	eachLoad(b, func(b *testing.B, o object) {
		var sum Summary
		for b.Loop() {
			w := o.writer(io.Discard)
			for rest := o.data; len(rest) > 0; {
				n, _ := w.Take(16<<10, func(p []byte) int { return copy(p, rest) }, func([]byte) {})
				rest = rest[n:]
			}
			sum, _ = w.Finish([32]byte{})
		}
		b.ReportMetric(float64(sum.Size)/float64(sum.Stored), "ratio")
	})
}

func BenchmarkRead(b *testing.B) {
	eachLoad(b, func(b *testing.B, o object) {
		stored := shared(o.store(b))
		for b.Loop() {
			if err := NewReader(stored, o.size(), [32]byte{}).CopyRange(b.Context(), io.Discard, 0, o.size()); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkSkip(b *testing.B) {
	eachLoad(b, func(b *testing.B, o object) {
		stored := o.store(b)
		for b.Loop() {
			s := NewStream(bytes.NewReader(stored), o.size(), [32]byte{})
			if _, err := s.Skip(o.size()); err != nil {
				b.Fatal(err)
			}
			s.Close()
		}
	})
}
