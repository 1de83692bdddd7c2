package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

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
		if slices.Contains(holders, n.ID) {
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
		known[l.Instance.Version] = l.State == catalog.VersionSealed || slices.Contains(l.Holders, a.cfg.Self)
	})
	if err != nil {
		a.cfg.Log.Error("look up journalled objects", "err", err) // offered again, which does no harm
	}
	var unread error
	for _, v := range versions {
		if known[v] || plant.Is(plant.ReplayForgotten) {
			continue
		}
		item, err := a.journalItem(v)
		switch {
		case err == nil:
			a.pending.add(item, a.cfg.Now())
		case errors.Is(err, errReadFailed):
			a.unreplayed, unread = append(a.unreplayed, v), err
		case !errors.Is(err, errMessage):
			a.cfg.Log.Error("journalled object has no readable note", "err", err)
		}
	}
	if unread != nil {
		a.cfg.Log.Error("journalled objects cannot be read now, will be tried again", "count", len(a.unreplayed), "err", unread)
	}
}

// replayAgain is replay for the versions that it could not read.
func (a *Archive) replayAgain() {
	if versions := a.unreplayed; len(versions) > 0 {
		a.unreplayed = nil
		a.replaySome(versions)
	}
}

// errReadFailed says that the journal could not be read, which says nothing of what is in it: the disk may answer the next time, or a descriptor be free.
// Whoever meets it reads again, until the journal gives the record or calls it damaged (journal.UnreadableMax).
var errReadFailed = errors.New("read the journal")

// journalItem reads an item back from this node's journal. errMessage for a message, which is brought to the catalog then; errReadFailed where
// it is neither absent nor damaged.
func (a *Archive) journalItem(v catalog.VersionID) (catalog.AddItem, error) {
	note, err := a.store.Journal().Note(journal.Key(v))
	switch {
	case errors.Is(err, journal.ErrNotFound) || errors.Is(err, journal.ErrCorrupt):
		return catalog.AddItem{}, err
	case err != nil:
		return catalog.AddItem{}, fmt.Errorf("%w: %w", errReadFailed, err)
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
		case errors.Is(err, errSitesAwaited):
			pause = copyOutAgain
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
	looked := a.pending.now()
	for _, v := range a.pending.early(a.cfg.Now(), offerPruneMax) {
		if item, err := a.wanting(ctx, v); err == nil && item == nil {
			settled = append(settled, v)
		}
	}
	a.pending.done(settled, looked)
}

// errSitesAwaited ends a round of offers early: a whole batch waits for another site, and so would those behind it.
var errSitesAwaited = errors.New("no other site takes what is spooled")

// offer proposes everything that is due now.
func (a *Archive) offer(ctx context.Context) error {
	for {
		looked := a.pending.now()
		versions := a.pending.due(a.cfg.Now(), offerItemsMax)
		if len(versions) == 0 {
			return nil
		}
		var items []catalog.AddItem
		var settled []catalog.VersionID
		var unread []error
		for _, v := range versions {
			item, err := a.wanting(ctx, v)
			switch {
			case errors.Is(err, errReadFailed):
				unread = append(unread, err)
				a.pending.postpone(v, a.cfg.Now().Add(readAgainAfter))
			case err != nil:
				return err
			case item == nil:
				settled = append(settled, v)
			default:
				switch err := a.enforceNote(ctx, item); {
				case errors.Is(err, errNoteUnreadable):
					a.cfg.Log.Error("rejection note cannot be read now, will be tried again", "version", v, "err", err)
					a.pending.postpone(v, a.cfg.Now().Add(readAgainAfter))
				case err != nil:
					return fmt.Errorf("apply a rejection note: %w", err)
				default:
					items = append(items, *item)
				}
			}
		}
		if len(unread) > 0 {
			a.cfg.Log.Error("waiting instances cannot be read now, will be tried again", "count", len(unread), "err", unread[0])
		}
		a.pending.done(settled, looked)
		ready := a.copyOut(ctx, items)
		switch err := a.offerItems(ctx, ready, looked); {
		case err != nil:
			return err
		case len(versions) < offerItemsMax: // what came meanwhile woke offerLoop, which lets it gather
			return nil
		case len(ready) == 0 && len(items) > 0:
			return errSitesAwaited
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
// sealed it. errReadFailed when that cannot be told now.
func (a *Archive) wanting(ctx context.Context, v catalog.VersionID) (*catalog.AddItem, error) {
	unknown := a.pending.takeUnknown(v)
	item, ok := a.pending.item(v)
	if ok && unknown {
		item.Spooled = a.onOneSite(item.Holders)
		return &item, nil
	}
	if !ok {
		read, err := a.journalItem(v)
		if errors.Is(err, errReadFailed) {
			return nil, err
		}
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
			since, err := a.itemSince(v, deleted) // the pending set may have an earlier arrival than the journal
			if since == nil {
				return nil, err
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
		if !slices.Contains(l.Holders, h) {
			return &item, nil
		}
	}
	if l.Spooled && !item.Spooled {
		return &item, nil
	}
	return nil, nil
}
