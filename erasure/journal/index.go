package journal

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/errors/oserror"
)

type state uint8

const (
	stateLive     state = iota // needed
	stateReleased              // a hot copy
	stateCorrupt               // listed by Corrupt
)

// entry is what memory keeps of an object: where its commit record is, and what Stat tells.
type entry struct {
	first   uint32 // oldest segment with a part of it
	segment uint32 // of the commit record
	offset  uint32 // of the commit record's frame
	state   state
	size    int64
	at      int64
}

func (e *entry) sameRecord(o entry) bool { return e.segment == o.segment && e.offset == o.offset }

// index finds objects. Journal.mu guards it.
type index struct {
	entries  entries
	corrupt  map[Key]struct{} // entries that are stateCorrupt, and keys whose record is lost
	visible  int
	released int
}

func (x *index) init() {
	x.entries, x.corrupt = newEntries(), map[Key]struct{}{}
}

// insertLocked makes an object visible, or corrupt, in place of what its key named before.
func (j *Journal) insertLocked(key Key, e entry) {
	j.removeLocked(key)
	j.index.entries.set(key, e)
	j.countLocked(e, 1)
	j.useLocked(e, e.at)
	if e.state == stateCorrupt {
		j.index.corrupt[key] = struct{}{}
	}
}

func (j *Journal) removeLocked(key Key) {
	if e, ok := j.index.entries.get(key); ok {
		j.countLocked(e, -1)
		j.index.entries.remove(key)
	}
	delete(j.index.corrupt, key)
}

func (j *Journal) countLocked(e entry, by int) {
	if e.state != stateCorrupt {
		j.index.visible += by
	}
	if e.state == stateReleased {
		j.index.released += by
	}
	for n := uint64(e.first); n <= uint64(e.segment); n++ {
		s := j.segments[n]
		switch {
		case s == nil:
		case e.state == stateReleased:
			s.released += by
		default:
			s.live += by
		}
	}
}

// useLocked notes that an object was of use at a time.
func (j *Journal) useLocked(e entry, at int64) {
	for n := uint64(e.first); n <= uint64(e.segment); n++ {
		if s := j.segments[n]; s != nil {
			s.used = max(s.used, at)
		}
	}
}

// Touch has a visible object count as used now, and reports whether there is one.
func (j *Journal) Touch(key Key) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	if !ok || e.state == stateCorrupt {
		return false
	}
	j.useLocked(e, j.cfg.Now().UnixNano())
	return true
}

// pinLocked keeps from eviction the segments in which the extents lie; unpinLocked lets them go.
func (j *Journal) pinLocked(extents []extent)   { j.addPinsLocked(extents, 1) }
func (j *Journal) unpinLocked(extents []extent) { j.addPinsLocked(extents, -1) }

func (j *Journal) addPinsLocked(extents []extent, by int) {
	for i := range extents {
		if i > 0 && extents[i].segment == extents[i-1].segment {
			continue
		}
		if s := j.segments[extents[i].segment]; s != nil {
			s.pins += by
		}
	}
}

// Info is what is known of an object without reading.
type Info struct {
	Key      Key
	Size     int64     // bytes
	Segment  uint64    // of its commit record
	At       time.Time // of its commit
	Released bool      // sealed elsewhere: a hot copy

	offset uint32 // of the commit record's frame
}

func (e *entry) info(key Key) Info {
	return Info{Key: key, Size: e.size, Segment: uint64(e.segment), At: time.Unix(0, e.at), Released: e.state == stateReleased, offset: e.offset}
}

// Stat tells of a visible object.
func (j *Journal) Stat(key Key) (Info, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	if !ok || e.state == stateCorrupt {
		return Info{}, false
	}
	return e.info(key), true
}

// Keys yields the visible objects in the order of their commits, as they were when it was called. It
// may be used as an iterator, and beside anything else.
func (j *Journal) Keys(yield func(Info) bool) {
	j.mu.Lock()
	items := slices.Clone(j.index.entries.rows)
	j.mu.Unlock()
	items = slices.DeleteFunc(items, func(r row) bool { return r.state == stateCorrupt })
	slices.SortFunc(items, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.segment, b.segment), cmp.Compare(a.offset, b.offset))
	})
	for i := range items {
		if !yield(items[i].info(items[i].key)) {
			return
		}
	}
}

// Release says that the object is sealed elsewhere: it becomes a hot copy, which Evict may remove. It
// is forgotten at the next Open, where the caller derives it again. Unknown keys are ignored.
func (j *Journal) Release(key Key) { j.turn(key, stateLive, stateReleased) }

// Retain takes Release back: what the object was sealed in cannot be read any more. Unknown keys are ignored.
func (j *Journal) Retain(key Key) { j.turn(key, stateReleased, stateLive) }

// turn changes the state of an object that is in the state from.
func (j *Journal) turn(key Key, from, to state) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	if !ok || e.state != from {
		return
	}
	j.countLocked(e, -1)
	e.state = to
	j.index.entries.set(key, e)
	j.countLocked(e, 1)
}

// Drop forgets the object, and a key listed by Corrupt. Its space comes back through Evict when its
// segments hold nothing else. The next Open finds it again while they exist; the caller, who knows
// what was erased, drops it again.
func (j *Journal) Drop(key Key) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.removeLocked(key)
}

// DropSeen is Drop of the record of which Stat told, or of a damaged one. It reports false, and drops nothing, when the object was committed
// again since.
func (j *Journal) DropSeen(key Key, seen Info) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	if ok && e.state != stateCorrupt && (uint64(e.segment) != seen.Segment || e.offset != seen.offset) {
		return false
	}
	j.removeLocked(key)
	return true
}

// markCorrupt takes the object out of sight and lists it, unless it has been committed again since.
func (j *Journal) markCorrupt(key Key, seen entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	if !ok || !e.sameRecord(seen) || e.state == stateCorrupt {
		return
	}
	j.cfg.Log.Error("journal object damaged", "segment", e.segment, "offset", e.offset, "bytes", e.size)
	e.state = stateCorrupt
	j.insertLocked(key, e)
}

// hot reports whether the segment holds nothing that is needed.
func (s *segment) hot() bool { return !s.writing && s.live == 0 }

func (s *segment) dead() bool { return s.released == 0 && !s.damaged }

// Keep says which hot copies stay.
type Keep struct {
	Bytes   int64     // at most, in segments whose objects are all released
	Objects int       // at most, in these segments; 0: any number
	Since   time.Time // only segments of which something was used since then; zero: all
}

// Evict is EvictTo of HotBytes.
func (j *Journal) Evict() error { return j.EvictTo(Keep{Bytes: j.cfg.HotBytes}) }

// EvictTo removes the segments in which nothing is left, and of those whose objects are all released the least recently used, until what is left of
// these is what keep allows. Segments with open objects or unfinished writers stay. It returns the errors of removal; what was not removed is found
// again at the next Open.
func (j *Journal) EvictTo(keep Keep) error {
	return j.evict(func() []*segment { return j.victimsLocked(keep) })
}

// evict removes the segments that pickLocked names, until it names none.
func (j *Journal) evict(pickLocked func() []*segment) error {
	var errs []error
	for {
		j.mu.Lock()
		if j.closed {
			j.mu.Unlock()
			return ErrClosed
		}
		victims := pickLocked()
		j.forgetLocked(victims)
		j.mu.Unlock()
		if len(victims) == 0 {
			return errors.Join(errs...)
		}
		for _, s := range victims {
			errs = append(errs, s.closeFile())
			if err := j.cfg.FS.Remove(j.segmentPath(s.number)); !oserror.IsNotExist(err) { // Renew may be faster
				errs = append(errs, err)
			}
			j.cfg.Log.Info("journal segment removed", "segment", s.number, "bytes", s.size)
		}
	}
}

func (j *Journal) victimsLocked(keep Keep) []*segment {
	var hot []*segment
	var bytes int64
	objects := 0
	for _, s := range j.segments {
		if s.hot() {
			hot = append(hot, s)
			if !s.dead() {
				bytes, objects = bytes+int64(s.size), objects+s.released
			}
		}
	}
	slices.SortFunc(hot, func(a, b *segment) int { return cmp.Or(cmp.Compare(a.used, b.used), cmp.Compare(a.number, b.number)) })
	return slices.DeleteFunc(hot, func(s *segment) bool {
		stays := bytes <= keep.Bytes && (keep.Objects == 0 || objects <= keep.Objects) && (keep.Since.IsZero() || s.used >= keep.Since.UnixNano())
		if s.pins > 0 || !s.dead() && stays {
			return true
		}
		if !s.dead() {
			bytes, objects = bytes-int64(s.size), objects-s.released
		}
		return false
	})
}

// forgetLocked removes the segments, and the objects that have a part in one of them.
func (j *Journal) forgetLocked(victims []*segment) {
	if len(victims) == 0 {
		return
	}
	for _, s := range victims {
		delete(j.segments, s.number)
		delete(j.broken, s.number)
	}
	for k, e := range j.index.entries.all {
		if e.state == stateReleased && slices.ContainsFunc(victims, func(s *segment) bool {
			return uint64(e.first) <= s.number && s.number <= uint64(e.segment)
		}) {
			j.removeLocked(k)
		}
	}
}
