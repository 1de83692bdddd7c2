package dicomsvc

import (
	"context"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// pendingSet holds the catalog entries of journalled instances until the ring has applied them. It
// serves reads of this node's own and its partners' fresh instances (design P2: read-your-writes at both
// holders) and the offers. Beyond pendingItemsMax only keys are kept; items come from the journal again.
type pendingSet struct {
	mu sync.Mutex

	entries    map[catalog.VersionID]*pendingItem
	queue      []catalog.VersionID            // in order of arrival; applied ones are skipped
	byInstance map[string][]catalog.VersionID // by SOP Instance UID, of entries with an item in memory, in order of arrival
	byStudy    map[string]int                 // of the same, how many
	inMemory   int
	generation uint64 // of the set's content
	wake       chan struct{}
	tookAt     time.Time     // when the catalog last took an offer
	took       chan struct{} // closed when it takes the next
}

type pendingItem struct {
	item    *catalog.AddItem // nil: in the journal only
	changed uint64           // generation in which item was set
	passed  bool             // early has passed over it
	due     time.Time        // offered from then on
	applied chan struct{}    // closed when the catalog here has it
	again   bool             // it was added more than once: item may be of an earlier arrival than the journal's record
	unknown bool             // see markUnknown
	putOff  bool             // see postpone
}

func (s *pendingSet) init() {
	s.entries = map[catalog.VersionID]*pendingItem{}
	s.byInstance = map[string][]catalog.VersionID{}
	s.byStudy = map[string]int{}
	s.wake, s.took = make(chan struct{}, 1), make(chan struct{})
}

// add remembers an item of this node; the channel is closed once it is applied here. prior are the
// versions that wait under the same SOP Instance UID and came before, the item's own among them when it
// is not new.
func (s *pendingSet) add(item catalog.AddItem, due time.Time) (applied <-chan struct{}, prior []catalog.VersionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	version, uid := item.Instance.Version, item.Instance.SOPInstanceUID
	prior = slices.Clone(s.byInstance[uid])
	entry, known := s.entries[version]
	if !known {
		entry = &pendingItem{applied: make(chan struct{}), due: due}
		s.entries[version] = entry
		s.queue = append(s.queue, version)
	}
	if due.Before(entry.due) {
		entry.due = due
	}
	switch {
	case entry.item != nil:
		item.Holders = union(item.Holders, entry.item.Holders)
		item.Spooled = item.Spooled && entry.item.Spooled
		if item.Instance.ReceivedAt.Sub(entry.item.Instance.ReceivedAt) < offerTimeout { // a later arrival may end a rejection that came between
			item.Instance = entry.item.Instance // judge tells the first sender by it
		}
		entry.item = &item
	case s.inMemory < pendingItemsMax:
		entry.item = &item
		s.inMemory++
		s.byInstance[uid] = append(s.byInstance[uid], version)
		s.byStudy[item.Instance.StudyInstanceUID]++
	}
	s.generation++
	entry.changed, entry.again = s.generation, known
	s.signal()
	return entry.applied, prior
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
		if !holds(out, id) {
			out = append(out, id)
		}
	}
	return out
}

func holds(list []place.NodeID, id place.NodeID) bool {
	for _, x := range list {
		if x == id {
			return true
		}
	}
	return false
}

// done forgets versions that the catalog here has applied, unless they were added again after the generation in which they were looked at: the
// journal then has another record of them, which may have to be released.
func (s *pendingSet) done(versions []catalog.VersionID, looked uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range versions {
		entry, ok := s.entries[v]
		if !ok || entry.changed > looked {
			continue
		}
		delete(s.entries, v)
		if entry.item != nil {
			s.inMemory--
			s.forgetInstance(entry.item.Instance.SOPInstanceUID, v)
			study := entry.item.Instance.StudyInstanceUID
			if s.byStudy[study]--; s.byStudy[study] == 0 {
				delete(s.byStudy, study)
			}
		}
		close(entry.applied)
		s.generation++
	}
	s.trim()
}

// taken notes that the catalog has applied an offer.
func (s *pendingSet) taken(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.took)
	s.tookAt, s.took = now, make(chan struct{})
}

// holdBack has a sender wait while the catalog takes offers, but fewer than arrive: what waits would fill the memory, and be unknown to other nodes
// for ever longer. Without a quorum it returns at once (design P2). It reports whether it waited.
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

// trim drops applied versions from the queue: those at its head, and all once they are the most of it.
func (s *pendingSet) trim() {
	gone := func(v catalog.VersionID) bool { return s.entries[v] == nil }
	for len(s.queue) > 0 && gone(s.queue[0]) {
		s.queue = s.queue[1:]
	}
	if len(s.queue) > 2*len(s.entries)+offerItemsMax {
		s.queue = slices.DeleteFunc(slices.Clone(s.queue), gone)
	}
	if len(s.queue) == 0 {
		s.queue = nil
	}
}

func (s *pendingSet) forgetInstance(uid string, version catalog.VersionID) {
	list := s.byInstance[uid]
	for i, v := range list {
		if v == version {
			list = append(list[:i:i], list[i+1:]...)
			break
		}
	}
	if len(list) == 0 {
		delete(s.byInstance, uid)
		return
	}
	s.byInstance[uid] = list
}

// due returns up to max versions whose time to be offered has come, oldest first.
func (s *pendingSet) due(now time.Time, max int) []catalog.VersionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []catalog.VersionID
	for _, v := range s.queue {
		if entry := s.entries[v]; entry != nil && !now.Before(entry.due) {
			if out = append(out, v); len(out) == max {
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
	for _, v := range s.queue {
		entry := s.entries[v]
		switch {
		case entry == nil || entry.item == nil || !now.Before(entry.due):
		case !entry.passed:
			entry.passed = true
			s.signal()
		default:
			if out = append(out, v); len(out) == max {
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

// isAboutToGo reports whether a version waits and was never put off.
func (s *pendingSet) isAboutToGo(v catalog.VersionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.entries[v]
	return entry != nil && !entry.putOff
}

// beyond returns the versions of a study that wait here, but for those that another node is known to have.
func (s *pendingSet) beyond(study string, node place.NodeID) (out []catalog.VersionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byStudy[study] == 0 {
		return nil
	}
	for v, entry := range s.entries {
		if it := entry.item; it != nil && it.Instance.StudyInstanceUID == study && it.Instance.ReceivedBy != node && !holds(it.Holders, node) {
			out = append(out, v)
		}
	}
	return out
}

// ofStudy returns the channels that are closed when what waits of a study now is applied.
func (s *pendingSet) ofStudy(study string) []<-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byStudy[study] == 0 {
		return nil
	}
	var out []<-chan struct{}
	for _, entry := range s.entries {
		if entry.item != nil && entry.item.Instance.StudyInstanceUID == study {
			out = append(out, entry.applied)
		}
	}
	return out
}

// lastOffered returns the channel that is closed when the newest is applied of what this node offers of a study, of all where study is empty; nil when
// nothing waits. They are offered in their order.
func (s *pendingSet) lastOffered(now time.Time, study string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if study != "" && s.byStudy[study] == 0 {
		return nil
	}
	for _, v := range slices.Backward(s.queue) {
		if entry := s.entries[v]; entry != nil && entry.item != nil && !now.Before(entry.due) && (study == "" || entry.item.Instance.StudyInstanceUID == study) {
			return entry.applied
		}
	}
	return nil
}

// concerns reports whether a waiting item belongs to one of the studies or instances.
func (s *pendingSet) concerns(studies, instances []string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(studies, func(uid string) bool { return s.byStudy[uid] > 0 }) ||
		slices.ContainsFunc(instances, func(uid string) bool { return len(s.byInstance[uid]) > 0 })
}

// now returns the generation of the set and how many items it has in memory.
func (s *pendingSet) now() (generation uint64, inMemory int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.generation, s.inMemory
}

// size returns how many versions wait.
func (s *pendingSet) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

// items returns the entries that are in memory and were set after a generation, in order of arrival, and
// the generation of the set.
func (s *pendingSet) items(after uint64) ([]catalog.AddItem, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []catalog.AddItem
	for _, v := range s.queue {
		if entry := s.entries[v]; entry != nil && entry.item != nil && entry.changed > after {
			out = append(out, *entry.item)
		}
	}
	return out, s.generation
}

// has reports whether a version waits.
func (s *pendingSet) has(v catalog.VersionID) bool {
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
