package dense

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

var update = flag.Bool("update", false, "write the golden files anew")

const goldenPath, goldenSumPath = "testdata/pack-v1.golden", "testdata/pack-v1.sha256"

func readFile(t testing.TB, path string) []byte {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func sumOf(content []byte) string { return fmt.Sprintf("%x\n", sha256.Sum256(content)) }

// eachImplementation runs f with the portable code, and with the vector code if there is any.
func eachImplementation(f func()) {
	defer func(was bool) { hasVector = was }(hasVector)
	for _, hasVector = range slices.Compact([]bool{hasVector, false}) {
		f()
	}
}

func TestGoldenPack(t *testing.T) {
	if *update {
		s := everyForm(t)
		if err := errors.Join(os.WriteFile(goldenPath, s.finish(), 0o644), os.WriteFile(goldenSumPath, []byte(sumOf(s.content)), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	file := readFile(t, goldenPath)
	eachImplementation(func() {
		if content, err := contentOf(t.Context(), file); err != nil || sumOf(content) != string(readFile(t, goldenSumPath)) {
			t.Errorf("with vector code %t, the content differs: %v", hasVector, err)
		}
	})
	d, err := readDirectory(t.Context(), packOf(file).Stored, packOf(file).DataBytes)
	if err != nil {
		t.Fatal(err)
	}
	var kinds [kindHeader + 1]int
	for _, p := range d.pieces {
		kinds[p.kind]++
	}
	if kinds != [...]int{kindRaw: 1, kindZstd: 1, kindImage: 20, kindHeader: 7} {
		t.Errorf("the pieces of each kind are %v", kinds)
	}
}

func TestBothImplementationsWriteTheSameBytes(t *testing.T) {
	var files [][]byte
	eachImplementation(func() { files = append(files, everyForm(t).finish()) })
	if !bytes.Equal(files[0], files[len(files)-1]) {
		t.Error("the packs differ")
	}
}

func TestAnyRangeOfRandomPacksComesBack(t *testing.T) {
	images, vector := 0, hasVector
	defer func() { hasVector = vector }()
	for seed := range uint64(40) {
		s, r := newSample(t), rand.New(rand.NewPCG(seed, 0))
		hasVector = vector && seed%2 == 0 // the other implementation reads
		for i := range 1 + r.IntN(4) {
			l := Layout{Form(r.IntN(4)), 1 + r.IntN(1<<r.IntN(8)), 1 + r.IntN(90), 1 + r.IntN(planesMax), 1 + r.IntN(2), r.IntN(2) == 0}
			noise := make([]byte, r.IntN(3000))
			for j := range noise {
				noise[j] = byte(r.IntN(1 << (1 + seed%8)))
			}
			s.header(fmt.Sprint("header ", i))
			s.frame(fmt.Sprint(i/2), scene(r, l, 1<<r.IntN(17), r.IntN(1<<16), 1+r.IntN(3)), l, r.IntN(99))
			s.bytes(noise)
			s.add(noise, func(from io.Reader) error {
				return s.Encoded(from, int64(len(noise)), "", l, []Extent{{0, len(noise)}})
			})
		}
		pack, cache := packOf(s.finish()), new(Cache)
		hasVector = vector && seed%2 == 1
		for _, p := range s.pieces {
			images += bit(p.kind == kindImage)
		}
		for i := range 20 {
			off := r.IntN(len(s.content)) * min(i, 1)
			n := len(s.content) - off - r.IntN(len(s.content)-off)*min(i, 1)
			var got bytes.Buffer
			if err := cache.CopyRange(t.Context(), pack, &got, int64(off), int64(n)); err != nil || !bytes.Equal(got.Bytes(), s.content[off:][:n]) {
				t.Fatalf("seed %d: %d bytes at %d differ: %v", seed, n, off, err)
			}
		}
		if err := cache.CopyRange(t.Context(), pack, io.Discard, 1, s.Size()); !errors.Is(err, ErrRange) {
			t.Errorf("seed %d: a read beyond the end: %v", seed, err)
		}
	}
	if images < 20 {
		t.Errorf("only %d frames were coded", images)
	}
}

func TestDamageGivesAnErrorAndNoWrongByte(t *testing.T) {
	file, r := readFile(t, goldenPath), rand.New(rand.NewPCG(3, 4))
	want, _ := contentOf(t.Context(), file)
	want = want[:len(want)-3] // the raw piece has no checksum
	refused := 0
	const tries = 200
	for range tries {
		damaged := slices.Clone(file)
		damaged[4+r.IntN(len(file)-4)] ^= 1 << r.IntN(8)
		got, err := contentOf(t.Context(), damaged)
		if n := min(len(got), len(want)); !bytes.Equal(got[:n], want[:n]) || err == nil && n < len(want) {
			t.Fatalf("wrong bytes were written: %v", err)
		}
		refused += bit(errors.Is(err, ErrCorrupt))
	}
	if refused < tries*9/10 {
		t.Errorf("only %d of %d damaged packs were refused", refused, tries)
	}
	file[4+le.Uint32(file)-1]++
	if _, err := contentOf(t.Context(), file); !errors.Is(err, errVersion) {
		t.Errorf("a newer version: %v", err)
	}
}

// watched repeats a frame, and notes the most memory that is in use meanwhile.
type watched struct {
	frame []byte
	at    int
	peak  uint64
}

func (w *watched) Read(b []byte) (int, error) {
	if w.at == 0 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		w.peak = max(w.peak, m.HeapAlloc)
	}
	n := copy(b, w.frame[w.at:])
	w.at = (w.at + n) % len(w.frame)
	return n, nil
}

func TestTheWriterHoldsOneBatch(t *testing.T) {
	l := Layout{Interleaved, 1400, 1500, 1, 2, false}
	from := &watched{frame: nativeOf(scene(rand.New(rand.NewPCG(5, 6)), l, 900, 0, 1), l)}
	const frames = 14
	w := NewWriter(io.Discard)
	if err := errors.Join(w.Native(from, "", l, frames), w.Finish(nil, nil)); err != nil || len(w.models) < 4 {
		t.Fatalf("got %d models, %v", len(w.models), err)
	}
	if from.peak > uint64(w.Size())*3/4 {
		t.Errorf("%d bytes were in use for %d of content", from.peak, w.Size())
	}
}

func TestALargeFrameWaitsForRoomToBeDecoded(t *testing.T) {
	l, s := Layout{RLE, 1700, 1700, 1, 2, false}, newSample(t)
	frame := rleOf(scene(rand.New(rand.NewPCG(5, 6)), l, 60000, 0, 1), l, 3)
	s.header("header")
	s.add(frame, func(r io.Reader) error { return s.Encoded(r, int64(len(frame)), "", l, []Extent{{0, len(frame)}}) })
	pack := packOf(s.finish())
	synctest.Test(t, func(t *testing.T) {
		cache, done := new(Cache), make(chan error, 1)
		release, err := cache.reserve(t.Context(), FrameBytesMax)
		if err != nil {
			t.Fatal(err)
		}
		go func() { done <- cache.CopyRange(t.Context(), pack, io.Discard, 1000, 1) }()
		if synctest.Wait(); len(done) > 0 {
			t.Errorf("a frame of %d bytes did not wait", len(frame))
		}
		release()
		if err := <-done; err != nil || !cache.decoding.TryAcquire(FrameBytesMax) {
			t.Errorf("the read failed, or kept its room: %v", err)
		}
	})
}

func FuzzPack(f *testing.F) {
	f.Add(readFile(f, goldenPath))
	f.Fuzz(func(t *testing.T, file []byte) {
		if len(file) >= 4 {
			_, _ = contentOf(t.Context(), file) // it must not panic
			_, _ = parseDirectory(file, int64(file[0]))
		}
	})
}

// FuzzImage gets past the checksum of the directory, and compares the two implementations.
func FuzzImage(f *testing.F) {
	file := readFile(f, goldenPath)
	d, err := readDirectory(f.Context(), packOf(file).Stored, packOf(file).DataBytes)
	if err != nil {
		f.Fatal(err)
	}
	for _, p := range d.pieces {
		if p.kind == kindImage {
			f.Add(d.models[p.number], file[4+p.position:][:p.stored], uint16(p.size))
		}
	}
	f.Fuzz(func(t *testing.T, stored, body []byte, size uint16) {
		m, err := parseModel(stored)
		if err != nil {
			return
		}
		var results []string
		eachImplementation(func() {
			d, room := newDecoder(m), new(scratch)
			content, err := d.imageIn(room, body, int(size))
			if err == nil || strings.Contains(err.Error(), "wrong bytes") { // the samples were decoded
				content = fmt.Append(content, room.pix)
			}
			results = append(results, fmt.Sprint(sumOf(content), err))
		})
		if len(slices.Compact(results)) > 1 {
			t.Errorf("the implementations differ: %q", results)
		}
	})
}

// FuzzFrame covers the parsers of JPEG and RLE, which read what senders have sent.
func FuzzFrame(f *testing.F) {
	l := Layout{RLE, 20, 12, 1, 2, false}
	p := scene(rand.New(rand.NewPCG(7, 8)), l, 500, 0, 1)
	f.Add(jpegOf(p, 4, 2), true)
	f.Add(rleOf(p, l, 3), false)
	f.Fuzz(func(t *testing.T, frame []byte, isJPEG bool) {
		s, l := newSample(t), l
		if isJPEG {
			l.Form = JPEGLossless
		}
		s.header("header")
		s.add(frame, func(r io.Reader) error { return s.Encoded(r, int64(len(frame)), "", l, []Extent{{0, len(frame)}}) })
		if got, err := contentOf(t.Context(), s.finish()); err != nil || !bytes.HasPrefix(s.content, got) {
			t.Errorf("the content differs: %v", err)
		}
	})
}

func TestOddFramesCostLittle(t *testing.T) {
	l := Layout{RLE, 128, 1, 1, 1, false}
	frame := slices.Concat([]byte{0: 1, 4: 64, 63: 0}, bytes.Repeat([]byte{rleNothing}, 1<<16), []byte{129, 7})
	if NewWriter(io.Discard).readImage(frame, l, []Extent{{0, len(frame)}}) != nil {
		t.Error("a frame of idle control bytes is coded")
	}
	w := NewWriter(io.Discard)
	if err := w.Native(bytes.NewReader(make([]byte, 3000)), "", Layout{Planar, 1, 1, 3, 1, false}, 1000); err != nil || len(w.batch) != 1 {
		t.Errorf("tiny planar frames make %d pieces: %v", len(w.batch), err)
	}
}

// bounded fails the test if a read asks for the pack's content, which would call the reader again.
type bounded struct {
	Stored
	t *testing.T
}

func (b bounded) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	if off >= Base {
		b.t.Error("the reader asks for its own content")
	}
	return b.Stored.CopyRange(ctx, w, off, n)
}

func TestAGroupCannotLeadBackToTheContent(t *testing.T) {
	s := newSample(t)
	s.header("header")
	if err := s.Finish([]Group{{Base, sumBytes}}, func(int) (int, int) { return 0, 0 }); err != nil {
		t.Fatal(err)
	}
	pack := Pack{Stored: bounded{memory(s.stored.Bytes()), t}, DataBytes: int64(s.stored.Len())}
	if err := new(Cache).CopyRange(t.Context(), pack, io.Discard, 0, 1); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}

func TestADirectoryMayBeLongerThanTheTail(t *testing.T) {
	s, r := newSample(t), rand.New(rand.NewPCG(9, 10))
	for range 30000 {
		s.header(strings.Repeat("h", 1+r.IntN(40)))
	}
	file := s.finish()
	got, err := contentOf(t.Context(), file)
	if le.Uint32(file) <= tailBytes || err != nil || !bytes.Equal(got, s.content) {
		t.Errorf("with a directory of %d bytes, the content differs: %v", le.Uint32(file), err)
	}
}

func TestInsertsMustAddUp(t *testing.T) {
	inserts := appendBytes(appendNumbers(nil, 1), []byte("xy"))
	for size, want := range map[int]string{2: "", 3: "", 4: "axyb", 5: ""} {
		if got := insert(append(make([]byte, 0, size), "ab"...), &parser{b: inserts}, size); string(got) != want {
			t.Errorf("for %d bytes: got %q, want %q", size, got, want)
		}
	}
	if got := insert(nil, &parser{b: inserts}, 2); got != nil {
		t.Errorf("after a recipe that failed: got %q", got)
	}
}
