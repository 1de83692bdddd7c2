package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/dense"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/erasure/stripe"
)

// Source is where one shard of a pack can be read.
type Source struct {
	// Shard is nil when the shard is known to be out of reach.
	Shard ShardSource
	// Down says that the shard seems to be out of reach: it is asked when the others are too few.
	Down bool
	// Cost orders the sources that are read only when needed, cheapest first: 0 this node, 1 this
	// site, 2 elsewhere.
	Cost int
	// Pace is what is known of the source's speed; share one for each peer. May be nil.
	Pace *Pace
}

// PackSpec says which pack to read and from where. All but Sources come from the catalog.
type PackSpec struct {
	Ring     place.RingID
	Pack     place.PackID
	Encode   place.EncodeID
	Geometry place.Geometry
	// CellBytes, BlockBytes and StreamBytes are those of the encode's [PackInfo].
	CellBytes, BlockBytes int
	StreamBytes           int64
	// Keys has the key of each section; Sections may be nil, then the pack's directory is read.
	Keys     []PackKey
	Sections []Section
	// Sources are by shard number, as many as the geometry has.
	Sources []Source
	// OnBad is told once for each shard that was corrupt ([shard.ErrCorrupt]), absent
	// ([shard.ErrNotFound]) or unreachable, while the read goes on around it. It may be called from several
	// goroutines and must not block. May be nil.
	OnBad func(index int, err error)
	// Now measures the pace of sources; nil leaves paces as they are.
	Now func() time.Time
	// Hedge is after how long a read gets another beside it; 0 means the 95th percentile of the
	// source's Pace, and a fixed time where there is none.
	Hedge time.Duration
	// Codec may be shared; nil means one of its own.
	Codec *Codec
}

// PackReader reads the plaintext of one pack. It reads data cells straight from their shards and only
// those blocks that a range touches; where one is missing, corrupt or slow it decodes the same range of
// the stripe from any K others, in the same call. Nothing that does not authenticate is ever returned.
// Safe for concurrent use.
type PackReader struct {
	spec    PackSpec
	shape   shard.Shape
	coder   *stripe.Coder
	id      packID
	regions []region
	order   []int // shard numbers by cost, data before parity

	down     []atomic.Bool  // could not be reached: asked last
	shy      []atomic.Int32 // was hedged: skipped for that many more reads
	reported []atomic.Bool
	reading  sync.WaitGroup
	slabs    *slabs
	decoded  *dense.Cache
	cached   *cachedPack // nil: every read goes to the shards

	fallback *PackReader // may be nil
	fellBack atomic.Bool
}

// OpenPack returns a reader, after reading the directory when spec has no Sections. It opens nothing
// that spec.Sources did not bring; the caller closes those after Close. Errors: [ErrTooFewShards],
// [ErrPackCorrupt], and a spec that contradicts itself.
func OpenPack(ctx context.Context, spec PackSpec) (*PackReader, error) {
	return openPackOr(ctx, spec, nil)
}

// openPackOr is OpenPack with sources to use when those of spec are too few. They may be nil.
func openPackOr(ctx context.Context, spec PackSpec, fallback []Source) (*PackReader, error) {
	r, err := newPackReader(ctx, spec, fallback)
	if err != nil {
		return nil, fmt.Errorf("open pack %v: %w", spec.Pack, err)
	}
	return r, nil
}

func newPackReader(ctx context.Context, spec PackSpec, fallback []Source) (*PackReader, error) {
	h := shard.Header{Geometry: spec.Geometry, CellBytes: spec.CellBytes, BlockBytes: spec.BlockBytes, StreamBytes: spec.StreamBytes}
	if err := h.Check(); err != nil {
		return nil, err
	}
	if len(spec.Sources) != spec.Geometry.N() || spec.StreamBytes < int64(directoryTail) || spec.StreamBytes > shard.StreamBytesMax {
		return nil, fmt.Errorf("geometry %v with %d sources and a stream of %d bytes", spec.Geometry, len(spec.Sources), spec.StreamBytes)
	}
	if spec.Codec == nil {
		spec.Codec = new(Codec)
	}
	coder, err := spec.Codec.coder(spec.Geometry)
	if err != nil {
		return nil, err
	}
	r := newFetcher(spec, h.Shape(), coder)
	if fallback != nil {
		r.fallback = r.newFallbackReader(fallback)
	}
	if spec.Sections != nil {
		r.regions, err = regionsOf(spec.Sections)
	} else {
		r.regions, err = r.readDirectory(ctx)
	}
	if err == nil {
		err = r.checkLayout()
	}
	if err != nil {
		_ = r.Close() // the caller, who gets no reader to close, closes the sources next
		return nil, err
	}
	return r, nil
}

// newFetcher returns a reader that does not know the pack's regions yet.
func newFetcher(spec PackSpec, shape shard.Shape, coder *stripe.Coder) *PackReader {
	n := len(spec.Sources)
	r := &PackReader{
		spec: spec, shape: shape, coder: coder, id: packID{spec.Ring, spec.Pack, spec.Encode},
		order: byCost(spec.Sources), slabs: &spec.Codec.slabs, decoded: new(dense.Cache),
		down: make([]atomic.Bool, n), shy: make([]atomic.Int32, n), reported: make([]atomic.Bool, n),
	}
	for i, src := range spec.Sources {
		r.down[i].Store(src.Down)
		if src.Pace != nil && spec.Now != nil && src.Pace.Avoided(spec.Now()) {
			r.shy[i].Store(shyReads)
		}
	}
	return r
}

// checkLayout refuses regions that do not fill the stream, before any offset is computed from them.
func (r *PackReader) checkLayout() error {
	if from, to := r.lineageSpan(); from != to && !isLineageSize(to-from) {
		return fmt.Errorf("sections take %d bytes of a stream of %d: %w", r.spec.StreamBytes-(to-from), r.spec.StreamBytes, ErrPackCorrupt)
	}
	if len(r.spec.Keys) != len(r.regions)/2 {
		return fmt.Errorf("%d keys for %d sections", len(r.spec.Keys), len(r.regions)/2)
	}
	return nil
}

func (r *PackReader) readDirectory(ctx context.Context) ([]region, error) {
	end := r.spec.StreamBytes
	tail, err := r.cipher(ctx, end-int64(directoryTail), end)
	if err != nil {
		return nil, err
	}
	n, err := directoryBytes(tail)
	if err != nil {
		return nil, err
	}
	if n > end {
		return nil, fmt.Errorf("directory is longer than the pack: %w", ErrPackCorrupt)
	}
	whole, err := r.cipher(ctx, end-n, end)
	if err != nil {
		return nil, err
	}
	return parseDirectory(whole, r.spec.Encode)
}

// Sections returns where the studies are. The caller must not change it.
func (r *PackReader) Sections() []Section { return sectionsOf(r.regions) }

// Close waits for reads that were given up in favour of faster ones. Reads in flight must have ended.
func (r *PackReader) Close() error {
	r.reading.Wait()
	if r.fallback != nil {
		return r.fallback.Close()
	}
	return nil
}

// ReadAt fills p with the plaintext at address off. Errors: [ErrRange], [ErrTooFewShards],
// [ErrPackCorrupt], those of ctx.
func (r *PackReader) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	done := 0
	err := r.stream(ctx, off, int64(len(p)), func(b []byte) error {
		done += copy(p[done:], b)
		return nil
	})
	return done, err
}

// CopyRange writes the n bytes of plaintext at address off to w, fetching the next stripes while it writes.
// Every byte was authenticated before it is written. Errors as of ReadAt, and w's.
func (r *PackReader) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return r.stream(ctx, off, n, func(b []byte) error {
		_, err := w.Write(b)
		return err
	})
}

// ManifestBytes returns the encoded manifest of a section; see [DecodeManifest].
func (r *PackReader) ManifestBytes(ctx context.Context, section int) ([]byte, error) {
	if section < 0 || section >= len(r.regions)/2 {
		return nil, fmt.Errorf("section %d of %d: %w", section, len(r.regions)/2, ErrRange)
	}
	g := r.regions[2*section+1]
	if g.bytes > manifestBytesMax {
		return nil, fmt.Errorf("manifest of %d bytes: want at most %d", g.bytes, manifestBytesMax)
	}
	b := make([]byte, g.bytes)
	_, err := r.ReadAt(ctx, b, g.plain)
	return b, err
}

// stream emits the plaintext [off, off+n) in order, region by region.
func (r *PackReader) stream(ctx context.Context, off, n int64, emit func([]byte) error) error {
	if n == 0 {
		return nil
	}
	if off >= dense.Base {
		return r.copyDense(ctx, emitter(emit), off, n)
	}
	end := off + n
	for _, g := range r.regions {
		if n < 0 || off < 0 || end < off || off >= end {
			break
		}
		if off >= g.plain+g.bytes || off < g.plain {
			continue
		}
		take := min(end, g.plain+g.bytes) - off
		if err := r.streamRegion(ctx, g, off-g.plain, take, emit); err != nil {
			return fmt.Errorf("read pack %v at %d: %w", r.spec.Pack, off, err)
		}
		off += take
	}
	if off != end || n < 0 {
		return fmt.Errorf("read pack %v at %d: %w", r.spec.Pack, off, ErrRange)
	}
	return nil
}

// streamRegion emits [off, off+n) of a region: n > 0 bytes that it has.
func (r *PackReader) streamRegion(ctx context.Context, g region, off, n int64, emit func([]byte) error) error {
	s := newSealer(r.id, r.spec.Keys[g.section])
	from, to := g.sealedRange(off, n)

	chunk := off / chunkBytes
	carry := int(min(sealedBytes, to-from))
	scratch := r.slabs.get(carry + int(min(emitChunks*chunkBytes, to-from)))
	defer r.slabs.put(scratch)
	plain := (*scratch)[carry:carry] // of the chunks before chunk that were not emitted yet
	skip, left := off%chunkBytes, n
	flush := func() error {
		b := plain[min(skip, int64(len(plain))):]
		b = b[:min(left, int64(len(b)))]
		if len(b) == 0 {
			return nil
		}
		plain, skip, left = plain[:0], 0, left-int64(len(b))
		return emit(b)
	}
	open := func(sealed []byte) error {
		try := func(b []byte) ([]byte, error) { return s.open(plain, b, g.chunk+chunk, chunk == g.chunks()-1) }
		more, err := try(sealed)
		if err != nil {
			at := g.cipher + chunk*sealedBytes
			more, err = r.doubt(ctx, at, at+int64(len(sealed)), try)
		}
		if err != nil {
			return cmp.Or(flush(), err)
		}
		if plain, chunk = more, chunk+1; len(plain) < emitChunks*chunkBytes {
			return nil
		}
		return flush()
	}
	cut := chunker{size: sealedBytes, left: to - from, carry: (*scratch)[:0:carry]}
	if r.cached != nil { // flushing in one piece saves the decoder a copy
		err := r.cached.segments(ctx, r, g, from, to, func(b []byte) error { return cut.feed(b, open) })
		return cmp.Or(flush(), err)
	}
	return r.segments(ctx, from, to, func(b []byte) error {
		if err := cut.feed(b, open); err != nil {
			return err
		}
		return flush()
	})
}

// chunker cuts a stream of cipher bytes, which arrives in pieces, into sealed chunks.
type chunker struct {
	size  int
	left  int64 // bytes that will still come or are in carry
	carry []byte
}

// feed calls open for every chunk that b completes.
func (c *chunker) feed(b []byte, open func([]byte) error) error {
	for len(b) > 0 {
		want := int(min(int64(c.size), c.left))
		if len(c.carry) == 0 && len(b) >= want {
			c.left -= int64(want)
			if err := open(b[:want]); err != nil {
				return err
			}
			b = b[want:]
			continue
		}
		n := min(want-len(c.carry), len(b))
		c.carry = append(c.carry, b[:n]...)
		b = b[n:]
		if len(c.carry) == want {
			c.left -= int64(want)
			if err := open(c.carry); err != nil {
				return err
			}
			c.carry = c.carry[:0]
		}
	}
	return nil
}

// segmentEnd returns where the segment ends that begins at from, if to is not before.
func (r *PackReader) segmentEnd(from, to int64) int64 {
	cell := int64(r.shape.CellBytes)
	if r.shape.Geometry.K == 1 {
		return min(from-from%int64(r.shape.BlockBytes)+copyCells*cell, to)
	}
	stripeBytes := int64(r.shape.Geometry.K) * cell
	return min((from/stripeBytes+1)*stripeBytes, to)
}

// segments fetches stream bytes [from, to) segment by segment, windowStripes ahead, and hands them on in
// order.
func (r *PackReader) segments(ctx context.Context, from, to int64, use func([]byte) error) error {
	if r.segmentEnd(from, to) == to {
		seg := r.fetchSegment(ctx, from, to, nil)
		defer r.release(seg)
		if seg.err != nil {
			return seg.err
		}
		return use(seg.bytes)
	}
	ctx, cancel := context.WithCancel(ctx)
	var fetching sync.WaitGroup
	defer fetching.Wait()
	defer cancel()
	var ahead []chan segment
	for from < to || len(ahead) > 0 {
		for from < to && len(ahead) <= windowStripes {
			next := r.segmentEnd(from, to)
			ch := make(chan segment, 1)
			a, b := from, next
			// Ends with its reads or with ctx, which ends with this function; never blocks on ch.
			fetching.Go(func() { ch <- r.fetchSegment(ctx, a, b, nil) })
			ahead, from = append(ahead, ch), next
		}
		seg := <-ahead[0]
		ahead = ahead[1:]
		if seg.err != nil {
			return seg.err
		}
		err := use(seg.bytes)
		r.release(seg)
		if err != nil {
			return err
		}
	}
	return nil
}

// cipher returns stream bytes [from, to), which are few.
func (r *PackReader) cipher(ctx context.Context, from, to int64) ([]byte, error) {
	var out []byte
	err := r.segments(ctx, from, to, func(b []byte) error {
		out = append(out, b...)
		return nil
	})
	return out, err
}

// doubt reads stream bytes [from, to) again without one shard, then without two, until they
// authenticate: some holder passed its own checks and yet gave wrong bytes. The shards left out are
// reported as corrupt.
func (r *PackReader) doubt(ctx context.Context, from, to int64, open func([]byte) ([]byte, error)) ([]byte, error) {
	tries, sets := 0, suspects(r.shape.Geometry)
	if r.cached != nil { // the shards may all be good
		r.cached.distrust(from, to)
		sets = slices.Insert(sets, 0, nil)
	}
	for _, avoid := range sets {
		if tries++; tries > doubtTriesMax {
			break
		}
		var sealed []byte
		for at := from; at < to; {
			next := r.segmentEnd(at, to)
			seg := r.fetchSegment(ctx, at, next, avoid)
			sealed = append(sealed, seg.bytes...)
			r.release(seg)
			if seg.err != nil {
				break
			}
			at = next
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if int64(len(sealed)) != to-from {
			continue
		}
		if plain, err := open(sealed); err == nil {
			for _, i := range avoid {
				r.report(i, fmt.Errorf("shard %d decodes to bytes that do not authenticate: %w", i, shard.ErrCorrupt))
			}
			return plain, nil
		}
	}
	return nil, ErrPackCorrupt
}

// suspects lists the sets of shards to leave out: every one, then every pair, as parity allows.
func suspects(g place.Geometry) [][]int {
	var sets [][]int
	if g.M >= 1 {
		for i := range g.N() {
			sets = append(sets, []int{i})
		}
	}
	if g.M >= 2 {
		for i := range g.N() {
			for j := i + 1; j < g.N(); j++ {
				sets = append(sets, []int{i, j})
			}
		}
	}
	return sets
}

// report tells the owner once of a bad shard.
func (r *PackReader) report(i int, err error) {
	if r.spec.OnBad == nil || errors.Is(err, context.Canceled) || r.reported[i].Swap(true) {
		return
	}
	r.spec.OnBad(i, err)
}
