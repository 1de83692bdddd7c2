package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// subject is what a read is about: the instances where it names any, else the studies.
type subject struct {
	studies, instances []string
	// outline: the read wants to know that the studies are there, and whose, but not all their instances.
	outline bool
}

func aboutStudy(uid string) subject { return subject{studies: []string{uid}} }

func outlineOf(uid string) subject { return subject{studies: []string{uid}, outline: true} }

// subjectOf returns what a query names by UIDs.
func subjectOf(q *Query) (about subject) {
	for _, k := range q.Keys {
		switch {
		case slices.Contains(k.Values, "*"):
		case k.Tag == keyStudy.tag && q.Level != LevelPatient:
			about.studies = k.Values
		case k.Tag == dicom.SOPInstanceUID && q.Level == LevelImage:
			about.instances = k.Values
		}
	}
	return about
}

// wholeStudy returns the study where the subject is all of one, else "".
func (s subject) wholeStudy() string {
	if s.outline || len(s.instances) > 0 {
		return ""
	}
	return only(s.studies)
}

// concerns reports whether anything waits of a subject, and whether some of that is shelved. changed is the generation in which its studies last changed.
func (s *pendingSet) concerns(about subject) (waits, shelved bool, changed uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(about.instances) > 0 {
		for entry := range s.entriesOf(about) {
			waits, shelved = true, shelved || entry.item == nil
		}
		return waits, shelved, 0
	}
	for _, uid := range about.studies {
		if study := s.byStudy[uid]; study != nil {
			waits, changed = true, max(changed, study.changed)
			shelved = shelved || study.shelved > 0 && (!about.outline || study.list[0].item == nil)
		}
	}
	return waits, shelved, changed
}

// entriesOf yields what waits of a subject, in order of arrival for each study or instance; mu is held.
func (s *pendingSet) entriesOf(about subject) func(yield func(*pendingItem) bool) {
	return func(yield func(*pendingItem) bool) {
		for _, uid := range about.instances {
			for entry := s.firstOf(uid); entry != nil; entry = entry.sameUID {
				if !yield(entry) {
					return
				}
			}
		}
		if len(about.instances) > 0 {
			return
		}
		for _, uid := range about.studies {
			study := s.ofStudyLocked(uid)
			for entry := range study.all {
				if (!about.outline || entry.item != nil || entry == study.list[0]) && !yield(entry) {
					return
				}
			}
		}
	}
}

// itemsOf returns what waits of a subject and was added after a generation, and the generation of the set; false where that and the caller's held items are more than readMax. Each comes behind
// the earlier versions under its UID, whatever their study, since the first is served. The items of shelved versions have nothing but their Version.
func (s *pendingSet) itemsOf(about subject, after uint64, held int) (items []catalog.AddItem, generation uint64, fits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := map[*pendingItem]bool{}
	for entry := range s.entriesOf(about) {
		for e := s.byInstance[entry.instance]; entry.changed > after && !taken[entry]; e = e.sameUID {
			switch {
			case taken[e]:
			case held+len(items) >= s.readMax:
				return nil, 0, false
			case e.item != nil:
				items = append(items, *e.item)
			default:
				items = append(items, catalog.AddItem{Instance: catalog.Instance{Version: e.version}})
			}
			taken[e] = true
		}
	}
	return items, s.generation, true
}

// shelfReader returns a reader of the applied catalog and all that waits of a subject, which last changed in that generation. That of a whole study is kept for the next read.
func (a *Archive) shelfReader(ctx context.Context, about subject, changed uint64) (r *catalog.Reader, done func(), err error) {
	c, study := &a.overlay, about.wholeStudy()
	if len(about.instances) == 0 && !about.outline { // may be large: one at a time, and who waits may find it made
		if err := c.reading.Acquire(ctx, 1); err != nil {
			return nil, nil, err
		}
		defer c.reading.Release(1)
	}
	applied := a.catalog.Applied()
	shelf := c.takeShelf(study, applied)
	if old := shelf; !old.covers(changed, applied) {
		shelf, err = a.readShelf(ctx, about, old, applied)
		if old != nil {
			c.leave(old)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if study == "" {
		return shelf.reader, func() { c.leave(shelf) }, nil
	}
	return c.keepShelf(shelf)
}

// readShelf makes the overlay of a subject, with one use that is the caller's. It grows from old, an earlier one over the same state, unless that is nil.
// As in rebuildOverlay, the items are taken before the snapshot.
func (a *Archive) readShelf(ctx context.Context, about subject, old *overlay, applied uint64) (*overlay, error) {
	shelf, over := overlay{applied: applied, study: about.wholeStudy()}, a.catalog.With
	if old != nil {
		shelf.generation, shelf.items, over = old.generation, old.items, old.reader.Extend
	}
	waiting, generation, fits := a.pending.itemsOf(about, shelf.generation, shelf.items)
	if !fits {
		return nil, fmt.Errorf("%w: more than %d of the instances wait for the catalog; ask again when the ring has a quorum", ErrUnavailable, shelfItemsMax)
	}
	items := waiting[:0]
	for _, item := range waiting {
		err := ctx.Err()
		if err != nil {
			return nil, err
		}
		if item.Instance.SOPInstanceUID == "" {
			item, err = a.journalItem(item.Instance.Version)
		}
		switch {
		case errors.Is(err, journal.ErrNotFound): // sealed or deleted, as the catalog says
		case err != nil:
			return nil, fmt.Errorf("%w: an instance cannot be read from the journal here; ask another node: %w", ErrUnavailable, err)
		default:
			items = append(items, item)
		}
	}
	var err error
	if shelf.reader, err = over(items); err != nil {
		return nil, err
	}
	shelf.generation, shelf.items, shelf.users = generation, shelf.items+len(items), 1
	return &shelf, nil
}

// takeShelf takes the shelf of a study out of the cache, whose use of it becomes the caller's; nil when there is none over that state of the catalog.
func (c *overlayCache) takeShelf(study string, applied uint64) *overlay {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropShelves(func(o *overlay) bool { return o.applied != applied })
	i := slices.IndexFunc(c.shelves, func(o *overlay) bool { return o.study == study })
	if i < 0 {
		return nil
	}
	shelf := c.shelves[i]
	c.shelves = slices.Delete(c.shelves, i, i+1)
	return shelf
}

// keepShelf gives the caller's use of a shelf to the cache, in place of those that were used longest ago, and returns another.
func (c *overlayCache) keepShelf(shelf *overlay) (r *catalog.Reader, done func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count, items := len(c.shelves)+1, shelf.items
	for _, o := range c.shelves {
		items += o.items
	}
	c.dropShelves(func(o *overlay) bool {
		over := count > shelvesMax || items > shelfItemsKept
		if over {
			count, items = count-1, items-o.items
		}
		return over
	})
	c.shelves = append(c.shelves, shelf)
	return c.use(shelf)
}

// dropShelves asks about each shelf, the one that was used longest ago first; mu is held.
func (c *overlayCache) dropShelves(drop func(*overlay) bool) {
	c.shelves = slices.DeleteFunc(c.shelves, func(o *overlay) bool {
		dropped := drop(o)
		if dropped {
			c.unuse(o)
		}
		return dropped
	})
}
