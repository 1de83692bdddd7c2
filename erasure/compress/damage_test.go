package compress

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
)

// checkDecodingFails requires that each whole read fails with want, having delivered only right bytes
// and not all of them.
func (o object) checkDecodingFails(t *testing.T, what string, stored []byte, id identity, want error) {
	t.Helper()
	for name, read := range wholeReads {
		got, err := read(stored, id)
		if !errors.Is(err, want) || !bytes.HasPrefix(o.data, got) || int64(len(got)) >= id.size {
			t.Fatalf("%s: %s delivers %d of %d bytes and %v", what, name, len(got), id.size, err)
		}
	}
}

// checkRefused also requires that skipping notices.
func (o object) checkRefused(t *testing.T, what string, stored []byte, id identity, want error) {
	t.Helper()
	o.checkDecodingFails(t, what, stored, id, want)
	s := NewStream(bytes.NewReader(stored), id.size, id.digest)
	defer s.Close()
	if _, err := s.Skip(id.size); !errors.Is(err, want) {
		t.Fatalf("%s: Skip returns %v", what, err)
	}
}

func TestEveryChangedByteAndEveryTruncationIsDetected(t *testing.T) {
	o := everyKind()
	stored, id := o.store(t), o.identity()
	for i := range stored {
		flip := byte(1) << (i % 8)
		stored[i] ^= flip
		o.checkRefused(t, fmt.Sprint("byte ", i, " changed"), stored, id, ErrCorrupt)
		stored[i] ^= flip
		o.checkRefused(t, fmt.Sprint("cut to ", i), stored[:i], id, ErrCorrupt)
	}
	o.checkRefused(t, "a byte added", append(stored, 0), id, ErrCorrupt)
}

func TestADamagedRangeFailsAndOthersStayReadable(t *testing.T) {
	o := everyKind().add(make([]byte, MaxChunk), Region{})
	stored, id := o.store(t), o.identity()
	const off, n = 1400, 100 // in the third chunk
	failed := 0
	for i := range stored {
		stored[i] ^= 0x80
		var b bytes.Buffer
		err := NewReader(shared(stored), id.size, id.digest).CopyRange(t.Context(), &b, off, n)
		stored[i] ^= 0x80
		if err != nil {
			failed++
		}
		if err == nil && !bytes.Equal(b.Bytes(), o.data[off:off+n]) || err != nil && (!errors.Is(err, ErrCorrupt) || b.Len() > 0) {
			t.Fatalf("byte %d changed: got %d bytes and %v", i, b.Len(), err)
		}
	}
	const pages = 3 * (headerSize + 2*entrySize)
	if want := headerSize + len(records(stored)[2].body) + pages + trailerSize; failed != want {
		t.Errorf("%d bytes matter to the range; want %d: its chunk, its index pages and the trailer", failed, want)
	}
}

func TestSwappedChunksAreDetected(t *testing.T) {
	for _, r := range []Region{{Opaque: true}, {Pixels: gray16}} {
		// The two chunks have equal lengths and different content.
		o := object{}.add(bytes.Repeat([]byte{0, 0, 2, 0}, 200), r).add(bytes.Repeat([]byte{0, 0, 3, 0}, 200), r)
		stored := o.store(t)
		all := records(stored)
		a, b := stored[all[0].position:all[1].position], stored[all[1].position:all[2].position]
		if len(a) != len(b) {
			t.Fatalf("the chunks have %d and %d bytes", len(a), len(b))
		}
		for i := range a {
			a[i], b[i] = b[i], a[i]
		}
		o.checkRefused(t, "swapped", stored, o.identity(), ErrCorrupt)
		reseal(stored)
		o.checkDecodingFails(t, "swapped and resealed", stored, o.identity(), ErrCorrupt)
	}
}

func TestAChunkThatDecodesToOtherBytesIsDetected(t *testing.T) {
	o := scan(1)
	stored := o.store(t)
	body := records(stored)[2].body
	body[len(body)/2] ^= 1
	reseal(stored)
	o.checkDecodingFails(t, "changed before its checksum", stored, o.identity(), ErrCorrupt)
}

func TestAnotherDataSetIsRefused(t *testing.T) {
	for _, o := range []object{scan(1), {data: noise(1, 1<<19)}} {
		stored, id := o.store(t), o.identity()
		for what, wrong := range map[string]identity{
			"other digest": {id.size, [32]byte{1}},
			"shorter":      {id.size - 1, id.digest},
			"fewer chunks": {id.size - MaxChunk, id.digest},
		} {
			o.checkRefused(t, what, stored, wrong, ErrCorrupt)
			var b bytes.Buffer
			if err := NewReader(shared(stored), wrong.size, wrong.digest).CopyRange(t.Context(), &b, 5000, 10); !errors.Is(err, ErrCorrupt) || b.Len() > 0 {
				t.Errorf("%s: a range delivers %d bytes and %v", what, b.Len(), err)
			}
		}
		o.checkRefused(t, "longer", stored, identity{id.size + 1, id.digest}, ErrCorrupt)
	}
}

func TestANewerVersionIsNotCalledDamage(t *testing.T) {
	o := scan(1)
	stored := o.store(t)
	copy(stored, "OSTZ\x00\x02\xff\xfd")
	copy(stored[len(stored)-markSize:], stored[:markSize])
	o.checkRefused(t, "version 2", stored, o.identity(), ErrVersion)
	if err := o.reader(shared(stored)).CopyRange(t.Context(), io.Discard, 5000, 10); !errors.Is(err, ErrVersion) {
		t.Errorf("a range returns %v", err)
	}
}

func TestAZstdBombIsRefusedInLittleMemory(t *testing.T) {
	const magic = "\x28\xb5\x2f\xfd"
	run := []byte{0x02, 0x00, 0x10, 'x'} // a block that repeats one byte 131,072 times
	blocks := append(bytes.Repeat(run, 8000), 0x03, 0x00, 0x10, 'x')
	for name, body := range map[string][]byte{
		"undeclared length": append([]byte(magic+"\x00\x38"), blocks...),
		"declared length":   append([]byte(magic+"\x80\x38\x00\x00\x82\x3e"), blocks...),
		"huge window":       append([]byte(magic+"\x00\xa0"), blocks...),
		"many frames":       bytes.Repeat([]byte(magic+"\x00\x38\x03\x00\x10x"), 3000),
	} {
		o := object{data: bytes.Repeat([]byte{'x'}, MaxChunk)}
		var b bytes.Buffer
		w := NewWriter(&b)
		w.head = header{kindZstd}
		w.head.setContent(0, o.data)
		w.index(0, w.record(body))
		w.done.Size = o.size()
		stored := o.finish(t, w, &b)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		o.checkDecodingFails(t, name, stored, o.identity(), ErrCorrupt)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 16<<20 {
			t.Errorf("%s: three reads allocated %d bytes", name, used)
		}
	}
}

// FuzzContainer reads arbitrary bytes. All whole reads must agree, and no range may contradict them.
func FuzzContainer(f *testing.F) {
	for _, o := range []object{{}, example(), everyKind(), everyKind().add(make([]byte, MaxChunk), Region{})} {
		f.Add(o.store(f), uint32(o.size()), uint32(o.size()/100), true)
	}
	f.Fuzz(func(t *testing.T, stored []byte, size, off uint32, mend bool) {
		if mend {
			stored = bytes.Clone(stored)
			reseal(stored)
		}
		id := identity{size: int64(size % (1 << 20))}
		data, failure := wholeReads["stream"](stored, id)
		for name, read := range wholeReads {
			got, err := read(stored, id)
			if (err == nil) != (failure == nil) || err == nil && (!bytes.Equal(got, data) || int64(len(got)) != id.size) {
				t.Fatalf("%s gives %d bytes and %v, the stream %d and %v", name, len(got), err, len(data), failure)
			}
		}
		from := int64(off) % (id.size + 1)
		n := min(id.size-from, 1000)
		var b bytes.Buffer
		switch err := NewReader(&memory{data: stored}, id.size, id.digest).CopyRange(t.Context(), &b, from, n); {
		case err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrVersion):
			t.Fatalf("an error of no known kind: %v", err)
		case err == nil && (int64(b.Len()) != n || failure == nil && !bytes.Equal(b.Bytes(), data[from:from+n])):
			t.Fatalf("the range of %d bytes at %d differs from the whole", n, from)
		}
	})
}

// FuzzRoundTrip writes arbitrary bytes with an arbitrary hint.
func FuzzRoundTrip(f *testing.F) {
	f.Add(image(1, 2000, gray16), uint8(200), int64(10), int64(-1), int64(4096), 2, 1, 1024, false)
	f.Add(text(900), uint8(1), int64(0), int64(601), int64(0), 1, 3, 33, true)
	f.Fuzz(func(t *testing.T, data []byte, repeat uint8, offset, length, frame int64, sampleBytes, samples, row int, big bool) {
		r := Region{Offset: offset, Length: length, FrameBytes: frame}
		r.Pixels.SampleBytes, r.Pixels.Samples, r.Pixels.RowBytes, r.Pixels.BigEndian = sampleBytes, samples, row, big
		o := object{data: bytes.Repeat(data[:min(len(data), 4096)], int(repeat)), regions: []Region{r}, fanOut: 2}
		stored := o.store(t)
		o.checkWhole(t, stored)
		o.checkRange(t, o.reader(shared(stored)), o.size()/2, o.size()/4)
	})
}
