package erasure

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/internal/shelf"
)

// This file fetches the surroundings of a read in pieces of whole stripes. A piece takes one read of
// each of the K nearest shards.

const (
	// A piece has at most pieceShardBytes of each shard, and pieceBytes in all.
	pieceShardBytes, pieceBytes = 2 << 20, 8 << 20
	// The sweeper stays windowBytes ahead of the readers, or passingPieces if its bytes are not kept.
	windowBytes, passingPieces = 32 << 20, 2
	// headStart is how long the sweeper waits for the wanted bytes. They are under way by then.
	headStart = 40 * time.Millisecond
	// stalledAfter is how long a shard may send nothing before a person's piece is read around it.
	// Each lower class, which queues at the holder's disk, waits heavyStalls more such times.
	stalledAfter, heavyStalls = time.Second, 2
)

func (r *PackReader) stripeBytes() int64 { return int64(r.shape.Geometry.K) * int64(r.shape.CellBytes) }

func (r *PackReader) pieceBytes() int64 {
	return max(1, min(pieceShardBytes/int64(r.shape.CellBytes), pieceBytes/r.stripeBytes())) * r.stripeBytes()
}

// window returns the ranges that the sweeper is to fetch, in their order. The caller holds Cache.mu.
func (p *cachedPack) window(r *PackReader) [][2]int64 {
	size := r.spec.StreamBytes
	ranges := [][2]int64{{p.focus, min(size, p.focus+passingPieces*r.pieceBytes())}}
	if p.reader.keeps && p.cache.hasRoom() {
		ranges[0][1] = min(size, p.focus+windowBytes)
		ranges = append(ranges, [2]int64{max(0, ranges[0][1]-windowBytes), p.focus})
	}
	if p.wanted >= 0 {
		ranges = slices.Insert(ranges, 0, [2]int64{p.wanted, p.wanted + 1})
	}
	return ranges
}

// nextPiece returns an empty range if the window has no gap. The caller holds Cache.mu.
func (p *cachedPack) nextPiece(r *PackReader) (from, to int64) {
	stripe, size := r.stripeBytes(), r.spec.StreamBytes
	for _, within := range p.window(r) {
		if from, to = p.cache.shelf.Gap(p.key, within[0], within[1], shelf.Claimed); from == to {
			continue
		}
		from -= from % stripe
		for to = from + stripe; to < min(size, from+r.pieceBytes()); to += stripe {
			if a, b := p.cache.shelf.Gap(p.key, to, min(size, to+stripe), shelf.Claimed); a == b {
				break
			}
		}
		return from, min(to, size)
	}
	return 0, 0
}

// startSweeper reports whether the sweeper runs. The caller holds Cache.mu.
func (p *cachedPack) startSweeper(r *PackReader) bool {
	if p.isSweeping {
		return true
	}
	store, opened := p.cache.store, cmp.Or(p.newest, p.openings[r])
	if from, to := p.nextPiece(r); from == to || opened == nil || !store.enter() {
		return false
	}
	p.isSweeping = true
	pack := p.handle(opened)
	go func() { // ends when the window has no gap, with a failure or with the store
		defer store.running.Done()
		defer pack.Close()
		p.sweep(flow.With(store.ctx, p.rank), pack.reader)
	}()
	return true
}

// rank is the class of the sweeper. It gives way to people while no read waits for it, and comes last
// once its reader has left.
func (p *cachedPack) rank() flow.Class {
	p.cache.mu.Lock()
	r := p.reader
	isAwaited := p.waiting > 0
	p.cache.mu.Unlock()
	if r.ctx == nil || !isAwaited && p.cache.store.cfg.Now().Sub(r.at).Abs() > readerStays {
		return flow.Background
	}
	if class := flow.ClassOf(r.ctx); isAwaited || class > flow.Heavy {
		return class
	}
	return flow.Heavy
}

// sweep fetches one piece after the other. Each begins when the one before is half done, so
// that the line does not rest.
func (p *cachedPack) sweep(ctx context.Context, r *PackReader) {
	c := p.cache
	var pieces sync.WaitGroup
	defer pieces.Wait()
	paid, slots := p.prepay(r), make(chan struct{}, 2)
	for {
		slots <- struct{}{}
		run, room, by := p.claimPiece(ctx, r)
		if run == nil {
			return
		}
		if paid -= run.To - run.From; paid < 0 {
			flow.Charge(by.ctx, -paid)
			paid = 0
		}
		if by.keeps {
			c.shelf.Keep(p.key, run.From, run.To, by.floods)
		}
		due := make(chan struct{})
		pieces.Go(func() { // ends with its reads
			defer func() { <-slots }()
			next := sync.OnceFunc(func() { close(due) })
			defer next()
			err := r.fetchPiece(ctx, run.From, room, func(ready int64) {
				if c.shelf.Publish(run, ready); 2*(run.To-ready) <= run.To-run.From {
					next()
				}
			})
			c.mu.Lock()
			defer c.mu.Unlock()
			if p.pieces--; err != nil { // the readers meet the error by themselves, if it concerns them
				p.failed = c.store.cfg.Now()
				c.shelf.Drop(run)
			}
		})
		<-due
	}
}

// prepay charges the reader for the gaps of the window, so that many studies at once count at once.
func (p *cachedPack) prepay(r *PackReader) (bytes int64) {
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	for _, within := range p.window(r) {
		for at := within[0]; at < within[1]; {
			from, to := p.cache.shelf.Gap(p.key, at, within[1], shelf.Claimed)
			at, bytes = to, bytes+to-from
		}
	}
	flow.Charge(p.reader.ctx, bytes)
	return bytes
}

// claimPiece lets the reads that fetch their own bytes go first. It returns nil when the sweeper ends.
func (p *cachedPack) claimPiece(ctx context.Context, r *PackReader) (run *shelf.Run, room []byte, by reader) {
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if idle := p.idle; p.fetching > 0 {
		c.mu.Unlock()
		select {
		case <-idle:
		case <-time.After(headStart):
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	now := c.store.cfg.Now()
	from, to := p.nextPiece(r)
	if from < to && ctx.Err() == nil && !p.isSuspect && now.Sub(p.failed).Abs() >= failedFor {
		if run, room = c.shelf.Claim(p.key, from, to, p.reader.class == flow.Person); run == nil {
			p.failed = now
		}
	}
	if p.wanted, p.isSweeping = -1, run != nil; p.isSweeping {
		p.pieces++
	}
	p.wake()
	return run, room, p.reader
}

// fetchPiece fills dst with the stripes from a stream offset on, and reports how far it has come. If
// one of the nearest shards fails, it goes on stripe by stripe with all of them.
func (r *PackReader) fetchPiece(ctx context.Context, from int64, dst []byte, progress func(ready int64)) error {
	at, end := from, from+int64(len(dst))
	r.fetchStripes(ctx, from, end, func(b []byte) {
		at += int64(copy(dst[at-from:], b))
	}, func() { progress(at) })
	if at == end {
		return nil
	}
	return r.segments(ctx, at, end, func(b []byte) error {
		at += int64(copy(dst[at-from:], b))
		progress(at)
		return nil
	})
}

// nearest returns the K shards that are best to read, or nil if fewer are within reach.
func (r *PackReader) nearest() (shards []int) {
	for hope := range 2 {
		for _, i := range r.order {
			if r.spec.Sources[i].Shard != nil && r.hope(i) == hope && len(shards) < r.shape.Geometry.K && !slices.Contains(shards, i) {
				shards = append(shards, i)
			}
		}
	}
	if len(shards) < r.shape.Geometry.K || r.fellBack.Load() {
		return nil
	}
	return shards
}

// A share is one shard's part of a piece.
type share struct {
	index   int
	room    *[]byte
	arrived atomic.Int64
	err     atomic.Pointer[error]
}

// fetchStripes hands on the data cells of the stripes of [from, to), and calls done after each stripe.
// It stops early if a shard fails or stalls.
func (r *PackReader) fetchStripes(ctx context.Context, from, to int64, use func([]byte), done func()) {
	first, last := from/r.stripeBytes(), (to-1)/r.stripeBytes()
	off := first * int64(r.shape.CellBytes)
	length := (last-first)*int64(r.shape.CellBytes) + int64(r.shape.CellLen(last))
	ctx, cancel := context.WithCancel(ctx)
	moved := make(chan struct{}, 1)
	var shares []*share
	var reads sync.WaitGroup
	for _, i := range r.nearest() {
		s := &share{index: i, room: r.slabs.get(int(length))}
		shares = append(shares, s)
		reads.Go(func() { s.read(ctx, r.spec.Sources[i].Shard, off, moved) }) // ends with ctx
	}
	isWhole := len(shares) > 0
	for stripe := first; stripe <= last && isWhole; stripe++ {
		at := (stripe - first) * int64(r.shape.CellBytes)
		end := at + int64(r.shape.CellLen(stripe))
		if isWhole = r.await(ctx, shares, end, moved) && r.decodeStripe(shares, at, end, use); isWhole {
			done()
		}
	}
	release := func() {
		reads.Wait()
		cancel()
		for _, s := range shares {
			r.slabs.put(s.room)
		}
	}
	if isWhole {
		release() // the streams can then be used again
		return
	}
	cancel()
	r.reading.Go(release) // a disk that hangs holds nothing up
}

// A streamer is a ShardSource that tells how many bytes of a read have arrived.
type streamer interface {
	streamShard(ctx context.Context, dst []byte, off int64, arrived func(n int)) error
}

// readShard is from.ReadShard, with reports of progress if the source has any.
func readShard(ctx context.Context, from ShardSource, dst []byte, off int64, arrived func(n int)) error {
	if far, ok := from.(streamer); ok && len(dst) <= shardReadMax {
		return far.streamShard(ctx, dst, off, arrived)
	}
	return from.ReadShard(ctx, dst, off)
}

func (s *share) read(ctx context.Context, from ShardSource, off int64, moved chan<- struct{}) {
	arrived := func(n int) {
		s.arrived.Store(int64(n))
		select {
		case moved <- struct{}{}:
		default:
		}
	}
	if err := readShard(ctx, from, *s.room, off, arrived); err != nil {
		s.err.Store(&err)
		arrived(int(s.arrived.Load()))
		return
	}
	arrived(len(*s.room))
}

// await reports whether so many bytes of each share have arrived. It makes the reader shy of a shard
// that fails or stalls.
func (r *PackReader) await(ctx context.Context, shares []*share, bytes int64, moved <-chan struct{}) bool {
	for _, s := range shares {
		var stalled <-chan time.Time
		for seen, stalls := int64(-1), 0; s.arrived.Load() < bytes; {
			if err := s.err.Load(); err != nil {
				r.blame(ctx, s.index, *err)
				return false
			}
			if now := s.arrived.Load(); now != seen {
				seen, stalls, stalled = now, 0, time.After(stalledAfter)
			}
			select {
			case <-moved:
			case <-stalled:
				stalls++
				if stalls > heavyStalls*(int(flow.ClassOf(ctx))-int(flow.Person)) {
					r.shy[s.index].Store(shyReads)
					return false
				}
				stalled = time.After(stalledAfter)
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

// decodeStripe hands on the data cells of the stripe that lies at [from, to) of the shares.
func (r *PackReader) decodeStripe(shares []*share, from, to int64, use func([]byte)) bool {
	g := r.shape.Geometry
	cells, want := make([][]byte, g.N()), make([]bool, g.N())
	for _, s := range shares {
		cells[s.index] = (*s.room)[from:to]
	}
	if g.K == 1 { // each shard is a copy
		use(cells[shares[0].index])
		return true
	}
	for i := range g.K {
		if want[i] = cells[i] == nil; want[i] {
			room := r.slabs.get(int(to - from))
			defer r.slabs.put(room)
			cells[i] = (*room)[:0]
		}
	}
	if slices.Contains(want, true) && r.coder.ReconstructSome(cells, want) != nil {
		return false
	}
	for _, cell := range cells[:g.K] {
		use(cell)
	}
	return true
}
