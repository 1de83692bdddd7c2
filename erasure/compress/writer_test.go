package compress

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"osteon/erasure/compress/gradient"
)

func randomObject(rnd *rand.Rand) object {
	o := object{fanOut: 2 + rnd.IntN(4)}
	for range rnd.IntN(5) {
		n := rnd.IntN(2 << rnd.IntN(19))
		if rnd.IntN(8) == 0 {
			n = MaxChunk + holdBack*rnd.IntN(2) + rnd.IntN(3) - 1
		}
		l := gradient.Layout{SampleBytes: 1 + rnd.IntN(2), Samples: 1 + rnd.IntN(4), BigEndian: rnd.IntN(2) == 0}
		l.RowBytes = l.SampleBytes * l.Samples * (1 + rnd.IntN(2<<rnd.IntN(17)))
		r := Region{Pixels: l, FrameBytes: int64(l.RowBytes * rnd.IntN(700))}
		data := [...]func() []byte{
			func() []byte { return image(rnd.Uint64(), n, l) },
			func() []byte { return noise(rnd.Uint64(), n) },
			func() []byte { return text(n) },
			func() []byte { return make([]byte, n) },
		}[max(0, rnd.IntN(6)-2)]()
		o = o.add(data, [...]Region{r, r, r, {}, {Opaque: true}}[rnd.IntN(5)])
	}
	return o
}

func wildRegion(rnd *rand.Rand) Region {
	wild := func() int64 {
		return [...]int64{-1, 0, 1, 2, 3, 256, math.MaxInt64, math.MinInt64, rnd.Int64N(1000), rnd.Int64N(500_000)}[rnd.IntN(10)]
	}
	r := Region{Offset: wild(), Length: wild(), FrameBytes: wild(), Pixels: gray16, Opaque: rnd.IntN(8) == 0}
	if rnd.IntN(2) == 0 {
		r.Pixels = gradient.Layout{SampleBytes: int(wild()), Samples: int(wild()), RowBytes: int(wild())}
	}
	return r
}

func TestAnyDataWithAnyHintsComesBack(t *testing.T) {
	for seed := range uint64(250) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		o := randomObject(rnd)
		var b bytes.Buffer
		w := o.writer(&b)
		var seen []byte
		for rest := o.data; len(rest) > 0; rest = o.data[len(seen):] {
			lie := func() {
				if seed%3 == 0 && rnd.IntN(3) == 0 {
					w.Expect(wildRegion(rnd))
				}
			}
			lie()
			n := min(len(rest), 1+rnd.IntN(2<<rnd.IntN(19)))
			var got int
			var err error
			if rnd.IntN(2) == 0 {
				got, err = w.Write(rest[:n])
				seen = append(seen, rest[:n]...)
			} else {
				got, err = w.Take(int64(n), func(p []byte) int { return copy(p, rest) }, func(p []byte) { seen = append(seen, p...); lie() })
			}
			if err != nil || got == 0 || got > n {
				t.Fatalf("seed %d: %d of %d bytes were taken: %v", seed, got, n, err)
			}
		}
		stored := o.finish(t, w, &b)
		if !bytes.Equal(seen, o.data) {
			t.Fatalf("seed %d: Take showed other bytes than it was given", seed)
		}
		o.checkWhole(t, stored)
		r := o.reader(&memory{data: stored, piece: rnd.IntN(2) * (1 + rnd.IntN(70_000))})
		s := NewStream(bytes.NewReader(stored), o.size(), [32]byte{})
		var at int64
		for range 6 {
			off := rnd.Int64N(o.size()+1) * rnd.Int64N(2)
			n := rnd.Int64N(o.size()-off+1) >> rnd.IntN(6)
			o.checkRange(t, r, off, n)
			o.checkRange(t, r, off+n, min(o.size()-off-n, rnd.Int64N(2*MaxChunk)))

			skip := rnd.Int64N(o.size()-at+1) / 2
			if got, err := s.Skip(skip); got != skip || err != nil {
				t.Fatalf("seed %d: Skip(%d) = %d, %v", seed, skip, got, err)
			}
			at += skip
			p := make([]byte, rnd.Int64N(o.size()-at+1)/2)
			if _, err := io.ReadFull(s, p); err != nil || !bytes.HasPrefix(o.data[at:], p) {
				t.Fatalf("seed %d: the stream gives wrong bytes at %d: %v", seed, at, err)
			}
			at += int64(len(p))
		}
		if got, err := s.Skip(math.MaxInt64); got != o.size()-at || err != io.EOF {
			t.Fatalf("seed %d: Skip past the end = %d, %v; want %d, EOF", seed, got, err, o.size()-at)
		}
		s.Close()
	}
}

func TestEachKindOfDataGetsItsMethod(t *testing.T) {
	const n = 2 * MaxChunk
	pixels := Region{Pixels: gray16}
	for name, c := range map[string]struct {
		object
		want string
	}{
		"empty":               {object{}, ""},
		"one byte":            {object{data: []byte{7}}, "r"},
		"text":                {object{data: text(n)}, "zz"},
		"noise":               {object{data: noise(1, n)}, "rr"},
		"slice":               {scan(1), "zgggg"},
		"noise as pixels":     {object{}.add(noise(1, n), pixels), "rr"},
		"text as pixels":      {object{}.add(text(n), Region{Pixels: gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: 1022}}), "zzz"},
		"pixels after noise":  {object{}.add(append(noise(1, n+n/4), image(1, n/4, gray16)...), pixels), "rrg"},
		"opaque":              {object{}.add(text(n), Region{Opaque: true}), "rrrr"},
		"unsupported samples": {object{}.add(text(n), Region{Pixels: gradient.Layout{SampleBytes: 4, Samples: 1, RowBytes: 64}}), "zz"},
		"every kind":          {everyKind(), "zggggrz"},
	} {
		stored := c.store(t)
		if got := methods(stored); got != c.want {
			t.Errorf("%s: the methods are %q, want %q", name, got, c.want)
		}
		if limit := len(c.data) + 116 + 44*len(c.want); len(stored) > limit {
			t.Errorf("%s: %d bytes are stored, want at most %d", name, len(stored), limit)
		}
		c.checkWhole(t, stored)
	}
}

func TestAHintMayComeAfterReadAhead(t *testing.T) {
	for _, header := range []int{0, 3000, MaxChunk - 2, MaxChunk, MaxChunk + holdBack - 2, 3*MaxChunk + 70_000} {
		o := object{}.add(text(header), Region{}).add(image(1, 1<<19, gray16), Region{Pixels: gray16})
		var b bytes.Buffer
		w := NewWriter(&b)
		w.Write(o.data[:header+holdBack])
		w.Expect(o.regions[0])
		w.Write(o.data[header+holdBack:])
		if late := o.finish(t, w, &b); !bytes.Equal(late, o.store(t)) {
			t.Errorf("header of %d bytes: the late hint gives chunks %q, the early one %q", header, methods(late), methods(o.store(t)))
		}
	}
}

func TestChunksEndWithRowsAndFrames(t *testing.T) {
	for _, c := range []struct{ row, frame int64 }{{1026, 1026 * 513}, {30, 30 * 7}, {1000, MaxChunk / 1000 * 1000}, {MaxChunk + 2, 2*MaxChunk + 4}} {
		r := Region{Length: -1, Pixels: gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: int(c.row)}, FrameBytes: c.frame}
		for at := int64(0); at < 3*max(c.frame, MaxChunk); {
			n := r.toBoundary(at)
			splitsRow := c.row <= MaxChunk && n%c.row != 0
			joinsPartsOfFrames := at/c.frame != (at+n-1)/c.frame && (at%c.frame != 0 || n%c.frame != 0)
			if n < MaxChunk/4 || n > MaxChunk || n%2 != 0 || splitsRow || joinsPartsOfFrames {
				t.Fatalf("%+v: the chunk at %d has %d bytes", c, at, n)
			}
			at += n
		}
	}
}

func TestAContainerNeverHasTheLengthOfItsDataSet(t *testing.T) {
	padded := 0
	for zeros := 100; zeros < 300; zeros++ {
		o := object{}.add(noise(1, 600), Region{Opaque: true}).add(make([]byte, zeros), Region{})
		stored := o.store(t) // fails on equal lengths
		if all := records(stored); all[len(all)-2].kind() == kindPadding {
			padded++
			o.checkWhole(t, stored)
			if _, err := o.reader(&memory{data: stored}).index.find(t.Context(), 610); err != nil {
				t.Error(err)
			}
		}
	}
	if padded == 0 {
		t.Error("no length needed padding, so the test shows nothing")
	}
}

func TestAChunkThatDoesNotDecodeToItsInputIsStoredRaw(t *testing.T) {
	for name, fault := range map[string]func([]byte) []byte{
		"wrong bit":    func(body []byte) []byte { body[len(body)/2] ^= 4; return body },
		"wrong length": func(body []byte) []byte { return body[:len(body)-1] },
	} {
		o := scan(1)
		var b bytes.Buffer
		w := o.writer(&b)
		w.encode = func(h *header, room, data []byte, r Region) []byte { return fault(encode(h, room, data, r)) }
		w.Write(o.data)
		sum, err := w.Finish(o.identity().digest)
		if got := methods(b.Bytes()); err != nil || sum.Mismatches != 5 || got != strings.Repeat("r", 5) {
			t.Errorf("%s: got %+v, %v and methods %q; want 5 mismatches, all raw", name, sum, err, got)
		}
		o.checkWhole(t, b.Bytes())
	}
}

var errBroken = errors.New("broken")

// breaking fails one write, the one after left have succeeded.
type breaking struct{ left int }

func (b *breaking) Write(p []byte) (int, error) {
	if b.left--; b.left == -1 {
		return 0, errBroken
	}
	return len(p), nil
}

func TestAFailedWriteFailsTheContainer(t *testing.T) {
	o := everyKind()
	for i := range 1 + 2*len(records(o.store(t))) {
		w := o.writer(&breaking{i})
		w.Write(o.data)
		if _, err := w.Finish([32]byte{}); err != errBroken {
			t.Fatalf("write %d failed, but Finish returns %v", i, err)
		}
	}
}

func TestAClosedWriterRefusesEveryCall(t *testing.T) {
	w := NewWriter(&breaking{})
	w.Write([]byte("held back"))
	w.Close()
	w.Close()
	_, errWrite := w.Write([]byte{1})
	_, errTake := w.Take(1, nil, nil)
	_, errFinish := w.Finish([32]byte{})
	if errWrite != errClosed || errTake != errClosed || errFinish != errClosed {
		t.Errorf("got %v, %v and %v; want %v", errWrite, errTake, errFinish, errClosed)
	}
}

// A bit changes after the caller has hashed it, while it waits in the writer or is being encoded.
func TestInputThatChangesInMemoryFailsTheContainer(t *testing.T) {
	for name, o := range map[string]object{"pixels": scan(1), "text": {data: text(300_000)}, "noise": {data: noise(1, 300_000)}} {
		for _, when := range []string{"waiting after Write", "waiting after Take", "before encoding", "after encoding"} {
			w := o.writer(io.Discard)
			first := true
			flip := func(now string, b []byte) {
				if now == when && first {
					b[0], first = b[0]^1, false
				}
			}
			w.encode = func(h *header, room, data []byte, r Region) []byte {
				flip("before encoding", data)
				defer flip("after encoding", data)
				return encode(h, room, data, r)
			}
			w.Write(o.data[:100])
			flip("waiting after Write", *w.buffer)
			w.Take(100, func(p []byte) int { return copy(p, o.data[100:]) }, func(p []byte) { flip("waiting after Take", p) })
			w.Write(o.data[200:])
			if _, err := w.Finish(o.identity().digest); err == nil || !strings.Contains(err.Error(), "changed in memory") {
				t.Errorf("%s, %s: Finish returns %v", name, when, err)
			}
		}
	}
}
