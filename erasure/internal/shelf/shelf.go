// Package shelf holds ranges of the streams of packs, in memory and in files.
//
// The bytes stay as the shards have them: encrypted and authenticated under the pack's key. So the
// shelf needs no key and no checksum, and its caller finds damage when it decrypts.
//
// A [Run] is one range. Its filler claims it, and publishes its bytes as they arrive. Readers can
// use them at once. A run that somebody wants kept becomes a file, and any other is soon dropped.
package shelf

import (
	"cmp"
	"container/list"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
)

const (
	// memoryMax bounds the runs in memory. A run counts twice while it is filled, for its shards.
	// Runs that nobody waits for leave memorySpared of it.
	memoryMax, memorySpared = 112 << 20, 32 << 20
	// A run in memory gives way once half of it was read, or its pack has rested for restsAfter. It
	// is dropped looseFor after its pack's last use.
	restsAfter, looseFor = 2 * time.Second, 5 * time.Second
	// filesMax bounds the index, which takes about 400 bytes of memory for each file.
	filesMax = 150_000
	// The files of readers who flood the shelf go first while they are more than one part in FloodPart.
	FloodPart = 4
)

// A Key names the stream of one encode of a pack.
type Key struct {
	Pack   place.PackID
	Encode place.EncodeID
}

// Config is what Open needs. All fields are required.
type Config struct {
	FS  vfs.FS
	Dir string
	// Allowed returns how many bytes the files may take now. It may call Shelf.Bytes.
	Allowed func() int64
	Now     func() time.Time
	Log     *slog.Logger
}

// A Shelf is safe for concurrent use.
type Shelf struct {
	cfg     Config
	writing sync.WaitGroup
	turn    chan struct{} // holds a token while a file is written

	mu       sync.Mutex
	packs    map[Key]*pack
	loose    list.List // of the whole runs that are only in memory, the latest first
	filed    list.List // of the runs that are files, the latest used first
	memory   int64
	bytes    int64 // of the files
	flood    int64 // of the files whose isFlood is set
	tidying  *time.Timer
	isClosed bool
}

type pack struct {
	key     Key
	runs    []*Run // by From
	used    time.Time
	changed chan struct{} // closed at the next change; nil while nobody waits
}

// A Run is the range [From, To) of a stream. Shelf.mu guards its other fields.
type Run struct {
	From, To int64

	pack   *pack
	bytes  []byte // nil once it is a file
	ready  int64  // the stream offset up to which it is filled
	served int64
	held   int64 // its part of Shelf.memory
	filed  int64 // the Unix time in its file's name, or 0
	used   int64 // Unix time
	place  *list.Element

	isWanted, isFlood, isWriting, isGone bool
}

// A Spot is what the shelf has at one offset.
type Spot struct {
	// Run covers the offset, or is nil. Ready is the end of its bytes that can be read now.
	Run   *Run
	Ready int64
	// Changed is closed when it is worth looking again. It is nil if the offset is ready.
	Changed <-chan struct{}
}

// Find returns the run that has an offset, or else the one that will have it soonest.
func (s *Shelf) Find(key Key, at int64) (spot Spot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.packs[key]
	if p == nil {
		return spot
	}
	for _, r := range p.runs {
		if r.From <= at && at < r.To && (spot.Run == nil || r.ready > spot.Ready) {
			spot.Run, spot.Ready = r, r.ready
		}
	}
	if p.used = s.cfg.Now(); spot.Ready <= at {
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		spot.Changed = p.changed
	}
	return spot
}

// A Level says which runs count.
type Level int

// The levels. Each includes those after it.
const (
	Claimed Level = iota
	Whole
	Filed
)

// Gap returns the first range within [from, to) that no run of a level covers. It is empty if there
// is none.
func (s *Shelf) Gap(key Key, from, to int64, level Level) (gapFrom, gapTo int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.packs[key].gap(from, to, level)
}

func (p *pack) gap(from, to int64, level Level) (gapFrom, gapTo int64) {
	for i := 0; p != nil && i < len(p.runs) && from < to; i++ {
		switch r := p.runs[i]; {
		case level == Whole && r.ready < r.To, level == Filed && r.filed == 0:
		case r.From > from:
			return from, min(r.From, to)
		default:
			from = max(from, r.To)
		}
	}
	return min(from, to), to
}

// Claim adds a run and returns it with its memory. The caller fills that and calls Publish, and
// calls Drop if it cannot finish. Claim returns nil if memory is short.
func (s *Shelf) Claim(key Key, from, to int64, isAwaited bool) (*Run, []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, limit, now := &Run{From: from, To: to, ready: from, held: 2 * (to - from)}, int64(memoryMax), s.cfg.Now()
	if !isAwaited {
		limit -= memorySpared
	}
	for e := s.loose.Back(); e != nil && s.memory+r.held > limit; {
		old := e.Value.(*Run)
		if e = e.Prev(); 2*old.served >= old.To-old.From || now.Sub(old.pack.used).Abs() >= restsAfter {
			s.remove(old)
		}
	}
	if s.memory+r.held > limit || s.isClosed {
		return nil, nil
	}
	r.bytes, s.memory = make([]byte, to-from), s.memory+r.held
	s.insert(key, r)
	r.pack.used = now
	return r, r.bytes
}

func (s *Shelf) insert(key Key, r *Run) {
	if r.pack = s.packs[key]; r.pack == nil {
		r.pack = &pack{key: key}
		s.packs[key] = r.pack
	}
	i, _ := slices.BinarySearchFunc(r.pack.runs, r.From, func(o *Run, from int64) int { return cmp.Compare(o.From, from) })
	r.pack.runs = slices.Insert(r.pack.runs, i, r)
	r.pack.change()
}

func (p *pack) change() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// Publish says that a run is filled up to a stream offset.
func (s *Shelf) Publish(r *Run, ready int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.isGone || ready <= r.ready {
		return
	}
	r.ready = ready
	if r.pack.change(); ready < r.To {
		return
	}
	s.memory, r.held = s.memory-r.held/2, r.held/2
	if r.isWanted {
		s.file(r)
	} else {
		s.loosen(r)
	}
}

// loosen leaves a whole run in memory for a short time.
func (s *Shelf) loosen(r *Run) {
	r.place, r.pack.used = s.loose.PushFront(r), s.cfg.Now()
	if s.tidying == nil && !s.isClosed {
		s.tidying = time.AfterFunc(looseFor, s.tidy)
	}
}

func (s *Shelf) tidy() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	for e := s.loose.Front(); e != nil; {
		r := e.Value.(*Run)
		if e = e.Next(); r.served > 0 && now.Unix()-r.used >= int64(looseFor.Seconds()) || now.Sub(r.pack.used).Abs() >= looseFor {
			s.remove(r)
		}
	}
	if s.tidying = nil; s.loose.Len() > 0 && !s.isClosed {
		s.tidying = time.AfterFunc(looseFor/4, s.tidy)
	}
}

// Read fills dst with ready bytes of a run. It copies, so that a slow reader holds no run in memory.
func (s *Shelf) Read(r *Run, from int64, dst []byte) error {
	s.mu.Lock()
	bytes, name := r.bytes, ""
	r.served += int64(len(dst))
	if s.touch(r); bytes == nil {
		name = s.path(r)
	}
	s.mu.Unlock()
	if bytes != nil {
		copy(dst, bytes[from-r.From:])
		return nil
	}
	f, err := s.cfg.FS.Open(name)
	if err == nil {
		_, err = f.ReadAt(dst, from-r.From)
		_ = f.Close() // only read from
	}
	return err
}

func (s *Shelf) touch(r *Run) {
	if r.used = s.cfg.Now().Unix(); r.place != nil { // each list moves only its own elements
		s.loose.MoveToFront(r.place)
		s.filed.MoveToFront(r.place)
	}
}

// Keep makes files of the runs that overlap a range, now or when they are whole. Those that are files
// count as used. A run belongs to the flood while only flooding readers have wanted it.
func (s *Shelf) Keep(key Key, from, to int64, isFlood bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.packs[key]
	for i := 0; p != nil && i < len(p.runs) && p.runs[i].From < to; i++ {
		r := p.runs[i]
		if r.To <= from {
			continue
		}
		if s.touch(r); !r.isWanted && r.filed == 0 && r.ready == r.To {
			s.file(r)
		}
		if r.isFlood && !isFlood && r.filed != 0 {
			s.flood -= r.To - r.From
		}
		r.isWanted, r.isFlood = true, isFlood && (r.isFlood || !r.isWanted)
	}
}

// Drop removes a run.
func (s *Shelf) Drop(r *Run) { s.removeAll(func() []*Run { return []*Run{r} }) }

// Forget removes the runs that overlap a range.
func (s *Shelf) Forget(key Key, from, to int64) {
	s.removeAll(func() []*Run {
		if p := s.packs[key]; p != nil {
			return slices.DeleteFunc(slices.Clone(p.runs), func(r *Run) bool { return r.To <= from || r.From >= to })
		}
		return nil
	})
}

// count adds the file of a run to the sums, or takes it away if sign is -1.
func (s *Shelf) count(r *Run, sign int64) {
	if s.bytes += sign * (r.To - r.From); r.isFlood {
		s.flood += sign * (r.To - r.From)
	}
}

// removeAll removes the runs that pick returns under mu, and then their files.
func (s *Shelf) removeAll(pick func() []*Run) {
	var names []string
	s.mu.Lock()
	for _, r := range pick() {
		if r.filed != 0 && !r.isGone {
			names = append(names, s.path(r))
		}
		s.remove(r)
	}
	s.mu.Unlock()
	for _, name := range names {
		s.unlink(name)
	}
}

// remove takes a run out of the index. Those who have its memory can go on reading.
func (s *Shelf) remove(r *Run) {
	if r.isGone {
		return
	}
	r.isGone, s.memory, r.held = true, s.memory-r.held, 0
	if r.filed != 0 {
		s.count(r, -1)
	}
	s.unlist(r)
	p := r.pack
	if p.runs = slices.DeleteFunc(p.runs, func(o *Run) bool { return o == r }); len(p.runs) == 0 {
		delete(s.packs, p.key)
	}
	p.change()
}

func (s *Shelf) unlist(r *Run) {
	if r.place != nil { // each list removes only its own elements
		s.loose.Remove(r.place)
		s.filed.Remove(r.place)
		r.place = nil
	}
}

// Keys lists the packs of which the shelf has something.
func (s *Shelf) Keys() []Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := make([]Key, 0, len(s.packs))
	for key := range s.packs {
		keys = append(keys, key)
	}
	return keys
}

// Bytes returns the size of the files.
func (s *Shelf) Bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}

// Close waits for the files that are being written.
func (s *Shelf) Close() {
	s.mu.Lock()
	if s.isClosed = true; s.tidying != nil {
		s.tidying.Stop()
	}
	s.mu.Unlock()
	s.writing.Wait()
}
