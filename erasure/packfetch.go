package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/shard"
)

// shyReads is for how many reads a source that had to be hedged is not asked first.
const shyReads = 32

// segment is a stretch of the stream that is fetched at once: inside one stripe, or a few cells of a pack of copies.
type segment struct {
	bytes []byte
	whole *[]byte // the pooled memory of bytes
	err   error
}

// fetchSegment reads stream bytes [from, to), which lie in one segment, without the shards in avoid. The
// caller releases the result.
func (r *PackReader) fetchSegment(ctx context.Context, from, to int64, avoid []int) segment {
	cell := int64(r.shape.CellBytes)
	stripeBytes := int64(r.shape.Geometry.K) * cell
	stripe := from / stripeBytes
	each := int64(r.shape.CellLen(stripe))
	if each == 0 {
		return segment{err: ErrRange}
	}
	if r.shape.Geometry.K == 1 { // the rest of the shard is as good as one cell
		each = r.shape.BodyBytes() - stripe*cell
	}
	from, to = from-stripe*stripeBytes, to-stripe*stripeBytes

	whole := r.slabs.get(int(to - from))
	f := &fetch{r: r, stripe: stripe, avoid: avoid}
	for at := from; at < to; {
		stop := min((at/each+1)*each, to)
		f.pieces = append(f.pieces, &piece{
			cell: int(at / each), from: int(at % each), to: int(stop - at + at%each), dst: (*whole)[at-from : stop-from],
		})
		at = stop
	}
	if len(f.pieces) == 1 {
		f.whole = whole
	}
	if err := f.run(ctx); err != nil {
		r.slabs.put(whole)
		return segment{err: err}
	}
	return segment{bytes: *whole, whole: whole}
}

func (r *PackReader) release(s segment) {
	if s.whole != nil {
		r.slabs.put(s.whole)
	}
}

// byCost orders shard numbers by the cost of their sources, data before parity.
func byCost(sources []Source) []int {
	order := make([]int, len(sources))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(sources[a].Cost, sources[b].Cost) })
	return order
}

// piece is the part of one data cell that is wanted. Its holder checks the blocks that it touches.
type piece struct {
	cell     int
	from, to int // in the cell
	dst      []byte
	done     bool
}

// span is a range inside the cells of a stripe.
type span struct{ from, to int }

func (s span) covers(o span) bool { return s.from <= o.from && o.to <= s.to }

// read is one read of a shard that was started.
type read struct {
	shard int
	span
	buf  *[]byte
	slow bool // did not answer within the hedge time
	err  error

	arrived atomic.Int64 // bytes so far, if the source tells
	seen    int64        // of them, at the last look
	looks   int
}

// isMoving reports whether bytes have arrived since its last call. A read that trickles for too long
// does not count.
func (rd *read) isMoving() bool {
	before := rd.seen
	rd.seen, rd.looks = rd.arrived.Load(), rd.looks+1
	return rd.seen > before && rd.looks <= movingLooks
}

// fetch gets the pieces of one stripe. One goroutine runs it and decides everything; reads run in
// goroutines of their own, into memory of their own, so that one that never returns holds nothing up.
type fetch struct {
	r      *PackReader
	stripe int64
	avoid  []int
	pieces []*piece
	whole  *[]byte // the pooled memory of the only piece, which a read of just that may take the place of; may be nil

	fresh   bool // reads were started since the timer was set
	results chan *read
	flying  map[*read]bool
	have    map[int]*read // shards whose read came back good, the widest of each
	failed  map[int]error
}

// gather returns when every piece is there, or fails with ErrTooFewShards and the reasons. When shards
// are bad in different blocks the stripe may still have K good cells for each row of blocks, so then it
// is read row by row.
func (f *fetch) gather(ctx context.Context) error {
	err := f.attempt(ctx)
	block := f.r.shape.BlockBytes
	if !errors.Is(err, ErrTooFewShards) || !errors.Is(err, shard.ErrCorrupt) {
		return err
	}
	rows := 0
	for _, p := range f.pieces {
		rows += (p.to-1)/block - p.from/block + 1
	}
	if rows <= 1 {
		return err
	}
	for _, p := range f.pieces {
		for at := p.from; at < p.to; {
			stop := min(at-at%block+block, p.to)
			row := &fetch{r: f.r, stripe: f.stripe, avoid: f.avoid,
				pieces: []*piece{{cell: p.cell, from: at, to: stop, dst: p.dst[at-p.from : stop-p.from]}}}
			if err := row.attempt(ctx); err != nil {
				return err
			}
			at = stop
		}
	}
	return nil
}

func (f *fetch) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the reads that are not needed any more
	n := f.r.shape.Geometry.N()
	f.results = make(chan *read, n)
	f.flying = make(map[*read]bool)
	f.have = make(map[int]*read)
	f.failed = make(map[int]error)
	defer f.drop()

	f.startPieces(ctx)
	timer := time.NewTimer(hedgeMost) // set again as soon as reads are started
	defer timer.Stop()
	for {
		done, err := f.advance(ctx)
		if done || err != nil {
			return err
		}
		if f.fresh {
			f.fresh = false
			timer.Reset(f.patience(ctx))
		}
		select {
		case got := <-f.results:
			f.take(ctx, got)
		case <-timer.C:
			for read := range f.flying {
				// A hedge loads a full line more, so background work waits for one more look.
				read.slow = read.slow || !read.isMoving() && (read.looks > 1 || flow.ClassOf(ctx) != flow.Background)
			}
			timer.Reset(f.patience(ctx))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// startPieces reads every piece from its own shard, or for copies from the cheapest. Shards out of
// reach are left for decoding to replace.
func (f *fetch) startPieces(ctx context.Context) {
	for _, p := range f.pieces {
		i := p.cell
		if f.r.shape.Geometry.K == 1 {
			i = f.cheapest()
		}
		if i >= 0 && f.usable(i) && !f.r.down[i].Load() && !f.r.isShy(i) {
			f.start(ctx, i, span{p.from, p.to})
		}
	}
}

// cheapest returns the first shard in order of cost that is not known to be out of reach, or -1.
func (f *fetch) cheapest() int {
	for _, i := range f.r.order {
		if f.usable(i) && !f.r.down[i].Load() {
			return i
		}
	}
	return -1
}

// usable reports whether shard i may be asked at all in this fetch.
func (f *fetch) usable(i int) bool {
	return f.r.spec.Sources[i].Shard != nil && f.failed[i] == nil && !slices.Contains(f.avoid, i)
}

// isShy reports whether the shard was hedged a short while ago, and counts the read.
func (r *PackReader) isShy(i int) bool {
	if r.shy[i].Load() <= 0 {
		return false
	}
	return r.shy[i].Add(-1) >= 0
}

// start reads a span of shard i.
func (f *fetch) start(ctx context.Context, i int, s span) {
	rd := &read{shard: i, span: s, buf: f.r.slabs.get(s.to - s.from)}
	f.flying[rd], f.fresh = true, true
	off := f.stripe*int64(f.r.shape.CellBytes) + int64(s.from)
	src, now, results := f.r.spec.Sources[i], f.r.spec.Now, f.results
	// Ends when the source returns, which it does soon after ctx ends; Close waits for it. It owns
	// rd until it has sent it.
	f.r.reading.Go(func() {
		var began time.Time
		if now != nil {
			began = now()
		}
		rd.err = readShard(ctx, src.Shard, *rd.buf, off, func(n int) { rd.arrived.Store(int64(n)) })
		if now != nil && src.Pace != nil && rd.err == nil && flow.ClassOf(ctx) <= flow.Person {
			src.Pace.Record(now().Sub(began))
		}
		select {
		case results <- rd:
		case <-ctx.Done():
		}
	})
}

// take books a result.
func (f *fetch) take(ctx context.Context, rd *read) {
	delete(f.flying, rd)
	if rd.err != nil && ctx.Err() != nil {
		return // it says nothing of the shard
	}
	if rd.err != nil {
		f.r.slabs.put(rd.buf)
		rd.buf = nil
		f.failed[rd.shard] = rd.err
		f.r.blame(ctx, rd.shard, rd.err)
		return
	}
	f.r.down[rd.shard].Store(false)
	if p := f.pieces[0]; f.whole != nil && f.serves(rd.shard, p.cell) && rd.span == (span{p.from, p.to}) {
		*f.whole, *rd.buf = *rd.buf, *f.whole
		f.r.slabs.put(rd.buf)
		p.done = true
		return
	}
	f.keep(rd)
	for _, p := range f.pieces {
		if !p.done && f.serves(rd.shard, p.cell) && rd.covers(span{p.from, p.to}) {
			copy(p.dst, (*rd.buf)[p.from-rd.from:p.to-rd.from])
			p.done = true
		}
	}
}

// blame reports a shard whose read has failed, and asks it last if it is out of reach.
func (r *PackReader) blame(ctx context.Context, i int, err error) {
	if ctx.Err() != nil {
		return
	}
	// A corrupt block says nothing of the shard's others; anything else does.
	corrupt := errors.Is(err, shard.ErrCorrupt)
	if wasDown := r.down[i].Load(); corrupt || !wasDown {
		r.report(i, err)
	}
	if !corrupt {
		r.down[i].Store(true)
	}
}

// serves reports whether shard i holds data cell cell as it is.
func (f *fetch) serves(i, cell int) bool { return i == cell || f.r.shape.Geometry.K == 1 }

// keep remembers a good read for decoding.
func (f *fetch) keep(rd *read) {
	old := f.have[rd.shard]
	if old != nil && old.covers(rd.span) {
		f.r.slabs.put(rd.buf)
		rd.buf = old.buf
		rd.span = old.span
		return
	}
	if old != nil {
		f.r.slabs.put(old.buf)
	}
	f.have[rd.shard] = rd
}

// advance decodes when it can and starts reads that decoding lacks. It reports whether all is there.
func (f *fetch) advance(ctx context.Context) (done bool, err error) {
	missing, lost := f.missing()
	if missing.to == 0 {
		return true, nil
	}
	if !lost {
		return false, nil // everything missing is on its way
	}
	k := f.r.shape.Geometry.K
	good, coming := 0, 0
	for _, rd := range f.have {
		if rd.covers(missing) {
			good++
		}
	}
	if good >= k {
		return true, f.decode(missing)
	}
	for rd := range f.flying {
		if !rd.slow && rd.covers(missing) {
			coming++
		}
	}
	for hope := range 3 {
		for _, i := range f.r.order {
			if good+coming >= k {
				return false, nil
			}
			if f.usable(i) && f.r.hope(i) == hope && !f.has(i, missing) {
				f.start(ctx, i, missing)
				coming++
			}
		}
	}
	if good+len(f.flying) < k && !f.mayComeAlone(missing) {
		return false, f.tooFew()
	}
	return false, nil
}

// hope orders shards of equal cost: 0 as good as any, 1 slow a short while ago, 2 out of reach when last
// asked.
func (r *PackReader) hope(i int) int {
	switch {
	case r.down[i].Load():
		return 2
	case r.shy[i].Load() > 0:
		return 1
	}
	return 0
}

// missing returns the span that holds what every unfinished piece lacks, and whether one of
// them is not to be waited for: its read failed, is slow or was never started.
func (f *fetch) missing() (all span, lost bool) {
	for _, p := range f.pieces {
		if p.done {
			continue
		}
		if all.to == 0 {
			all = span{p.from, p.to}
		}
		all = span{min(all.from, p.from), max(all.to, p.to)}
		if !f.awaited(p) {
			lost = true
		}
	}
	return all, lost
}

// awaited reports whether a read that will bring the piece is flying and not slow.
func (f *fetch) awaited(p *piece) bool {
	for rd := range f.flying {
		if !rd.slow && f.serves(rd.shard, p.cell) && rd.covers(span{p.from, p.to}) {
			return true
		}
	}
	return false
}

// mayComeAlone reports whether a piece can still come by itself, or a read is flying whose shard can be
// asked again for all of s.
func (f *fetch) mayComeAlone(s span) bool {
	for rd := range f.flying {
		if !rd.covers(s) {
			return true
		}
		for _, p := range f.pieces {
			if !p.done && f.serves(rd.shard, p.cell) {
				return true
			}
		}
	}
	return false
}

// has reports whether shard i was read, or is being read, at least as wide as s.
func (f *fetch) has(i int, s span) bool {
	if rd := f.have[i]; rd != nil && rd.covers(s) {
		return true
	}
	for rd := range f.flying {
		if rd.shard == i && rd.covers(s) {
			return true
		}
	}
	return false
}

// decode computes the unfinished pieces over span s from K good reads. Any same range of the cells of a
// stripe is a stripe of its own, since the code works byte by byte.
func (f *fetch) decode(s span) error {
	g := f.r.shape.Geometry
	cells := make([][]byte, g.N())
	n := 0
	for _, i := range f.r.order {
		if rd := f.have[i]; rd != nil && rd.covers(s) && n < g.K {
			cells[i] = (*rd.buf)[s.from-rd.from : s.to-rd.from]
			n++
		}
	}
	want := make([]bool, g.N())
	for _, p := range f.pieces {
		if p.done || len(cells[p.cell]) > 0 {
			continue
		}
		want[p.cell] = true
		if p.from == s.from && p.to == s.to {
			cells[p.cell] = p.dst[:0:len(p.dst)] // decoded in place
			continue
		}
		room := f.r.slabs.get(s.to - s.from)
		defer f.r.slabs.put(room)
		cells[p.cell] = (*room)[:0]
	}
	if err := f.r.coder.ReconstructSome(cells, want); err != nil {
		return err
	}
	for _, p := range f.pieces {
		if p.done {
			continue
		}
		if from := cells[p.cell][p.from-s.from : p.to-s.from]; &from[0] != &p.dst[0] {
			copy(p.dst, from)
		}
		p.done = true
	}
	f.markShy()
	return nil
}

// markShy remembers the sources that were overtaken.
func (f *fetch) markShy() {
	for rd := range f.flying {
		if !rd.slow {
			continue
		}
		f.r.shy[rd.shard].Store(shyReads)
		if pace := f.r.spec.Sources[rd.shard].Pace; pace != nil && f.r.spec.Now != nil {
			pace.Overtaken(f.r.spec.Now())
		}
	}
}

// patience returns how long to wait for the reads that fly.
func (f *fetch) patience(ctx context.Context) time.Duration {
	wait := time.Duration(0)
	for rd := range f.flying {
		if !rd.slow {
			wait = max(wait, f.r.spec.Sources[rd.shard].hedgeAfter(f.r.spec.Hedge))
		}
	}
	if wait == 0 || flow.ClassOf(ctx) > flow.Person {
		return hedgeMost
	}
	return wait
}

// drop gives the memory of finished reads back; that of reads still flying is theirs.
func (f *fetch) drop() {
	for _, rd := range f.have {
		f.r.slabs.put(rd.buf)
	}
}

// tooFew names every shard that failed this fetch.
func (f *fetch) tooFew() error {
	errs := []error{fmt.Errorf("stripe %d needs %d shards: %w", f.stripe, f.r.shape.Geometry.K, ErrTooFewShards)}
	for i := range f.r.spec.Sources {
		switch {
		case f.failed[i] != nil:
			errs = append(errs, fmt.Errorf("shard %d: %w", i, f.failed[i]))
		case f.r.spec.Sources[i].Shard == nil:
			errs = append(errs, fmt.Errorf("shard %d: out of reach", i))
		}
	}
	return errors.Join(errs...)
}
