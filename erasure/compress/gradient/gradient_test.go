package gradient

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// reference encodes bit by bit, as docs/compression-format.md says. It shares no code with Encode.
func reference(src []byte, l Layout) []byte {
	n, modulus := len(src)/l.SampleBytes, 1<<(8*l.SampleBytes)
	x := func(i int) int {
		switch {
		case i < 0:
			return 0
		case l.SampleBytes == 1:
			return int(src[i])
		case l.BigEndian:
			return int(src[2*i])<<8 | int(src[2*i+1])
		}
		return int(src[2*i+1])<<8 | int(src[2*i])
	}
	s, row := l.Samples, l.RowBytes/l.SampleBytes
	z := make([]int, (n+31)/32*32)
	for i := range n {
		r := (x(i) - x(i-s) - x(i-row) + x(i-row-s)) & (modulus - 1)
		if z[i] = 2 * r; r >= modulus/2 {
			z[i] = 2*(modulus-r) - 1
		}
	}
	out := make([]byte, len(z)/32)
	for g := range len(z) / 16 {
		group, w := z[16*g:][:16], 0
		for _, v := range group {
			for v>>w != 0 {
				w++
			}
		}
		out[g/2] |= byte(min(w, 15) << (g % 2 * 4))
		if w == 15 {
			w = 16
		}
		packed := make([]byte, 2*w)
		for k := range 16 * w {
			packed[k/8] |= byte(group[k/w] >> (k % w) & 1 << (k % 8))
		}
		out = append(out, packed...)
	}
	return append(out, src[n*l.SampleBytes:]...)
}

func randomLayout(r *rand.Rand) Layout {
	l := Layout{SampleBytes: 1 + r.IntN(2), Samples: 1 + r.IntN(MaxSamples), BigEndian: r.IntN(2) == 0}
	l.RowBytes = l.SampleBytes * (1 + r.IntN([]int{20, 100, 700}[r.IntN(3)]))
	return l
}

// image returns n bytes whose residuals have up to maxWidth bits. The width changes from group to
// group, and some images end in a flat stretch, which has no packed bytes.
func image(r *rand.Rand, n int, l Layout, maxWidth int) []byte {
	data := make([]byte, n)
	x := make([]uint16, n/l.SampleBytes)
	at := func(i int) uint16 {
		if i < 0 {
			return 0
		}
		return x[i]
	}
	row, flat, w := l.RowBytes/l.SampleBytes, r.IntN(4*len(x)+1), 0
	for i := range x {
		if i%16 == 0 {
			if w = r.IntN(maxWidth + 1); i > flat {
				w = 0
			}
		}
		z := uint16(r.IntN(1 << w))
		x[i] = at(i-l.Samples) + at(i-row) - at(i-row-l.Samples) + (z>>1 ^ -(z & 1))
		switch {
		case l.SampleBytes == 1:
			data[i] = byte(x[i])
		case l.BigEndian:
			data[2*i], data[2*i+1] = byte(x[i]>>8), byte(x[i])
		default:
			data[2*i], data[2*i+1] = byte(x[i]), byte(x[i]>>8)
		}
	}
	if n%l.SampleBytes != 0 {
		data[n-1] = byte(r.Uint32())
	}
	return data
}

// dirty returns a buffer that is not zero, as a pooled buffer is not.
func dirty(n int) []byte { return bytes.Repeat([]byte{0xa5}, n) }

// checkRoundTrip checks that both kernels write the reference's bytes and decode them.
func checkRoundTrip(t *testing.T, src []byte, l Layout) {
	t.Helper()
	want := reference(src, l)
	for _, vector := range []bool{false, hasVector} {
		got := dirty(Bound(len(src)))
		if got = got[:encode(got, src, l, vector)]; !bytes.Equal(got, want) {
			t.Fatalf("%+v, %d bytes, vector %t: encoded\n%x, want\n%x", l, len(src), vector, got, want)
		}
		back := dirty(len(src))
		if err := decode(back, got, l, vector); err != nil || !bytes.Equal(back, src) {
			t.Fatalf("%+v, %d bytes, vector %t: %v, decoded\n%x, want\n%x", l, len(src), vector, err, back, src)
		}
	}
}

func TestKernelsMatchReference(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		l := randomLayout(r)
		checkRoundTrip(t, image(r, r.IntN(3*l.RowBytes+400), l, r.IntN(17)), l)
	}
}
