package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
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

// heldForPeer takes note of an object that this node journalled without acknowledging it itself: for
// another node, which offers it, or for a sender that was refused or is gone. This node offers it when
// nobody else has for a while.
func (a *Archive) heldForPeer(key [32]byte, note []byte, _ place.NodeID) {
	if a.keepMessage(key, note, a.cfg.Now().Add(partnerOfferAfter)) {
		return
	}
	item, err := catalog.DecodeItem(note)
	if err != nil {
		a.cfg.Log.Error("note of a journalled object is unreadable", "err", err)
		return
	}
	item.Holders = []place.NodeID{a.cfg.Self}
	item.Spooled = a.onOneSite(item.Holders)
	a.pending.add(item, a.cfg.Now().Add(partnerOfferAfter))
}

// onOneSite reports whether the holders are of one site although the ring has others: what they hold is
// spooled.
func (a *Archive) onOneSite(holders []place.NodeID) bool {
	sites, held := map[place.SiteID]bool{}, map[place.SiteID]bool{}
	for _, n := range a.cfg.Topology() {
		if n.Data {
			sites[n.Site] = true
		}
		if holds(holders, n.ID) {
			held[n.Site] = true
		}
	}
	return len(sites) > 1 && len(held) < 2
}

// replay puts everything in the journal that the catalog does not know to be here into the pending set.
// What was sealed before is released here, what is sealed from now on by releaseLoop.
func (a *Archive) replay() (err error) {
	if a.released, err = a.catalog.LastPack(context.Background()); err != nil {
		return err
	}
	some := make([]catalog.VersionID, 0, replayAtOnce)
	for info := range a.store.Journal().Keys {
		if some = append(some, catalog.VersionID(info.Key)); len(some) == replayAtOnce {
			a.replaySome(some)
			some = some[:0]
		}
	}
	a.replaySome(some)
	return nil
}

// replaySome is replay for some versions, which share the reading of the catalog's tables as they arrived one after the other.
func (a *Archive) replaySome(versions []catalog.VersionID) {
	known := map[catalog.VersionID]bool{}
	err := a.releaseFound(context.Background(), versions, func(l *catalog.Located) {
		known[l.Instance.Version] = l.State == catalog.VersionSealed || holds(l.Holders, a.cfg.Self)
	})
	if err != nil {
		a.cfg.Log.Error("look up journalled objects", "err", err) // offered again, which does no harm
	}
	for _, v := range versions {
		if known[v] || plant.Is(plant.ReplayForgotten) {
			continue
		}
		item, err := a.journalItem(v)
		if errors.Is(err, errMessage) {
			continue
		}
		if err != nil {
			a.cfg.Log.Error("journalled object has no readable note", "err", err)
			continue
		}
		a.pending.add(item, a.cfg.Now())
	}
}

// journalItem reads an item back from this node's journal. errMessage for a message, which is brought to the catalog then.
func (a *Archive) journalItem(v catalog.VersionID) (catalog.AddItem, error) {
	note, err := a.store.Journal().Note(journal.Key(v))
	if err != nil {
		return catalog.AddItem{}, err
	}
	if a.keepMessage(journal.Key(v), note, a.cfg.Now()) {
		return catalog.AddItem{}, errMessage
	}
	item, err := catalog.DecodeItem(note)
	if err != nil {
		return catalog.AddItem{}, err
	}
	item.Holders = []place.NodeID{a.cfg.Self}
	item.Spooled = a.onOneSite(item.Holders)
	return item, nil
}

// offerLoop brings pending entries to the ring until it has applied them, batch by batch.
func (a *Archive) offerLoop(ctx context.Context) {
	pause := offerEvery
	var offered time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.pending.wake:
		case <-time.After(offerRetryMax):
		}
		select { // let a batch gather, but hold up nothing that comes alone: other nodes do not know of it yet
		case <-ctx.Done():
			return
		case <-time.After(min(pause, pause-a.cfg.Now().Sub(offered))):
		}
		a.prune(ctx)
		switch err := a.offer(ctx); {
		case err == nil:
			pause = offerEvery
		case ctx.Err() == nil:
			a.awaitSites(copyOutPatience)
			a.cfg.Log.Warn("offer to the catalog failed, will be repeated", "waiting", a.pending.size(), "err", err)
			pause = min(2*pause, offerRetryMax)
		}
		offered = a.cfg.Now()
	}
}

// prune forgets entries that wait for another node's offer and have been applied by it.
func (a *Archive) prune(ctx context.Context) {
	var settled []catalog.VersionID
	looked, _ := a.pending.now()
	for _, v := range a.pending.early(a.cfg.Now(), offerPruneMax) {
		if item, err := a.wanting(ctx, v); err == nil && item == nil {
			settled = append(settled, v)
		}
	}
	a.pending.done(settled, looked)
}

// offer proposes everything that is due now.
func (a *Archive) offer(ctx context.Context) error {
	for {
		looked, _ := a.pending.now()
		versions := a.pending.due(a.cfg.Now(), offerItemsMax)
		if len(versions) == 0 {
			return nil
		}
		var items []catalog.AddItem
		var settled []catalog.VersionID
		for _, v := range versions {
			item, err := a.wanting(ctx, v)
			switch {
			case err != nil:
				return err
			case item == nil:
				settled = append(settled, v)
			default:
				switch err := a.enforceNote(ctx, item); {
				case errors.Is(err, errNoteUnreadable):
					a.cfg.Log.Error("rejection note cannot be read now, will be tried again", "version", v, "err", err)
					a.pending.postpone(v, a.cfg.Now().Add(offerAgainAfter))
				case err != nil:
					return fmt.Errorf("apply a rejection note: %w", err)
				default:
					items = append(items, *item)
				}
			}
		}
		a.pending.done(settled, looked)
		if err := a.offerItems(ctx, a.copyOut(ctx, items), looked); err != nil {
			return err
		}
		if len(versions) < offerItemsMax { // what came meanwhile woke offerLoop, which lets it gather
			return nil
		}
	}
}

// copyOut brings what is spooled to a second site before the ring hears of it (design P7), and returns what to offer now. A node that was cut off a moment
// ago may hear of the ring before it hears of all nodes: what no other site takes then waits. Later it is offered all the same, and the ring has it sealed.
func (a *Archive) copyOut(ctx context.Context, items []catalog.AddItem) []catalog.AddItem {
	spooled := func(it catalog.AddItem) bool { return it.Spooled }
	if !slices.ContainsFunc(items, spooled) || plant.Is(plant.IslandOfferedEarly) {
		return items
	}
	if rest := a.copyOutAt.Sub(a.cfg.Now()); rest <= 0 || rest > copyOutAgain { // later than it can be: the clock was ahead
		a.copySpooled(ctx, items)
	}
	if !slices.ContainsFunc(items, spooled) {
		return items
	}
	if a.cfg.CatchUp != nil {
		soon, cancel := context.WithTimeout(ctx, readBehindMax)
		defer cancel()
		if err := a.cfg.CatchUp(soon); err != nil { // an offer now might reach the ring at the moment in which other sites do
			a.awaitSites(copyOutPatience)
		}
	}
	now := a.cfg.Now()
	if left := a.sitesAwaited.Sub(now); left <= 0 || left > copyOutPatience { // longer than it can be: the clock was ahead
		return items
	}
	return slices.DeleteFunc(items, func(it catalog.AddItem) bool {
		if it.Spooled {
			a.pending.postpone(it.Instance.Version, now.Add(copyOutAgain))
		}
		return it.Spooled
	})
}

// awaitSites has what is spooled wait for another site for so long at least: this node was cut off until now, and hears of others one by one.
func (a *Archive) awaitSites(patience time.Duration) {
	if until := a.cfg.Now().Add(patience); until.After(a.sitesAwaited) {
		a.sitesAwaited = until
	}
}

// copySpooled copies those of items that are spooled to another site, and says in them which node has them now.
func (a *Archive) copySpooled(ctx context.Context, items []catalog.AddItem) {
	ctx, cancel := context.WithTimeout(ctx, copyOutMax)
	defer cancel()
	var copied atomic.Int64
	var copies errgroup.Group
	copies.SetLimit(copyOutAtOnce)
	for i := range items {
		item := &items[i]
		if !item.Spooled {
			continue
		}
		copies.Go(func() error { // copySpooled waits for it
			holder, err := a.store.CopyOut(ctx, []byte(item.Instance.StudyInstanceUID), journal.Key(item.Instance.Version))
			if err != nil {
				return nil // it stays spooled
			}
			copied.Add(1)
			item.Holders = union(item.Holders, []place.NodeID{holder})
			item.Spooled = a.onOneSite(item.Holders)
			a.pending.add(*item, a.cfg.Now()) // another offer does not copy it again
			return nil
		})
	}
	_ = copies.Wait() // none fails
	if copied.Load() == 0 {
		a.copyOutAt = a.cfg.Now().Add(copyOutAgain)
	}
}

// offerItems proposes items and waits until they are applied here. An item that no catalog can take is
// found by halving and put off, so that it keeps no other from its place. looked is the generation of the pending set that they are from.
func (a *Archive) offerItems(ctx context.Context, items []catalog.AddItem, looked uint64) error {
	if len(items) == 0 {
		return nil
	}
	err := a.proposeItems(ctx, items)
	switch {
	case err == nil:
	case !errors.Is(err, catalog.ErrInvalid) && !errors.Is(err, catalog.ErrMalformed):
		return fmt.Errorf("propose %d instances: %w", len(items), err)
	case len(items) > 1:
		half := len(items) / 2
		return errors.Join(a.offerItems(ctx, items[:half], looked), a.offerItems(ctx, items[half:], looked))
	default:
		a.cfg.Log.Error("the catalog cannot take an instance; its bytes stay in the journal",
			"version", items[0].Instance.Version, "err", err)
		a.pending.postpone(items[0].Instance.Version, a.cfg.Now().Add(offerAgainAfter))
		return nil
	}
	applied := make([]catalog.VersionID, len(items))
	for i := range items {
		applied[i] = items[i].Instance.Version
	}
	a.pending.done(applied, looked)
	a.pending.taken(a.cfg.Now())
	return nil
}

func (a *Archive) proposeItems(ctx context.Context, items []catalog.AddItem) error {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	began := a.cfg.Now()
	defer func() {
		if a.cfg.Now().Sub(began) >= offerLate { // it waited for the ring, that is
			a.awaitSites(copyOutLate)
		}
	}()
	results, index, err := a.catalog.Do(ctx, Principal{Kind: PrincipalNode, Node: a.cfg.Self}, catalog.Add{Items: items})
	if err != nil {
		return err
	}
	if err := results[0].Err(); err != nil {
		return err
	}
	return a.catalog.WaitApplied(ctx, index)
}

// wanting returns what is to be offered of v, nil when the catalog lists this node as its holder or has
// sealed it.
func (a *Archive) wanting(ctx context.Context, v catalog.VersionID) (*catalog.AddItem, error) {
	unknown := a.pending.takeUnknown(v)
	item, ok := a.pending.item(v)
	if ok && unknown {
		item.Spooled = a.onOneSite(item.Holders)
		return &item, nil
	}
	if !ok {
		read, err := a.journalItem(v)
		if err != nil { // damaged: mended from another holder, see mend
			a.cfg.Log.Error("pending object has no readable note", "version", v, "err", err)
			return nil, nil
		}
		item = read
	}
	l, err := a.catalog.Find(ctx, v)
	switch {
	case isNotFound(err):
		deleted, err := a.catalog.DeletedAt(ctx, v)
		if err != nil {
			return nil, err
		}
		if !item.ReceivedAt.After(deleted) {
			since := a.itemSince(v, deleted) // the pending set may have an earlier arrival than the journal
			if since == nil {
				return nil, nil
			}
			item.Instance = since.Instance
		}
		item.Spooled = a.onOneSite(item.Holders)
		return &item, nil
	case err != nil:
		return nil, err
	case l.EndsRejection(item.ReceivedAt) && !item.ReceivedAt.Equal(l.Instance.ReceivedAt): // else it is no second arrival, and ends nothing
		if l.State == catalog.VersionSealed {
			err = a.releaseSealed(ctx, []catalog.VersionID{v})
		}
		return &item, err
	case l.State == catalog.VersionSealed:
		return nil, a.releaseSealed(ctx, []catalog.VersionID{v}) // sent again after it was sealed
	}
	item.Spooled = a.onOneSite(union(l.Holders, item.Holders))
	for _, h := range item.Holders {
		if !holds(l.Holders, h) {
			return &item, nil
		}
	}
	if l.Spooled && !item.Spooled {
		return &item, nil
	}
	return nil, nil
}
