package compress

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"runtime"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"osteon/erasure/compress/gradient"
)

func TestWholeReadsAndLongPrefixesMakeOneRequest(t *testing.T) {
	for _, o := range []object{scan(4), {data: noise(1, 2<<20)}} {
		stored := o.store(t)
		for _, c := range [][2]int64{{0, o.size()}, {3000, o.size() - 3000}, {0, o.size() - 2}, {0, maxHeader + 1}, {0, maxPrefix}} {
			m := &memory{data: stored}
			o.checkRange(t, o.reader(m), c[0], c[1])
			if m.requests != 1 || m.bytes > 2*c[1]+MaxChunk+1024 {
				t.Errorf("%d bytes at %d took %d requests for %d bytes", c[1], c[0], m.requests, m.bytes)
			}
		}
	}
}

func TestAHeaderReadFetchesLittleMoreThanTheHeader(t *testing.T) {
	o := scan(1)
	m := &memory{data: o.store(t)}
	o.checkRange(t, o.reader(m), 0, 3000)
	if m.requests != 1 || m.bytes > 5000 {
		t.Errorf("the header took %d requests for %d bytes", m.requests, m.bytes)
	}
	m.requests = 0
	o.checkRange(t, o.reader(m), 0, 3001)
	if m.requests != 2 {
		t.Errorf("the header and one byte of pixels took %d requests", m.requests)
	}
}

func TestAFrameReadsOnlyItsChunks(t *testing.T) {
	o := scan(6)
	m := &memory{data: o.store(t)}
	r := o.reader(m)
	o.checkRange(t, r, 3000+4<<19, 1<<19)
	if m.requests != 2 || m.bytes > m.Size()/6+4096 {
		t.Errorf("the first frame took %d requests for %d of %d bytes", m.requests, m.bytes, m.Size())
	}
	m.requests, m.bytes = 0, 0
	o.checkRange(t, r, 3000+2<<19, 1<<19)
	var want int64
	for _, chunk := range records(m.data)[1+2*4:][:4] {
		want += int64(headerSize + len(chunk.body))
	}
	if m.requests != 1 || m.bytes != want {
		t.Errorf("the second frame took %d requests for %d bytes; want 1 for %d", m.requests, m.bytes, want)
	}
}

func TestTinyFramesShareTheirChunk(t *testing.T) {
	const frame, frames = 128, 4000
	l := gradient.Layout{SampleBytes: 2, Samples: 1, RowBytes: 16}
	o := object{}.add(text(3000), Region{}).add(image(1, frame*frames, l), Region{Pixels: l, FrameBytes: frame})
	m := &memory{data: o.store(t)}
	r := o.reader(m)
	for i := range int64(frames) {
		o.checkRange(t, r, 3000+i*frame, frame)
	}
	if m.requests > 6 {
		t.Errorf("%d frames in 4 chunks took %d requests", frames, m.requests)
	}
}

// shared is a Stored for concurrent use.
type shared []byte

func (s shared) Size() int64 { return int64(len(s)) }

func (s shared) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	_, err := w.Write(s[off : off+n])
	return err
}

func TestAReaderServesRangesConcurrently(t *testing.T) {
	o := scan(2)
	o.fanOut = 2
	r := o.reader(shared(o.store(t)))
	var wg sync.WaitGroup
	for g := range int64(4) {
		wg.Go(func() {
			for off := g * 1000; off+50_000 < o.size(); off += 50_000 {
				var b bytes.Buffer
				if err := r.CopyRange(t.Context(), &b, off, 50_000); err != nil || !bytes.Equal(b.Bytes(), o.data[off:off+50_000]) {
					t.Errorf("wrong bytes at %d: %v", off, err)
				}
			}
		})
	}
	wg.Wait()
}

func TestZstdWorksUnderSeveralVirtualClocks(t *testing.T) {
	for range 2 {
		synctest.Test(t, func(t *testing.T) { everyKind().checkWhole(t, everyKind().store(t)) })
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Short regions give the index as many chunks as a data set of 6 GB has.
func TestMemoryDoesNotGrowWithTheNumberOfChunks(t *testing.T) {
	const count = 50_000
	piece := noise(1, minRegion)
	b := bytes.NewBuffer(make([]byte, 0, count*(minRegion+50)))
	w := NewWriter(b)
	before := liveHeap()
	for i := range int64(count) {
		w.Expect(Region{Offset: i * minRegion, Length: minRegion, Opaque: true})
		w.Write(piece)
	}
	if grown := liveHeap() - before; grown > 400<<10 {
		t.Errorf("the writer has grown by %d bytes; the whole index has %d", grown, count*entrySize)
	}
	if _, err := w.Finish([32]byte{}); err != nil {
		t.Fatal(err)
	}
	m := &memory{data: b.Bytes()}
	var got bytes.Buffer
	err := NewReader(m, count*minRegion, [32]byte{}).CopyRange(t.Context(), &got, 31_000*minRegion, minRegion)
	if err != nil || !bytes.Equal(got.Bytes(), piece) || m.requests != 3 || m.bytes > 2*fanOut*entrySize {
		t.Errorf("one chunk took %d requests for %d bytes: %v", m.requests, m.bytes, err)
	}
}

func TestOffsetsBeyond32Bits(t *testing.T) {
	const start = 100 << 30
	data := scan(1).data
	var b bytes.Buffer
	w := NewWriter(&b)
	w.done.Size = start // as if that much had gone before
	w.Expect(Region{Offset: start + 3000, Length: -1, Pixels: gray16, FrameBytes: 1 << 19})
	w.Write(data)
	sum, err := w.Finish([32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	err = NewReader(shared(b.Bytes()), sum.Size, [32]byte{}).CopyRange(t.Context(), &got, start, int64(len(data)))
	if err != nil || !bytes.Equal(got.Bytes(), data) || methods(b.Bytes()) != "zgggg" {
		t.Errorf("got %d bytes from chunks %q: %v", got.Len(), methods(b.Bytes()), err)
	}
}

func TestARangeOutsideTheDataSetIsRefused(t *testing.T) {
	o := everyKind()
	m := &memory{data: o.store(t)}
	for _, c := range [][2]int64{{-1, 1}, {0, -1}, {1, o.size()}, {o.size() + 1, 0}, {1, math.MaxInt64}} {
		if err := o.reader(m).CopyRange(t.Context(), io.Discard, c[0], c[1]); err == nil || errors.Is(err, ErrCorrupt) || m.requests > 0 {
			t.Errorf("%d bytes at %d: %v after %d requests", c[1], c[0], err, m.requests)
		}
	}
}

// failing is a Stored that delivers half of each request.
type failing struct{ shared }

func (f failing) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	f.shared.CopyRange(ctx, w, off, n/2)
	return errBroken
}

func TestOtherErrorsAreNotReportedAsDamage(t *testing.T) {
	o := scan(2)
	stored := o.store(t)
	for _, c := range [][2]int64{{0, o.size()}, {0, 10}, {500_000, 10}} {
		if err := o.reader(failing{stored}).CopyRange(t.Context(), io.Discard, c[0], c[1]); err != errBroken {
			t.Errorf("range %v of a failing store: %v", c, err)
		}
		if err := o.reader(shared(stored)).CopyRange(t.Context(), &breaking{}, c[0], c[1]); err != errBroken {
			t.Errorf("range %v to a failing writer: %v", c, err)
		}
	}
	for _, n := range []int{0, 20, len(stored) / 2, len(stored)} {
		s := NewStream(io.MultiReader(bytes.NewReader(stored[:n]), iotest.ErrReader(io.ErrUnexpectedEOF)), o.size(), [32]byte{})
		if _, err := io.Copy(io.Discard, s); err != io.ErrUnexpectedEOF {
			t.Errorf("a stream that breaks after %d bytes: %v", n, err)
		}
	}
}

func TestAStreamBehavesAsAReader(t *testing.T) {
	o := everyKind()
	s := NewStream(iotest.DataErrReader(iotest.OneByteReader(bytes.NewReader(o.store(t)))), o.size(), o.identity().digest)
	if err := iotest.TestReader(s, o.data); err != nil {
		t.Error(err)
	}
	s.Close()
	if _, err := s.Read(make([]byte, 1)); err != errStreamClosed {
		t.Errorf("Read after Close: %v", err)
	}
}
