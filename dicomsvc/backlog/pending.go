package backlog

import (
	"context"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// pendingSet holds the catalog entries of journalled instances until the ring has applied them. It
// serves reads of this node's own and its partners' fresh instances (read-your-writes at both
// holders) and the offers.
//
// An island's backlog would not fit into memory. The set keeps the oldest itemsMax entries there,
// and only those are offered. Later ones wait in the overflow, on disk, and move up in order.
type pendingSet struct {
	mu sync.Mutex

	itemsMax int // see pendingItemsMax
	readMax  int // see exactItemsMax
	overflow overflow

	entries      map[catalog.VersionID]*pendingItem
	queue        arrivals
	seed         maphash.Seed
	byInstance   map[uint64]*pendingItem // the first to arrive, by a hash of the SOP Instance UID
	byStudy      map[string]*pendingStudy
	earlyReports map[catalog.VersionID]bool // see noteEarly
	generation   uint64                     // of the set's content
	itemsChanged uint64                     // generation in which an item in memory last came, changed or went
	wake         chan struct{}
	tookAt       time.Time     // when the catalog last took an offer
	took         chan struct{} // closed when it takes the next
}

type pendingItem struct {
	version  catalog.VersionID
	item     *catalog.AddItem // replaced, never changed
	study    *pendingStudy
	number   uint64        // generation in which it was first added
	instance uint64        // its key in byInstance
	sameUID  *pendingItem  // the next to arrive under that
	changed  uint64        // generation in which it was last added
	due      time.Time     // offered from then on
	applied  chan struct{} // closed when the catalog here has it; nil: nobody has asked
	gone     bool          // it has
	passed   bool          // early has passed over it
	again    bool          // it was added more than once: item may be of an earlier arrival than the journal's record
	unknown  bool          // see markUnknown
	putOff   bool          // see postpone

	alsoApplied chan struct{} // like applied, for those who asked while it was in the overflow
}

// awaited returns the channel that is closed when the catalog here has the version.
func (e *pendingItem) awaited() <-chan struct{} {
	if e.applied == nil {
		e.applied = make(chan struct{})
	}
	return e.applied
}

// pendingStudy is what waits of one study.
type pendingStudy struct {
	arrivals
	uid string
}

// arrivals are entries in the order in which they came.
type arrivals struct {
	list    []*pendingItem // with some that are gone, but not at its head
	waiting int
}

func (a *arrivals) push(e *pendingItem) { a.list, a.waiting = append(a.list, e), a.waiting+1 }

// went notes that one is gone. Those at the head are dropped, and all once they are the most.
func (a *arrivals) went() {
	a.waiting--
	for len(a.list) > 0 && a.list[0].gone {
		a.list[0], a.list = nil, a.list[1:]
	}
	if a.waiting == 0 {
		a.list = nil
	} else if len(a.list) > 2*a.waiting+OfferItemsMax {
		a.list = slices.DeleteFunc(a.list, func(e *pendingItem) bool { return e.gone })
	}
}

// all yields those that wait, oldest first.
func (a *arrivals) all(yield func(*pendingItem) bool) {
	for _, e := range a.list {
		if !e.gone && !yield(e) {
			return
		}
	}
}

func (s *pendingSet) init() {
	s.itemsMax, s.readMax = pendingItemsMax, exactItemsMax
	s.entries = map[catalog.VersionID]*pendingItem{}
	s.seed, s.byInstance = maphash.MakeSeed(), map[uint64]*pendingItem{}
	s.byStudy = map[string]*pendingStudy{}
	s.wake, s.took = make(chan struct{}, 1), make(chan struct{})
}

// add remembers an item of this node. prior are the versions that wait under the same SOP Instance UID and
// came before, the item's own among them when it is not new.
func (s *pendingSet) add(item catalog.AddItem, due time.Time) (prior []catalog.VersionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteEarly(&item)
	for e := s.firstOf(item.Instance.SOPInstanceUID); e != nil; e = e.sameUID {
		prior = append(prior, e.version)
	}
	s.generation++
	e := catalog.Queued{Item: &item, Number: s.generation, Changed: s.generation, Due: due}
	numbers, versions := s.overflow.under(item.SOPInstanceUID)
	prior = append(prior, versions...)
	if s.entries[item.Version] == nil && (s.overflow.queue != nil || len(s.entries) >= s.itemsMax) {
		if i := slices.Index(versions, item.Version); i >= 0 {
			e.Number = numbers[i]
		}
		if s.overflow.put(e) {
			return prior
		}
	}
	s.keep(e)
	return prior
}

// keep puts an item into memory; mu is held.
func (s *pendingSet) keep(e catalog.Queued) {
	entry, known := s.entries[e.Item.Version]
	if !known {
		entry = s.enter(&e.Item.Instance, e.Due)
		entry.number = e.Number
	}
	if e.Due.Before(entry.due) {
		entry.due = e.Due
	}
	if entry.item != nil {
		last := e.Item.Instance
		if mergeArrival(e.Item, entry.item); entry.sameUID != nil && last.ReceivedAt.After(entry.item.ReceivedAt) { // it takes back a version that came between
			e.Item.Instance = last
		}
	}
	entry.item, s.itemsChanged = e.Item, s.generation
	entry.changed, entry.again = max(entry.changed, e.Changed), known || e.Changed != e.Number
	s.signal()
}

// mergeArrival adds to item what is known from an earlier arrival of the same version.
func mergeArrival(item, earlier *catalog.AddItem) {
	item.Holders = union(item.Holders, earlier.Holders)
	item.Spooled = item.Spooled && earlier.Spooled
	if item.Instance.ReceivedAt.Sub(earlier.Instance.ReceivedAt) < offerTimeout { // a later arrival may end a rejection that came between
		item.Instance = earlier.Instance // judge tells the first sender by it
	}
}

// refill moves the oldest items of the overflow into memory, as far as there is room; mu is held.
func (s *pendingSet) refill() {
	for _, e := range s.overflow.take(s.itemsMax - len(s.entries)) {
		s.generation++
		s.keep(e)
		if applied := s.overflow.awaited[e.Number]; applied != nil {
			delete(s.overflow.awaited, e.Number)
			s.entries[e.Item.Version].alsoApplied = applied
		}
	}
}

// firstOf returns the first entry under a SOP Instance UID, nil when there is none; mu is held.
func (s *pendingSet) firstOf(uid string) *pendingItem {
	return s.byInstance[maphash.String(s.seed, uid)]
}

// enter makes the entry of a version, still without its item; mu is held.
func (s *pendingSet) enter(in *catalog.Instance, due time.Time) *pendingItem {
	study := s.byStudy[in.StudyInstanceUID]
	if study == nil {
		study = &pendingStudy{uid: in.StudyInstanceUID}
		s.byStudy[study.uid] = study
	}
	entry := &pendingItem{version: in.Version, study: study, instance: maphash.String(s.seed, in.SOPInstanceUID), due: due}
	s.entries[in.Version] = entry
	s.queue.push(entry)
	study.push(entry)
	last := s.byInstance[entry.instance]
	if last == nil {
		s.byInstance[entry.instance] = entry
		return entry
	}
	for last.sameUID != nil {
		last = last.sameUID
	}
	last.sameUID = entry
	return entry
}

// forget is the opposite of enter; mu is held.
func (s *pendingSet) forget(entry *pendingItem) {
	s.generation++
	study := entry.study
	entry.item, s.itemsChanged = nil, s.generation
	delete(s.entries, entry.version)
	entry.gone = true
	s.queue.went()
	if study.went(); study.waiting == 0 {
		delete(s.byStudy, study.uid)
	}
	switch before := s.byInstance[entry.instance]; {
	case before != entry:
		for before.sameUID != entry {
			before = before.sameUID
		}
		before.sameUID = entry.sameUID
	case entry.sameUID != nil:
		s.byInstance[entry.instance] = entry.sameUID
	default:
		delete(s.byInstance, entry.instance)
	}
	if entry.applied != nil {
		close(entry.applied)
	}
	if entry.alsoApplied != nil {
		close(entry.alsoApplied)
	}
}

// applied returns a channel that is closed once a version does not wait any more. The caller needs a
// time limit: deep in an island's backlog, the channel is nil.
func (s *pendingSet) applied(v catalog.VersionID) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.entries[v]; entry != nil {
		return entry.awaited()
	}
	if number, waits := s.overflow.numberOf(v); waits {
		if len(s.overflow.awaited) >= pendingItemsMax {
			return nil
		}
		return s.overflow.await(number)
	}
	over := make(chan struct{})
	close(over)
	return over
}

// markUnknown notes that the catalog here has nothing under the UID of a version that was just journalled: its first offer need not ask again.
// Whatever is applied of it from now on finds the journal's record, and an offer too many changes nothing.
func (s *pendingSet) markUnknown(v catalog.VersionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.entries[v]; entry != nil {
		entry.unknown = true
	}
}

// takeUnknown reports, once, whether a version was marked unknown and arrived only that time.
func (s *pendingSet) takeUnknown(v catalog.VersionID) (unknown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.entries[v]; entry != nil {
		unknown, entry.unknown = entry.unknown && !entry.again, false
	}
	return unknown
}

// signal wakes the offers; mu is held.
func (s *pendingSet) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// union returns the nodes of both lists, each once.
func union(a, b []place.NodeID) []place.NodeID {
	out := append([]place.NodeID(nil), a...)
	for _, id := range b {
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// done forgets versions that the catalog here has applied, unless they were added again after the generation in which they were looked at: the
// journal then has another record of them, which may have to be released.
func (s *pendingSet) done(versions []catalog.VersionID, looked uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range versions {
		if entry := s.entries[v]; entry != nil && entry.changed <= looked {
			s.forget(entry)
		}
	}
	s.refill()
}

// taken notes that the catalog has applied an offer.
func (s *pendingSet) taken(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.took)
	s.tookAt, s.took = now, make(chan struct{})
}

// holdBack has a sender wait while the catalog takes offers, but fewer than arrive: what waits would fill the memory, and be unknown to other nodes
// for ever longer. Without a quorum it returns at once. It reports whether it waited.
func (s *pendingSet) holdBack(ctx context.Context, now time.Time) bool {
	s.mu.Lock()
	behind, next := len(s.entries) > pendingBehind && now.Sub(s.tookAt).Abs() < holdBackMax, s.took
	s.mu.Unlock()
	if !behind {
		return false
	}
	late := time.NewTimer(holdBackMax)
	defer late.Stop()
	select {
	case <-next:
	case <-late.C:
	case <-ctx.Done():
	}
	return true
}

// due returns up to max versions whose time to be offered has come, oldest first.
func (s *pendingSet) due(now time.Time, max int) []catalog.VersionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refill() // if it failed before
	var out []catalog.VersionID
	for entry := range s.queue.all {
		if !now.Before(entry.due) {
			if out = append(out, entry.version); len(out) == max {
				break
			}
		}
	}
	return out
}

// early returns up to max versions whose time to be offered has not come and that have an item in
// memory, oldest first. It passes over each the first time: the offer of the other holder is not applied so soon.
func (s *pendingSet) early(now time.Time, max int) []catalog.VersionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []catalog.VersionID
	for entry := range s.queue.all {
		switch {
		case entry.item == nil || !now.Before(entry.due):
		case !entry.passed:
			entry.passed = true
			s.signal()
		default:
			if out = append(out, entry.version); len(out) == max {
				return out
			}
		}
	}
	return out
}

// postpone puts a version off.
func (s *pendingSet) postpone(v catalog.VersionID, due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.entries[v]; entry != nil {
		entry.due, entry.putOff = due, true
	}
}

// awaitsSite reports whether an entry was put off because no other site has taken a copy yet.
func (e *pendingItem) awaitsSite() bool { return e.putOff && e.item != nil && e.item.Spooled }

// ofStudyLocked returns what waits of a study.
func (s *pendingSet) ofStudyLocked(uid string) *arrivals {
	if study := s.byStudy[uid]; study != nil {
		return &study.arrivals
	}
	return &arrivals{}
}

// isAt reports whether a node is known to have an item.
func isAt(node place.NodeID, item *catalog.AddItem) bool {
	return item.Instance.ReceivedBy == node || slices.Contains(item.Holders, node)
}

// ofStudy yields the channels that are closed when what waits of a study now is applied. The caller
// waits for each before it takes the next.
func (s *pendingSet) ofStudy(study string) iter.Seq2[uint64, <-chan struct{}] {
	return func(yield func(uint64, <-chan struct{}) bool) {
		s.mu.Lock()
		until := s.generation
		var last <-chan struct{}
		number, waits := s.overflow.lastOf(study)
		if waits {
			last = s.overflow.await(number)
		}
		s.mu.Unlock()
		if waits && !yield(number, last) { // the earlier ones are in memory by then
			return
		}
		s.mu.Lock()
		awaited := map[uint64]<-chan struct{}{}
		for entry := range s.ofStudyLocked(study).all {
			if entry.number <= until {
				awaited[entry.number] = entry.awaited()
			}
		}
		s.mu.Unlock()
		maps.All(awaited)(yield)
	}
}

// lastOffered returns the channel that is closed when the catalog has the newest item that this node
// offers of a study, or nil if none waits. It ignores items in memory that came after a generation.
// An empty study means all studies, unless the set overflows: nobody can wait for a whole backlog.
func (s *pendingSet) lastOffered(now time.Time, study string, until uint64) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	among := &s.queue
	if study != "" {
		if number, waits := s.overflow.lastOf(study); waits {
			return s.overflow.await(number)
		}
		among = s.ofStudyLocked(study)
	} else if s.overflow.queue != nil {
		return nil
	}
	for _, entry := range slices.Backward(among.list) {
		if entry.item != nil && entry.number <= until && (!now.Before(entry.due) || study != "" && entry.awaitsSite()) {
			return entry.awaited()
		}
	}
	return nil
}

// now returns the generation of the set.
func (s *pendingSet) now() (generation uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.generation
}

// listing returns the generation in which the items in memory last changed, and how many they are.
func (s *pendingSet) listing() (changed uint64, inMemory int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.itemsChanged, len(s.entries)
}

// size returns how many versions wait.
func (s *pendingSet) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries) + s.overflow.size()
}

// items returns the entries that are in memory and were set after a generation, in order of arrival, and
// the generation up to which that is all.
func (s *pendingSet) items(after uint64) ([]catalog.AddItem, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []catalog.AddItem
	for entry := range s.queue.all {
		if entry.item != nil && entry.changed > after {
			out = append(out, *entry.item)
		}
	}
	if s.overflow.queue != nil { // its items keep their generations when they move up
		return out, after
	}
	return out, s.generation
}

// has reports whether a version waits.
func (s *pendingSet) has(v catalog.VersionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[v] != nil {
		return true
	}
	_, waits := s.overflow.numberOf(v)
	return waits
}

// inMemory reports whether a version waits and is not in the overflow.
func (s *pendingSet) inMemory(v catalog.VersionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[v] != nil
}

func (s *pendingSet) item(v catalog.VersionID) (catalog.AddItem, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.entries[v]
	if entry == nil || entry.item == nil {
		return catalog.AddItem{}, false
	}
	return *entry.item, true
}
