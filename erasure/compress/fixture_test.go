package compress

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"osteon/erasure/compress/gradient"
)

var gray16 = gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: 1024}

// noise, text and image return bytes that suit the raw, zstd and gradient methods.
func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	return b
}

func text(n int) []byte {
	var b []byte
	for i := 0; len(b) < n; i++ {
		b = fmt.Appendf(b, "element %d has the value %d; ", i, i*i%97)
	}
	return b[:n]
}

func image(seed uint64, n int, l gradient.Layout) []byte {
	b := noise(seed, n)
	for i := 0; i+l.SampleBytes <= n; i += l.SampleBytes {
		v := i%l.RowBytes/(l.SampleBytes*l.Samples) + i/l.RowBytes + int(b[i]&7)
		switch {
		case l.SampleBytes == 1:
			b[i] = byte(v)
		case l.BigEndian:
			b[i], b[i+1] = byte(v>>8), byte(v)
		default:
			b[i], b[i+1] = byte(v), byte(v>>8)
		}
	}
	return b
}

// object is a data set with its hints.
type object struct {
	data    []byte
	regions []Region
	fanOut  int // 0 is the default
}

func (o object) add(data []byte, r Region) object {
	if r != (Region{}) {
		r.Offset, r.Length = int64(len(o.data)), int64(len(data))
		o.regions = append(o.regions, r)
	}
	o.data = append(o.data, data...)
	return o
}

func (o object) size() int64 { return int64(len(o.data)) }

// scan is a header followed by frames of 512 x 512 x 16 bits.
func scan(frames int) object {
	return object{}.add(text(3000), Region{}).add(image(1, frames<<19, gray16), Region{Pixels: gray16, FrameBytes: 1 << 19})
}

// everyKind is a small object with every method, several layouts and an index of three levels.
func everyKind() object {
	o := object{fanOut: 2}.add(text(700), Region{})
	for i, l := range []gradient.Layout{
		{SampleBytes: 2, Samples: 1, RowBytes: 66},
		{SampleBytes: 2, Samples: 3, RowBytes: 60, BigEndian: true},
		{SampleBytes: 1, Samples: 1, RowBytes: 37},
		{SampleBytes: 1, Samples: 3, RowBytes: 75},
	} {
		o = o.add(image(uint64(i), 601, l), Region{Pixels: l})
	}
	return o.add(noise(5, 520), Region{Opaque: true}).add(text(300), Region{})
}

func (o object) writer(to io.Writer) *Writer {
	w := NewWriter(to)
	if o.fanOut > 0 {
		w.fanOut = o.fanOut
	}
	for _, r := range o.regions {
		w.Expect(r)
	}
	return w
}

func (o object) store(t testing.TB) []byte {
	t.Helper()
	var b bytes.Buffer
	w := o.writer(&b)
	if _, err := w.Write(o.data); err != nil {
		t.Fatal(err)
	}
	return o.finish(t, w, &b)
}

func (o object) finish(t testing.TB, w *Writer, b *bytes.Buffer) []byte {
	t.Helper()
	got, err := w.Finish(sha256.Sum256(o.data))
	if want := (Summary{Size: o.size(), Stored: int64(b.Len())}); err != nil || got != want || got.Size == got.Stored {
		t.Fatalf("Finish = %+v, %v; want %+v with two different lengths", got, err, want)
	}
	return b.Bytes()
}

// memory is a Stored that counts what is asked of it. If piece is set, it delivers that many bytes at a
// time from a buffer that it then overwrites.
type memory struct {
	data     []byte
	piece    int
	requests int
	bytes    int64
}

func (m *memory) Size() int64 { return int64(len(m.data)) }

func (m *memory) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	m.requests++
	m.bytes += n
	rest := m.data[off : off+n : len(m.data)]
	if m.piece == 0 {
		_, err := w.Write(rest)
		return err
	}
	for buffer := make([]byte, m.piece); len(rest) > 0; {
		n := copy(buffer, rest)
		if _, err := w.Write(buffer[:n]); err != nil {
			return err
		}
		clear(buffer)
		rest = rest[n:]
	}
	return nil
}

// plainWriter hides a buffer's AvailableBuffer method.
type plainWriter struct{ io.Writer }

// wholeReads are the ways to read all of a container. Each returns what it had delivered by its end.
var wholeReads = map[string]func(stored []byte, id identity) ([]byte, error){
	"reader": func(stored []byte, id identity) ([]byte, error) {
		b := bytes.NewBuffer(make([]byte, 0, id.size))
		err := NewReader(&memory{data: stored}, id.size, id.digest).CopyRange(context.Background(), b, 0, id.size)
		return b.Bytes(), err
	},
	"reader in pieces": func(stored []byte, id identity) ([]byte, error) {
		var b bytes.Buffer
		err := NewReader(&memory{data: stored, piece: 1000}, id.size, id.digest).CopyRange(context.Background(), plainWriter{&b}, 0, id.size)
		return b.Bytes(), err
	},
	"stream": func(stored []byte, id identity) ([]byte, error) {
		s := NewStream(bytes.NewReader(stored), id.size, id.digest)
		defer s.Close()
		return io.ReadAll(s)
	},
}

func (o object) identity() identity { return identity{o.size(), sha256.Sum256(o.data)} }

func (o object) reader(s Stored) *Reader { return NewReader(s, o.size(), o.identity().digest) }

func (o object) checkWhole(t testing.TB, stored []byte) {
	t.Helper()
	id := o.identity()
	for name, read := range wholeReads {
		if got, err := read(stored, id); err != nil || !bytes.Equal(got, o.data) {
			t.Fatalf("%s: got %d bytes and %v; want the %d bytes that were written", name, len(got), err, len(o.data))
		}
	}
}

func (o object) checkRange(t testing.TB, r *Reader, off, n int64) {
	t.Helper()
	b := bytes.NewBuffer(make([]byte, 0, n*(off%2))) // with and without room to decode into
	if err := r.CopyRange(context.Background(), b, off, n); err != nil || !bytes.Equal(b.Bytes(), o.data[off:off+n]) {
		t.Fatalf("%d bytes at %d: got %d bytes and %v; want the bytes that were written", n, off, b.Len(), err)
	}
}

// span is one record inside a container's memory.
type span struct {
	*header
	position int64
	body     []byte
}

// records splits a container, as far as its lengths allow.
func records(stored []byte) (all []span) {
	for at := markSize; at+headerSize <= len(stored); {
		h := (*header)(stored[at:])
		if uint(h.bodyLen()) > uint(len(stored)-at-headerSize) {
			break
		}
		all = append(all, span{h, int64(at), stored[at+headerSize:][:h.bodyLen()]})
		at += headerSize + h.bodyLen()
	}
	return all
}

// reseal makes every record checksum valid, so that damage reaches the checks behind them.
func reseal(stored []byte) {
	for _, r := range records(stored) {
		r.seal(r.position, r.body)
	}
}

// methods returns one letter for each chunk.
func methods(stored []byte) (s string) {
	for _, r := range records(stored) {
		if r.isChunk() {
			s += string(" rzg"[r.kind()])
		}
	}
	return s
}
