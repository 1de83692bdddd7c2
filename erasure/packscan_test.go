package erasure

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"osteon/erasure/place"
	"osteon/erasure/shard"
)

const scanObjectBytes, scanObjects = 170_001, 60

// scanFixture is an open pack of scanObjects objects of equal size.
type scanFixture struct {
	*testPack
	from []*memorySource
	pack *SealedPack
	scan Scan
}

func newScanFixture(t *testing.T, g place.Geometry, change func([]*memorySource)) *scanFixture {
	f := &scanFixture{testPack: encodePack(t, specOf(g, 1), [][2]int{{scanObjectBytes * scanObjects, 300_000}})}
	f.from = f.sources()
	if change != nil {
		change(f.from)
	}
	f.pack = &SealedPack{reader: f.open(t, f.from, nil)}
	return f
}

func (f *scanFixture) read(ctx context.Context, i int) error {
	f.scan.Expect(f.spec.Pack, int64(i*scanObjectBytes), scanObjectBytes)
	var got bytes.Buffer
	if err := f.scan.CopyRange(ctx, f.pack, &got, int64(i*scanObjectBytes), scanObjectBytes); err != nil {
		return err
	}
	if !bytes.Equal(got.Bytes(), f.plain[i*scanObjectBytes:][:scanObjectBytes]) {
		return fmt.Errorf("object %d differs from what was sealed", i)
	}
	return nil
}

// finish closes the scan, checks that it holds no memory, and returns the bytes read from shards.
func (f *scanFixture) finish(t *testing.T) (fetched int) {
	t.Helper()
	f.scan.Close()
	f.pack.Close()
	if left := f.pack.reader.spec.Codec.scanned.Load(); left != 0 {
		t.Errorf("a closed scan holds %d bytes", left)
	}
	for _, s := range f.from {
		if s == nil {
			continue
		}
		for _, rd := range s.reads {
			fetched += rd.to - rd.from
		}
	}
	return fetched
}

func TestScanFetchesEachStripeOnce(t *testing.T) {
	for _, g := range []place.Geometry{{K: 1, M: 2}, {K: 2, M: 1}, {K: 5, M: 4}} {
		for lost := range 2 {
			f := newScanFixture(t, g, func(s []*memorySource) { clear(s[:lost]) })
			for i := range scanObjects {
				if err := f.read(t.Context(), i); err != nil {
					t.Fatal(err)
				}
			}
			if got, most := f.finish(t), scanObjectBytes*scanObjects*115/100; got > most {
				t.Errorf("%v with %d lost: fetched %d bytes, want at most %d", g, lost, got, most)
			}
		}
	}
}

func TestScanOfScatteredObjectsFetchesOnlyTheirChunks(t *testing.T) {
	f := newScanFixture(t, place.Geometry{K: 5, M: 4}, nil)
	for i := 0; i < scanObjects; i += 10 {
		if err := f.read(t.Context(), i); err != nil {
			t.Fatal(err)
		}
	}
	if got, most := f.finish(t), scanObjects/10*(scanObjectBytes+2*chunkBytes); got > most {
		t.Errorf("fetched %d bytes, want at most %d", got, most)
	}
}

func TestScanLosesOnlyTheDamagedObject(t *testing.T) {
	const damaged = 7
	const at = damaged*scanObjectBytes + scanObjectBytes/2
	f := newScanFixture(t, place.Geometry{K: 1, M: 0}, func(s []*memorySource) {
		s[0].before = func(_ context.Context, off int64, n int) error {
			if off <= at && at < off+int64(n) {
				return shard.ErrCorrupt
			}
			return nil
		}
	})
	for i := range scanObjects {
		if err := f.read(t.Context(), i); i == damaged && !errors.Is(err, ErrUnavailable) || i != damaged && err != nil {
			t.Errorf("object %d: %v", i, err)
		}
	}
	f.finish(t)
}

func TestScanReadsConcurrently(t *testing.T) {
	for name, room := range map[string]int64{"all memory": scanBytesMax, "one stripe": 2 * cellBytesUsual, "no memory": 0} {
		f := newScanFixture(t, place.Geometry{K: 2, M: 1}, nil)
		used := &f.pack.reader.spec.Codec.scanned
		used.Add(scanBytesMax - room)
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		var readers sync.WaitGroup
		for first := range 6 {
			readers.Go(func() {
				for i := first; i < scanObjects; i += 6 {
					if i == scanObjects-10 { // a reader that gives up must not fail its neighbours
						if err := f.read(cancelled, i); err != nil && !errors.Is(err, context.Canceled) {
							t.Errorf("%s: cancelled read: %v", name, err)
						}
					}
					if err := f.read(t.Context(), i); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		}
		readers.Wait()
		used.Add(room - scanBytesMax)
		f.finish(t)
	}
}

func TestScanSharesStripesAmongReadsOutOfOrder(t *testing.T) {
	f := newScanFixture(t, place.Geometry{K: 2, M: 1}, nil)
	order := []int{8, 0, 4, 2, 6, 1, 3, 5, 7}
	for i := range order {
		f.scan.Expect(f.spec.Pack, int64(i*scanObjectBytes), scanObjectBytes)
	}
	for _, i := range order {
		if err := f.scan.CopyRange(t.Context(), f.pack, new(bytes.Buffer), int64(i*scanObjectBytes), scanObjectBytes); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := f.finish(t), 4*2*cellBytesUsual; got != want {
		t.Errorf("fetched %d bytes, want the four stripes that they touch: %d", got, want)
	}
}

// Another copy continues where a read fails, so the read must not keep good bytes back.
func TestScanDeliversTheBytesBeforeDamage(t *testing.T) {
	const object, at = 24, 16*cellBytesUsual + 30_000 // in the second of the object's two stripes
	f := newScanFixture(t, place.Geometry{K: 2, M: 0}, func(s []*memorySource) {
		s[0].before = func(_ context.Context, off int64, n int) error {
			if off <= at/2 && at/2 < off+int64(n) {
				return shard.ErrCorrupt
			}
			return nil
		}
	})
	f.scan.Expect(f.spec.Pack, (object-1)*scanObjectBytes, scanObjectBytes)
	var got bytes.Buffer
	err := f.scan.CopyRange(t.Context(), f.pack, &got, object*scanObjectBytes, scanObjectBytes)
	if !errors.Is(err, ErrUnavailable) || got.Len() == 0 || !bytes.HasPrefix(f.plain[object*scanObjectBytes:], got.Bytes()) {
		t.Errorf("got %d bytes and %v; want the object's first bytes and ErrUnavailable", got.Len(), err)
	}
	f.finish(t)
}
