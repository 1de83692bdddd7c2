package erasure

import (
	"context"
	"errors"
	"syscall"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/internal/shelf"
)

// This file serves a read from the cache, and decides what a miss fetches. The wanted bytes come
// first, by themselves. The sweeper (cachesweep.go) then fetches the rest, and readers wait for it.

const (
	// wantedMax bounds what a read fetches by itself at once. The sweeper reads those bytes again, so
	// they must also be at most one part in wantedPart of a pack that is swept.
	wantedMax, wantedPart = 512 << 10, 10
	// A pack or a manifest of at most wholeMax is fetched in one go.
	wholeMax = 768 << 10
	// A read jumps if it fetches bytes by itself that the sweeper would bring later. A lone reader
	// does so at once, for up to one part in jumpPart of the window. Any other waits jumpAfter first.
	jumpAfter, jumpPart = 2 * time.Second, 8
	// failedFor is how long reads do without the sweeper after it has failed.
	failedFor = 2 * time.Second
	// readerStays is how long the sweeper keeps the class and the intent of a reader who has stopped.
	readerStays = 2 * time.Second
	// serveMax is the most that is read from a file at once, and fillBytes the step of Cache.Fill.
	serveMax, fillBytes = 512 << 10, 1 << 20
)

// A cachedPack is a pack that somebody reads through the cache. Cache.mu guards it.
type cachedPack struct {
	cache    *Cache
	key      shelf.Key
	newest   *opening
	openings map[*PackReader]*opening
	users    int

	reader     reader // the most urgent recent one
	focus      int64  // the stream offset that was read last
	wanted     int64  // the offset that a reader has been waiting for, or -1
	isSweeping bool
	pieces     int           // that are under way
	waiting    int           // reads that wait for bytes
	jumped     int64         // bytes
	fetching   int           // reads that fetch their own bytes
	idle       chan struct{} // closed and replaced when the sweeper or such a read ends
	failed     time.Time
	isSuspect  bool // cached bytes were faulty, so these readers go to the shards
}

// A reader is what the sweeper knows of the reads that it serves.
type reader struct {
	ctx           context.Context // only for its values
	class         flow.Class
	keeps, floods bool
	at            time.Time
}

// A step is what a read does next about a byte that is not ready.
type step struct {
	// wait is not nil if the read waits. Otherwise it fetches [from, to) by itself.
	wait     <-chan struct{}
	from, to int64
	run      *shelf.Run // nil if those bytes are not cached
	room     []byte
}

// segments is PackReader.segments through the cache. [from, to) lies in g.
func (p *cachedPack) segments(ctx context.Context, r *PackReader, g region, from, to int64, use func([]byte) error) error {
	intent := IntentOf(ctx)
	var patience <-chan time.Time
	for isLate := false; from < to; {
		spot, next := p.plan(ctx, r, g, from, to, intent, isLate)
		if intent.Keep {
			p.cache.shelf.Keep(p.key, from, from+1, intent.Floods)
		}
		switch {
		case spot.Ready > from:
			n, err := p.serve(r, spot.Run, from, min(to, spot.Ready, from+serveMax), use)
			if err != nil {
				return err
			}
			from, patience, isLate = from+n, nil, false
		case next.wait != nil:
			if patience == nil {
				patience = time.After(jumpAfter)
			}
			select {
			case <-next.wait:
			case <-spot.Changed:
			case <-patience:
				patience, isLate = nil, true
			case <-ctx.Done():
			}
			p.cache.mu.Lock()
			p.waiting--
			p.cache.mu.Unlock()
			if err := ctx.Err(); err != nil {
				return err
			}
		default:
			end := min(to, next.to)
			if err := p.fetch(ctx, r, next, from, end, use); err != nil {
				return err
			}
			from, patience, isLate = end, nil, false
		}
	}
	return nil
}

// serve passes ready bytes on and returns their number. That is 0 if their file cannot be read.
func (p *cachedPack) serve(r *PackReader, run *shelf.Run, from, to int64, use func([]byte) error) (int64, error) {
	room := r.slabs.get(int(to - from))
	defer r.slabs.put(room)
	err := p.cache.shelf.Read(run, from, *room)
	if err == nil {
		return to - from, use(*room)
	}
	p.cache.store.cfg.Log.Debug("file of the read cache is gone or unreadable", "pack", p.key.Pack, "err", err)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		p.distrust(0, 0) // the file is good, and may be an island's only copy
	} else {
		p.cache.shelf.Drop(run)
	}
	return 0, nil
}

// plan looks an offset up, keeps the sweeper going, and says what to do if the offset is not ready.
func (p *cachedPack) plan(ctx context.Context, r *PackReader, g region, from, to int64, intent Intent, isLate bool) (shelf.Spot, step) {
	c, now, class := p.cache, p.cache.store.cfg.Now(), flow.ClassOf(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.isSuspect || intent.Bypass {
		p.fetching++
		return shelf.Spot{}, step{from: from, to: to}
	}
	spot := c.shelf.Find(p.key, from)
	maySweep := intent.Ahead && g.kind == regionData && now.Sub(p.failed).Abs() >= failedFor
	if maySweep || spot.Run != nil && spot.Ready <= from {
		p.note(reader{ctx, class, intent.Keep, intent.Floods, now})
	}
	if maySweep {
		p.focus = from
	}
	size := r.spec.StreamBytes
	own := step{from: from, to: min(to, from+wantedMax)}
	switch {
	case spot.Ready > from:
		if maySweep {
			p.startSweeper(r)
		}
		return spot, step{}
	case spot.Run != nil || maySweep && (p.isSweeping || p.fetching > 0):
		isNext := spot.Run != nil && from-spot.Ready < 2*r.stripeBytes()
		isLone := p.pieces > 0 && p.waiting == 0 && jumpPart*p.jumped < min(size, windowBytes)
		if !isLate && !isLone || isNext || p.fetching > 0 || class == flow.Background {
			if spot.Run == nil && p.wanted < 0 {
				p.wanted = from
			}
			p.waiting++
			return spot, step{wait: p.idle}
		}
		p.jumped += own.to - own.from
	case intent == Intent{} || !maySweep && to-from > wholeMax:
		p.fetching++
		return spot, step{from: from, to: to}
	case size <= wholeMax:
		own.from, own.to = 0, size
	case g.kind == regionManifest && size-g.cipher <= wholeMax:
		own.from, own.to = g.cipher, size
	case g.kind == regionManifest && to == g.cipher+g.cipherBytes():
		if own.to == to {
			own.to = size // with the pack's directory, so that the pack can become whole
		}
	case maySweep && (own.to-from > size/wantedPart || p.hasData(g)):
		if p.wanted = from; p.startSweeper(r) {
			p.waiting++
			return spot, step{wait: p.idle}
		}
	}
	p.fetching++
	if own.run, own.room = c.shelf.Claim(p.key, own.from, own.to, class == flow.Person); own.run == nil {
		own.from, own.to = from, min(to, own.to)
	}
	if maySweep && intent.Keep { // a bulk reader may want no more than this
		p.startSweeper(r)
	}
	return spot, own
}

// note makes a reader the one whom the sweeper serves, unless a more urgent one is still there.
func (p *cachedPack) note(r reader) {
	if r.class <= p.reader.class || p.reader.ctx == nil || r.at.Sub(p.reader.at).Abs() > readerStays {
		if !r.keeps {
			r.keeps, r.floods = p.reader.keeps, p.reader.floods
		}
		p.reader = r
	}
}

// hasData reports whether this is not the first read of the pack's images.
func (p *cachedPack) hasData(g region) bool {
	end := max(0, g.cipherBytes()-3*sealedBytes) // a dense pack's directory does not count
	from, to := p.cache.shelf.Gap(p.key, 0, end, shelf.Claimed)
	return from > 0 || to < end
}

// fetch reads the range of a step from the shards, and passes [from, to) on.
func (p *cachedPack) fetch(ctx context.Context, r *PackReader, s step, from, to int64, use func([]byte) error) error {
	c := p.cache
	flow.Charge(ctx, s.to-s.from)
	at, err := s.from, error(nil)
	if s.run != nil {
		shared := flow.With(ctx, func() flow.Class { return min(flow.ClassOf(ctx), p.rank()) }) // others may wait for it
		err = r.segments(shared, s.from, s.to, func(b []byte) error {
			at += int64(copy(s.room[at-s.from:], b))
			return nil
		})
		if c.shelf.Publish(s.run, at); err != nil {
			c.shelf.Drop(s.run)
		}
	}
	c.mu.Lock()
	p.fetching--
	p.wake()
	c.mu.Unlock()
	if at >= to {
		return use(s.room[from-s.from : to-s.from])
	}
	if isWider := s.from < from || s.to > to; err == nil || isWider && errors.Is(err, ErrTooFewShards) {
		return r.segments(ctx, from, to, use) // the lost bytes may lie outside
	}
	if at > from {
		return errors.Join(use(s.room[from-s.from:at-s.from]), err)
	}
	return err
}

// wake makes the waiting readers look again. The caller holds Cache.mu.
func (p *cachedPack) wake() {
	close(p.idle)
	p.idle = make(chan struct{})
}

// distrust sends the present readers to the shards, and drops the runs that overlap a faulty range.
func (p *cachedPack) distrust(from, to int64) {
	p.cache.mu.Lock()
	p.isSuspect = true
	p.wake()
	p.cache.mu.Unlock()
	p.cache.shelf.Forget(p.key, from, to)
}
