package backlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// HeldForPeer queues a record that this node journalled but did not acknowledge itself: a second
// copy for another node, or the object of a sender that was refused or is gone. This node offers it
// if no other node has done so after PartnerOfferAfter.
func (q *Queue) HeldForPeer(key [32]byte, note []byte, _ place.NodeID) {
	if q.keepMessage(key, note, q.cfg.Now().Add(PartnerOfferAfter)) {
		return
	}
	item, err := catalog.DecodeItem(note)
	if err != nil {
		q.cfg.Log.Error("metadata of a journalled object is unreadable", "err", err)
		return
	}
	item.Holders = []place.NodeID{q.cfg.Ring.Self()}
	item.Spooled = q.onOneSite(item.Holders)
	q.pending.add(item, q.cfg.Now().Add(PartnerOfferAfter))
}

// onOneSite reports whether the holders are of one site although the ring has others: what they hold is
// spooled.
func (q *Queue) onOneSite(holders []place.NodeID) bool {
	sites, held := map[place.SiteID]bool{}, map[place.SiteID]bool{}
	for _, n := range q.cfg.Ring.Nodes() {
		if n.Data {
			sites[n.Site] = true
		}
		if slices.Contains(holders, n.ID) {
			held[n.Site] = true
		}
	}
	return len(sites) > 1 && len(held) < 2
}

// Replay attaches the queue to the opened blob store and queues every journal record for which the
// catalog does not list this node. Records that were sealed meanwhile go to release. Records that
// cannot be read now are left to the Upkeep.
func (q *Queue) Replay(store *erasure.Store, source *retrieve.Source, release ReleaseFunc) {
	q.store, q.source, q.release = store, source, release
	some := make([]catalog.VersionID, 0, replayAtOnce)
	for info := range q.store.Journal().Keys {
		if some = append(some, catalog.VersionID(info.Key)); len(some) == replayAtOnce {
			q.replaySome(some)
			some = some[:0]
		}
	}
	q.replaySome(some)
}

// replaySome is Replay for some versions, which share the reading of the catalog's tables as they arrived one after the other.
func (q *Queue) replaySome(versions []catalog.VersionID) {
	known := map[catalog.VersionID]bool{}
	err := q.release(context.Background(), versions, func(l *catalog.Located) {
		known[l.Instance.Version] = l.State == catalog.VersionSealed || slices.Contains(l.Holders, q.cfg.Ring.Self())
	})
	if err != nil {
		q.cfg.Log.Error("lookup of journalled objects failed", "err", err) // offered again, which does no harm
	}
	var unread error
	for _, v := range versions {
		if known[v] || plant.Is(plant.ReplayForgotten) {
			continue
		}
		item, err := q.journalItem(v)
		switch {
		case err == nil:
			q.pending.add(item, q.cfg.Now())
		case errors.Is(err, ErrReadFailed):
			q.unreplayed, unread = append(q.unreplayed, v), err
		case !errors.Is(err, errMessage):
			q.cfg.Log.Error("journalled object has no readable metadata", "err", err)
		}
	}
	if unread != nil {
		q.cfg.Log.Error("journalled objects cannot be read now; retrying", "count", len(q.unreplayed), "err", unread)
	}
}

// replayAgain is Replay for the versions that it could not read.
func (q *Queue) replayAgain() {
	if versions := q.unreplayed; len(versions) > 0 {
		q.unreplayed = nil
		q.replaySome(versions)
	}
}

// ErrReadFailed means that the journal could not be read just now; the record may well be intact.
// The caller retries until the journal returns the record or declares it damaged (see
// journal.UnreadableMax).
var ErrReadFailed = errors.New("read the journal")

// journalItem reads an item back from this node's journal. errMessage for a message, which is brought to the catalog then; errReadFailed where
// it is neither absent nor damaged.
func (q *Queue) journalItem(v catalog.VersionID) (catalog.AddItem, error) {
	note, err := q.store.Journal().Note(journal.Key(v))
	switch {
	case errors.Is(err, journal.ErrNotFound) || errors.Is(err, journal.ErrCorrupt):
		return catalog.AddItem{}, err
	case err != nil:
		return catalog.AddItem{}, fmt.Errorf("%w: %w", ErrReadFailed, err)
	}
	if q.keepMessage(journal.Key(v), note, q.cfg.Now()) {
		return catalog.AddItem{}, errMessage
	}
	item, err := catalog.DecodeItem(note)
	if err != nil {
		return catalog.AddItem{}, err
	}
	item.Holders = []place.NodeID{q.cfg.Ring.Self()}
	item.Spooled = q.onOneSite(item.Holders)
	return item, nil
}

// A readFailure is why a journal record was postponed, and until when.
type readFailure struct {
	err     error
	retryAt time.Time
}

// recent returns the error until the retry has had time to fail again.
func (f readFailure) recent(now time.Time) error {
	if now.Sub(f.retryAt) > 2*offerRetryMax {
		return nil
	}
	return f.err
}

// offerLoop brings pending entries to the ring until it has applied them, batch by batch.
func (q *Queue) offerLoop(ctx context.Context) {
	pause := OfferEvery
	var offered time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.pending.wake:
		case <-time.After(offerRetryMax):
		}
		select { // let a batch gather, but hold up nothing that comes alone: other nodes do not know of it yet
		case <-ctx.Done():
			return
		case <-time.After(min(pause, pause-q.cfg.Now().Sub(offered))):
		}
		q.prune(ctx)
		if !q.alone.since.IsZero() && q.cfg.Now().Sub(q.alone.looked).Abs() > offerTimeout && q.seesOtherSite() {
			q.alone = aloneSpell{} // the site is back, and nothing waits for it
		}
		err := q.offer(ctx)
		switch {
		case err == nil && q.awaited.Swap(false):
			pause = OfferEvery
		case err == nil:
			pause = offerPause(len(q.cfg.Ring.Nodes()))
		case errors.Is(err, errSitesAwaited):
			pause, err = copyOutAgain, nil
		case ctx.Err() == nil:
			q.cfg.Log.Warn("adding instances to the catalog failed; retrying", "waiting", q.pending.size(), "err", err)
			pause = min(2*pause, offerRetryMax)
		}
		q.cfg.Ring.Jobs().Report(ctx, "add instances to the catalog", cmp.Or(err, q.unreadItems.recent(q.cfg.Now())))
		q.cfg.Ring.Jobs().Report(ctx, "retry instances that the catalog refused", q.refusal())
		q.cfg.Ring.Jobs().Report(ctx, "queue waiting instances on disk", q.pending.overflowFault())
		offered = q.cfg.Now()
	}
}

// offerPause is how long a batch gathers. Every node syncs every entry of the log, so a larger ring
// makes fewer and larger entries.
func offerPause(nodes int) time.Duration {
	return min(max(OfferEvery, OfferEvery*time.Duration(nodes)), offerPauseMax)
}

// refusal returns an error while an instance waits that the catalog has refused.
func (q *Queue) refusal() error {
	for v, err := range q.refused {
		if q.pending.has(v) {
			return fmt.Errorf("the catalog cannot take an instance; its bytes stay in the journal, and a newer release may take it: %w", err)
		}
		delete(q.refused, v)
	}
	return nil
}

// prune forgets entries that wait for another node's offer and have been applied by it.
func (q *Queue) prune(ctx context.Context) {
	var settled []catalog.VersionID
	looked := q.pending.now()
	for _, v := range q.pending.early(q.cfg.Now(), offerPruneMax) {
		if item, err := q.wanting(ctx, v); err == nil && item == nil {
			settled = append(settled, v)
		}
	}
	q.pending.done(settled, looked)
}

// errSitesAwaited ends a round of offers early: a whole batch waits for another site, and so would those behind it.
var errSitesAwaited = errors.New("no other site accepts the queued instances")

// offer proposes everything that is due now.
func (q *Queue) offer(ctx context.Context) error {
	for {
		looked := q.pending.now()
		versions := q.pending.due(q.cfg.Now(), OfferItemsMax)
		if len(versions) == 0 {
			return nil
		}
		var items []catalog.AddItem
		var settled []catalog.VersionID
		var unread []error
		caughtUp := sync.OnceValue(func() bool { return q.reachesRing(ctx) })
		for _, v := range versions {
			item, err := q.wanting(ctx, v)
			if err == nil && item != nil && isEarly(item) {
				if !caughtUp() {
					q.pending.postpone(v, q.cfg.Now().Add(copyOutAgain))
					continue
				}
				item, err = q.unlessFiled(ctx, item)
			}
			switch {
			case errors.Is(err, ErrReadFailed):
				unread = append(unread, err)
				q.pending.postpone(v, q.cfg.Now().Add(readAgainAfter))
			case err != nil:
				return err
			case item == nil:
				settled = append(settled, v)
			default:
				switch err := q.enforceNote(ctx, item); {
				case errors.Is(err, errNoteUnreadable):
					q.unreadItems = readFailure{err, q.cfg.Now().Add(readAgainAfter)}
					q.cfg.Log.Error("rejection note cannot be read now; retrying", "version", v, "err", err)
					q.pending.postpone(v, q.cfg.Now().Add(readAgainAfter))
				case err != nil:
					return fmt.Errorf("apply a rejection note: %w", err)
				default:
					items = append(items, *item)
				}
			}
		}
		if len(unread) > 0 {
			q.unreadItems = readFailure{unread[0], q.cfg.Now().Add(readAgainAfter)}
			q.cfg.Log.Error("waiting instances cannot be read now; retrying", "count", len(unread), "err", unread[0])
		}
		q.pending.done(settled, looked)
		ready := q.copyOut(ctx, items)
		switch err := q.offerItems(ctx, ready, looked); {
		case err != nil:
			return err
		case len(versions) < OfferItemsMax: // what came meanwhile woke offerLoop, which lets it gather
			return nil
		case len(ready) == 0 && len(items) > 0:
			return errSitesAwaited
		}
	}
}

// An aloneSpell is a time in which no other site takes what is spooled here. The zero value is none.
type aloneSpell struct {
	since  time.Time // the ring has answered since then
	looked time.Time // when an instance last found no other site
	wasCut bool      // this node did not reach the ring before since
}

// copyOut brings what is spooled to a second site before the ring hears of it, and returns what to offer
// now. An instance stays at one site only after the ring has answered for a while in which no other site
// took it. So it does not matter when or how a cut ends. The while passes once for each aloneSpell.
func (q *Queue) copyOut(ctx context.Context, items []catalog.AddItem) []catalog.AddItem {
	spooled := func(it catalog.AddItem) bool { return it.Spooled }
	if !slices.ContainsFunc(items, spooled) || plant.Is(plant.IslandOfferedEarly) {
		return items
	}
	began := q.cfg.Now()
	if rest := q.copyOutAt.Sub(began); rest <= 0 || rest > copyOutAgain { // later than it can be: the clock was ahead
		q.copySpooled(ctx, items)
	}
	if !slices.ContainsFunc(items, spooled) {
		q.alone = aloneSpell{}
		return items
	}
	q.reachesRing(ctx)
	now := q.cfg.Now()
	if q.alone.looked = now; q.alone.since.IsZero() {
		q.alone.since = began
	}
	if now.Sub(q.alone.since).Abs() >= q.patience() {
		return items
	}
	return slices.DeleteFunc(items, func(it catalog.AddItem) bool {
		if it.Spooled {
			q.pending.postpone(it.Instance.Version, now.Add(copyOutAgain))
		}
		return it.Spooled
	})
}

// reachesRing catches up with the ring. If this node is cut off, or was until now, the wait for
// another site begins again.
func (q *Queue) reachesRing(ctx context.Context) bool {
	wasBehind, reaches := q.cfg.Ring.Standing().Behind > 0, q.cfg.Ring.TryCatchUp(ctx, catchUpMax)
	if now := q.cfg.Now(); wasBehind || !reaches {
		q.alone = aloneSpell{since: now, looked: now, wasCut: true}
	}
	return reaches
}

// patience returns how long an aloneSpell holds offers back. Gossip is slow to notice the end of a cut,
// so its word that no other site is up counts only if this node has kept the ring. With more than
// two sites, the ring's quorum itself shows that another one is up.
func (q *Queue) patience() time.Duration {
	sites := map[place.SiteID]bool{}
	for _, n := range q.cfg.Ring.Nodes() {
		if n.Data {
			sites[n.Site] = true
		}
	}
	if q.alone.wasCut || len(sites) > 2 || q.seesOtherSite() {
		return copyOutPatience
	}
	return copyOutDown
}

// seesOtherSite reports whether gossip knows a live node with room at another site.
func (q *Queue) seesOtherSite() bool {
	return slices.ContainsFunc(q.cfg.Ring.Nodes(), func(n place.Node) bool {
		return n.Data && n.Live && n.Free != place.NoRoom && !q.onOneSite([]place.NodeID{q.cfg.Ring.Self(), n.ID})
	})
}

// copySpooled copies those of items that are spooled to another site, and says in them which node has them now.
func (q *Queue) copySpooled(ctx context.Context, items []catalog.AddItem) {
	ctx, cancel := context.WithTimeout(ctx, copyOutMax)
	defer cancel()
	var copied atomic.Int64
	var copies sync.WaitGroup
	room := semaphore.NewWeighted(copyOutAtOnce * copyOutLarge)
	for i := range items {
		item := &items[i]
		if !item.Spooled {
			continue
		}
		weight := min(max(item.Size, copyOutSmall), copyOutLarge)
		if room.Acquire(ctx, weight) != nil {
			break // the rest stays spooled
		}
		copies.Go(func() { // copySpooled waits for it
			defer room.Release(weight)
			holder, err := q.store.CopyOut(ctx, []byte(item.Instance.StudyInstanceUID), journal.Key(item.Instance.Version))
			if err != nil {
				return // it stays spooled
			}
			copied.Add(1)
			item.Holders = union(item.Holders, []place.NodeID{holder})
			item.Spooled = q.onOneSite(item.Holders)
			q.pending.add(*item, q.cfg.Now()) // another offer does not copy it again
		})
	}
	copies.Wait()
	if copied.Load() == 0 {
		q.copyOutAt = q.cfg.Now().Add(copyOutAgain)
	} else if q.alone.wasCut { // an island hands over all that it has, however slow its line is
		q.alone.since = q.cfg.Now()
	}
}

// offerItems proposes items and waits until they are applied here. An item that no catalog can take is
// found by halving and put off, so that it keeps no other from its place. looked is the generation of the pending set that they are from.
func (q *Queue) offerItems(ctx context.Context, items []catalog.AddItem, looked uint64) error {
	if len(items) == 0 {
		return nil
	}
	err := q.proposeItems(ctx, items)
	switch {
	case err == nil:
	case !errors.Is(err, catalog.ErrInvalid) && !errors.Is(err, catalog.ErrMalformed):
		return fmt.Errorf("propose %d instances: %w", len(items), err)
	case len(items) > 1:
		half := len(items) / 2
		return errors.Join(q.offerItems(ctx, items[:half], looked), q.offerItems(ctx, items[half:], looked))
	default:
		q.cfg.Log.Error("the catalog cannot take an instance; its bytes stay in the journal",
			"version", items[0].Instance.Version, "err", err)
		q.refused[items[0].Instance.Version] = err
		q.pending.postpone(items[0].Instance.Version, q.cfg.Now().Add(offerAgainAfter))
		return nil
	}
	applied := make([]catalog.VersionID, len(items))
	for i := range items {
		applied[i] = items[i].Instance.Version
	}
	q.pending.done(applied, looked)
	q.pending.taken(q.cfg.Now())
	return nil
}

func (q *Queue) proposeItems(ctx context.Context, items []catalog.AddItem) error {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	results, index, err := q.catalog.Do(ctx, q.cfg.Ring.AsNode(), catalog.Add{Items: items})
	if err != nil {
		return err
	}
	if err := results[0].Err(); err != nil {
		return err
	}
	return q.catalog.WaitApplied(ctx, index)
}

// wanting returns what is to be offered of v, nil when the catalog lists this node as its holder or has
// sealed it. errReadFailed when that cannot be told now.
func (q *Queue) wanting(ctx context.Context, v catalog.VersionID) (*catalog.AddItem, error) {
	unknown := q.pending.takeUnknown(v)
	item, ok := q.pending.item(v)
	if ok && unknown {
		item.Spooled = q.onOneSite(item.Holders)
		return &item, nil
	}
	if !ok {
		read, err := q.journalItem(v)
		if errors.Is(err, ErrReadFailed) {
			return nil, err
		}
		if err != nil { // damaged: mended from another holder, see mend
			q.cfg.Log.Error("pending object has no readable metadata", "version", v, "err", err)
			return nil, nil
		}
		item = read
	}
	l, err := q.catalog.Find(ctx, v)
	age := item.ReceivedAt.Sub(l.Instance.ReceivedAt)
	mayTakeBack := l.Rejected == 0 && age > 0 && (!l.Served || item.Sender() != "" && age <= catalog.ResendTrustedFor)
	switch {
	case status.IsNotFound(err):
		deleted, err := q.catalog.DeletedAt(ctx, v)
		if err != nil {
			return nil, err
		}
		if !item.ReceivedAt.After(deleted) {
			since, err := q.itemSince(v, deleted) // the pending set may have an earlier arrival than the journal
			if since == nil {
				return nil, err
			}
			item.Instance = since.Instance
		}
		item.Spooled = q.onOneSite(item.Holders)
		return &item, nil
	case err != nil:
		return nil, err
	case l.EndsRejection(item.ReceivedAt) && !item.ReceivedAt.Equal(l.Instance.ReceivedAt), // else it is no second arrival, and ends nothing
		mayTakeBack: // its sender may take a change back
		// A second copy looks spooled. Its copy at a third site would be passed on for ever.
		item.Spooled = l.State != catalog.VersionSealed && q.onOneSite(union(l.Holders, item.Holders))
		if l.State == catalog.VersionSealed {
			err = q.releaseSealed(ctx, v)
		}
		return &item, err
	case l.State == catalog.VersionSealed:
		return nil, q.releaseSealed(ctx, v) // sent again after it was sealed
	}
	item.Spooled = q.onOneSite(union(l.Holders, item.Holders))
	for _, h := range item.Holders {
		if !slices.Contains(l.Holders, h) {
			return &item, nil
		}
	}
	if l.Spooled && !item.Spooled {
		return &item, nil
	}
	return nil, nil
}

// releaseSealed releases the journal record of a version that the catalog has sealed.
func (q *Queue) releaseSealed(ctx context.Context, v catalog.VersionID) error {
	return q.release(ctx, []catalog.VersionID{v}, func(*catalog.Located) {})
}
