package dicomsvc

import (
	"context"
	"errors"
	"time"

	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// settleDeletions makes this node's journal follow what was deleted, here or while this node was away, and what was taken back
// of that: copies as old as a deletion go, others that the catalog does not know are offered again. What waits for the catalog is looked at
// again the next time: it may be offered and deleted at once. So is what cannot be read now, which is errReadFailed once the rest is done.
func (a *Archive) settleDeletions(ctx context.Context) error {
	a.deletions.Lock()
	defer a.deletions.Unlock()
	n, err := a.catalog.Deletions(ctx)
	if err != nil {
		return err
	}
	look := a.deletions.unsettled
	if n != a.deletions.settled {
		j := a.store.Journal()
		look = nil
		for _, key := range j.Corrupt() {
			look = append(look, catalog.VersionID(key))
		}
		for info := range j.Keys {
			look = append(look, catalog.VersionID(info.Key))
		}
	}
	var unsettled []catalog.VersionID
	var unread error
	for _, v := range look {
		if a.pending.inMemory(v) { // one in the overflow meets its deletion in wanting
			unsettled = append(unsettled, v)
		} else if err := a.settleDeletion(ctx, v); errors.Is(err, errReadFailed) {
			unsettled, unread = append(unsettled, v), err
		} else if err != nil {
			return err
		}
	}
	a.deletions.settled, a.deletions.unsettled = n, unsettled
	return unread
}

// RenewJournal has this node's journal follow every deletion, and moves what is needed out of the segments whose keys a KEK epoch older than
// before wraps. It returns how many of these are left for now.
func (a *Archive) RenewJournal(ctx context.Context, before uint32) (left int, err error) {
	if err := a.settleDeletions(ctx); err != nil {
		return 0, err
	}
	return a.store.Journal().Renew(ctx, before, nil)
}

func (a *Archive) settleDeletion(ctx context.Context, v catalog.VersionID) error {
	if known, _, err := a.catalog.Has(ctx, v); err != nil || known || a.pending.has(v) { // wanting looks at what waits
		return err
	}
	at, err := a.catalog.DeletedAt(ctx, v)
	if err != nil {
		return err
	}
	item, err := a.itemSince(v, at)
	if item != nil {
		a.pending.add(*item, a.cfg.Now().Add(partnerOfferAfter))
	}
	return err
}

// itemSince is journalItem of what arrived after a version was deleted, nil when there is none. A copy as old as the deletion is dropped, and
// one that is damaged; neither where the time of the deletion is zero: there was none. After errReadFailed the copy is still there.
func (a *Archive) itemSince(v catalog.VersionID, deleted time.Time) (*catalog.AddItem, error) {
	for {
		seen, _ := a.store.Journal().Stat(journal.Key(v))
		item, err := a.journalItem(v)
		switch {
		case err == nil && item.ReceivedAt.After(deleted):
			return &item, nil
		case errors.Is(err, errReadFailed):
			return nil, err
		case deleted.IsZero() || a.store.Journal().DropSeen(journal.Key(v), seen):
			return nil, nil
		} // else it was sent again just now
	}
}

// followDeletion makes an arrival later than the deletion of its version, as it is, whatever this node's clock says.
func (a *Archive) followDeletion(ctx context.Context, in *catalog.Instance) error {
	at, err := a.catalog.DeletedAt(ctx, in.Version)
	if !at.IsZero() && !in.ReceivedAt.After(at) {
		in.ReceivedAt = at.Add(1)
	}
	return err
}
