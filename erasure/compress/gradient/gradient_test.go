package gradient

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"testing"
)

// reference encodes bit by bit, as docs/compression-pixels.md says. It shares no code with Encode.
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

// Lengths and row lengths near the edges between the kernels.
func TestSmallSizes(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for size := 1; size <= 2; size++ {
		for row := 1; row <= 100; row++ {
			l := Layout{SampleBytes: size, Samples: 1 + row%MaxSamples, RowBytes: row * size}
			src := image(r, 200*size, l, 8*size)
			for n := row % 7; n < len(src); n += 7 {
				checkRoundTrip(t, src[:n], l)
			}
		}
	}
}

func TestExtremeChunks(t *testing.T) {
	noise := make([]byte, 16<<10+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, src := range [][]byte{
		noise, make([]byte, len(noise)), bytes.Repeat([]byte{0xff}, len(noise)),
		bytes.Repeat([]byte{0, 0, 0, 0x80}, 1000), bytes.Repeat([]byte{0xff, 0x7f, 0, 0x80, 0}, 1000),
	} {
		for _, row := range []int{2, 32, 1022, 16 << 10, MaxRowBytes} {
			checkRoundTrip(t, src, Layout{SampleBytes: 1, Samples: 3, RowBytes: row})
			checkRoundTrip(t, src, Layout{SampleBytes: 2, Samples: 1, RowBytes: row})
			checkRoundTrip(t, src, Layout{SampleBytes: 2, Samples: 3, RowBytes: row, BigEndian: true})
		}
	}
}

// The example of docs/compression-pixels.md. Stored images depend on these bytes.
func TestDocumentedExample(t *testing.T) {
	l := Layout{SampleBytes: 2, Samples: 1, RowBytes: 8}
	src := []byte{10, 0, 12, 0, 13, 0, 13, 0, 11, 0, 14, 0, 14, 0, 12, 0}
	const want = "05" + "9408704518" + "0000000000"
	got := make([]byte, Bound(len(src)))
	if got := hex.EncodeToString(got[:Encode(got, src, l)]); got != want {
		t.Errorf("encoded %s, want %s", got, want)
	}
	checkRoundTrip(t, src, l)
}

func TestWrongLengthIsRefused(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	for range 40 {
		l := randomLayout(r)
		src := image(r, r.IntN(1000), l, 16)
		packed := reference(src, l)
		longer := append(packed, make([]byte, 2*window)...)
		for n := range len(longer) {
			if err := Decode(src, longer[:n], l); errors.Is(err, errLength) == (n == len(packed)) {
				t.Fatalf("%+v: %d bytes of %d: %v", l, n, len(packed), err)
			}
		}
	}
}

func TestInvalidLayoutIsRefused(t *testing.T) {
	for _, l := range []Layout{
		{},
		{SampleBytes: 4, Samples: 1, RowBytes: 8},
		{SampleBytes: 1, Samples: 0, RowBytes: 8},
		{SampleBytes: 1, Samples: MaxSamples + 1, RowBytes: 9},
		{SampleBytes: 1, Samples: 1, RowBytes: 0},
		{SampleBytes: 1, Samples: 1, RowBytes: MaxRowBytes + 1},
		{SampleBytes: 2, Samples: 1, RowBytes: 7},
	} {
		if err := Decode(nil, nil, l); l.Valid() || !errors.Is(err, errLayout) {
			t.Errorf("%+v: valid %t, Decode: %v", l, l.Valid(), err)
		}
	}
}

func TestNoAllocations(t *testing.T) {
	l := Layout{SampleBytes: 2, Samples: 1, RowBytes: 200}
	src := image(rand.New(rand.NewPCG(4, 4)), 4001, l, 8)
	packed, back := make([]byte, Bound(len(src))), make([]byte, len(src))
	if n := testing.AllocsPerRun(10, func() {
		if err := Decode(back, packed[:Encode(packed, src, l)], l); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations for a round trip", n)
	}
}

// checkAnyInput decodes bytes that no encoder wrote. Both kernels must give the same answer.
func checkAnyInput(t *testing.T, dst, src []byte, l Layout) error {
	t.Helper()
	want := dirty(len(dst))
	wantErr, err := decode(want, src, l, false), Decode(dst, src, l)
	if !errors.Is(err, wantErr) || err == nil && !bytes.Equal(dst, want) {
		t.Fatalf("%+v, %d bytes from %x: the kernels disagree (%v, %v)", l, len(dst), src, err, wantErr)
	}
	return err
}

// fitted returns data, repeated or cut to the length that its first bytes demand as widths.
func fitted(data []byte, n int, l Layout) []byte {
	at := func(i int) byte { return data[i%len(data)] }
	blocks := (n/l.SampleBytes + blockSamples - 1) / blockSamples
	length := blocks + n%l.SampleBytes
	for b := range blocks {
		length += 2*widthOf(at(b)&15) + 2*widthOf(at(b)>>4)
	}
	out := make([]byte, length)
	for i := range out {
		out[i] = at(i)
	}
	return out
}

func FuzzGradient(f *testing.F) {
	r := rand.New(rand.NewPCG(5, 5))
	for kind := range byte(32) {
		f.Add(image(r, 700, randomLayout(r), 16), kind, uint16(10+3*kind), uint16(900))
	}
	f.Fuzz(func(t *testing.T, data []byte, kind byte, row, n uint16) {
		l := Layout{SampleBytes: 1 + int(kind&1), BigEndian: kind&2 != 0, Samples: 1 + int(kind>>2)%MaxSamples}
		l.RowBytes = (1 + int(row)) * l.SampleBytes
		checkRoundTrip(t, data, l)
		dst := dirty(int(n))
		_ = checkAnyInput(t, dst, data, l)
		if len(data) > 0 {
			if err := checkAnyInput(t, dst, fitted(data, len(dst), l), l); err != nil {
				t.Fatalf("%+v: input of the right length is refused: %v", l, err)
			}
		}
	})
}

func BenchmarkKernels(b *testing.B) {
	for _, c := range []struct {
		name string
		l    Layout
	}{
		{"gray16", Layout{SampleBytes: 2, Samples: 1, RowBytes: 1024}},
		{"gray16be", Layout{SampleBytes: 2, Samples: 1, RowBytes: 1024, BigEndian: true}},
		{"gray8", Layout{SampleBytes: 1, Samples: 1, RowBytes: 1024}},
		{"rgb8", Layout{SampleBytes: 1, Samples: 3, RowBytes: 3 * 640}},
	} {
		src := image(rand.New(rand.NewPCG(6, 6)), 128<<10, c.l, 8)
		packed, back := make([]byte, Bound(len(src))), make([]byte, len(src))
		n := Encode(packed, src, c.l)
		for _, kernel := range []string{"best", "portable"} {
			vector := hasVector && kernel == "best"
			b.Run(c.name+"/"+kernel+"/encode", func(b *testing.B) {
				b.SetBytes(int64(len(src)))
				for b.Loop() {
					encode(packed, src, c.l, vector)
				}
			})
			b.Run(c.name+"/"+kernel+"/decode", func(b *testing.B) {
				b.SetBytes(int64(len(src)))
				for b.Loop() {
					if err := decode(back, packed[:n], c.l, vector); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
