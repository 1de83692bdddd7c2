package erasure

import (
	"context"
	"io"
	"slices"
	"sync"

	"osteon/erasure/place"
)

// A Scan serves one client that reads many small objects, such as the instances of a study. When
// the objects follow each other in a pack, it fetches each stripe once for all of them. Separate
// reads would fetch the chunks at their borders twice, and need K times the bytes to decode around
// a slow shard.
//
// The zero value works. A Scan is safe for concurrent use. Close it.
type Scan struct {
	mu      sync.Mutex
	stopped bool
	recent  [scanRanges]scanObject // the latest objects that were expected
	objects int
	kept    []*scanStripe // oldest first
}

// scanObject is where an object lies in the plaintext of a pack.
type scanObject struct {
	pack     place.PackID
	from, to int64
}

// packRange is a range of the stream of one encode.
type packRange struct {
	encode   place.EncodeID
	from, to int64
}

// scanStripe is a stripe, still encrypted, that several reads of a Scan use.
type scanStripe struct {
	packRange
	segment
	reader  *PackReader   // of the read that fetches it
	fetched chan struct{} // closed when segment is set
	users   int           // reads, plus one while the Scan keeps it; guarded by Scan.mu
}

// Expect announces that the object of n bytes at off of a pack will be read. Call it in the order
// of the objects: their concurrent reads start in any order, which hides that they are neighbours.
func (s *Scan) Expect(pack place.PackID, off, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent[s.objects%scanRanges] = scanObject{pack, off, off + n}
	s.objects++
}

// CopyRange is SealedPack.CopyRange for one whole object of p.
func (s *Scan) CopyRange(ctx context.Context, p *SealedPack, w io.Writer, off, n int64) error {
	if n > scanObjectMax || !s.adjoins(scanObject{p.reader.spec.Pack, off, off + n}) {
		return p.CopyRange(ctx, w, off, n)
	}
	return p.copyRange(ctx, s, w, off, n)
}

// Close frees the stripes that no read uses. Later reads fetch only their own ranges.
func (s *Scan) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	s.keepLast(0)
}

// adjoins reports whether an object borders on one that was expected recently.
func (s *Scan) adjoins(o scanObject) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.recent[:], func(r scanObject) bool {
		return r.pack == o.pack && (r.to == o.from || r.from == o.to)
	})
}

// segments is PackReader.segments through shared stripes. It fetches nothing outside g.
func (s *Scan) segments(ctx context.Context, r *PackReader, g region, from, to int64, use func([]byte) error) error {
	stripes, fresh := s.hold(r, g, from, to)
	defer s.release(stripes)
	var fetching sync.WaitGroup
	defer fetching.Wait()
	for _, st := range fresh {
		fetching.Go(func() { // ends with its reads or with ctx
			st.segment = r.fetchSegment(ctx, st.from, st.to, nil)
			close(st.fetched)
		})
	}
	for _, st := range stripes {
		select {
		case <-st.fetched:
		case <-ctx.Done():
			return ctx.Err()
		}
		if st.err != nil { // the damage may lie outside this object
			s.Close()
			break
		}
		end := min(to, st.to)
		if err := use(st.bytes[from-st.from : end-st.from]); err != nil {
			return err
		}
		from = end
	}
	if from == to {
		return nil
	}
	return r.segments(ctx, from, to, use)
}

// hold returns the stripes that cover stream bytes [from, to), and those of them that the caller
// must fetch. It stops short when the node's scans have used up their memory.
func (s *Scan) hold(r *PackReader, g region, from, to int64) (stripes, fresh []*scanStripe) {
	size := int64(max(r.shape.Geometry.K, scanCellsMin) * r.shape.CellBytes)
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := from - from%size; at < to && !s.stopped; at += size {
		want := packRange{r.spec.Encode, max(at, g.cipher), min(at+size, g.cipher+g.cipherBytes())}
		i := slices.IndexFunc(s.kept, func(st *scanStripe) bool { return st.packRange == want })
		if i < 0 {
			if used := &r.spec.Codec.scanned; used.Add(want.to-want.from) > scanBytesMax {
				used.Add(want.from - want.to)
				s.keepLast(0)
				return stripes, fresh
			}
			i = len(s.kept)
			s.kept = append(s.kept, &scanStripe{packRange: want, reader: r, fetched: make(chan struct{}), users: 1})
			fresh = append(fresh, s.kept[i])
		}
		s.kept[i].users++
		stripes = append(stripes, s.kept[i])
	}
	s.keepLast(max(int(scanKeptBytes/size), scanKeptMin))
	return stripes, fresh
}

func (s *Scan) release(stripes []*scanStripe) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range stripes {
		st.leave()
	}
}

// keepLast forgets all but the n newest stripes. The caller holds mu.
func (s *Scan) keepLast(n int) {
	old := max(len(s.kept)-n, 0)
	for _, st := range s.kept[:old] {
		st.leave()
	}
	s.kept = slices.Delete(s.kept, 0, old)
}

// leave frees the stripe after its last user. The read that fetches it is a user until the fetch ends.
func (st *scanStripe) leave() {
	if st.users--; st.users == 0 {
		st.reader.release(st.segment)
		st.reader.spec.Codec.scanned.Add(st.from - st.to)
	}
}
