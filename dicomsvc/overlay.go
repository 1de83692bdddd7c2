package dicomsvc

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// overlayCache keeps one reader that sees the applied catalog and, as if applied, what waits in the
// pending set. It is rebuilt when a reader comes that may know of more. Studies of which something is shelved have readers of their own.
type overlayCache struct {
	mu sync.Mutex

	current *overlay
	shelves []*overlay // the one that was used last comes last
	closed  bool       // keeps none: nobody would drop it, and the catalog does not close before its last reader
}

// overlay is a shared reader; the last user closes it.
type overlay struct {
	reader     *catalog.Reader
	generation uint64
	applied    uint64
	users      int
	study      string // of a shelf: it has all that waits of this study, and nothing else
	items      int    // how many that is
}

// covers reports whether the overlay has all that happened up to a generation of the pending set and an index of the log.
func (o *overlay) covers(generation, applied uint64) bool {
	return o != nil && o.generation >= generation && o.applied >= applied
}

// reader returns the catalog as this node knows it: the local replica plus what this node holds and the
// ring has not applied (design P6), but for what is shelved. The caller calls done when its reads have ended.
func (a *Archive) reader() (r *catalog.Reader, done func(), err error) {
	generation, waiting, _ := a.pending.listing()
	if waiting == 0 {
		return a.catalog.Reader, func() {}, nil
	}
	applied := a.catalog.Applied()
	c := &a.overlay
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.current.covers(generation, applied) {
		if err := a.rebuildOverlay(); err != nil {
			return nil, nil, err
		}
	}
	return c.use(c.current)
}

// readerOf returns a reader that has all that this node knows of a subject: that of the applied catalog, which costs nothing, when nothing waits for it. The
// caller calls done when its reads have ended. ErrUnavailable when what is shelved of its study cannot be read.
func (a *Archive) readerOf(about subject) (r *catalog.Reader, done func(), err error) {
	switch waits, shelf, changed := a.pending.concerns(about); {
	case shelf != "":
		return a.shelfReader(shelf, changed)
	case waits:
		return a.reader()
	}
	return a.catalog.Reader, func() {}, nil
}

// readerFor is reader for a query, and readerOf where that names a study or an instance of which something is shelved.
func (a *Archive) readerFor(q *Query) (r *catalog.Reader, done func(), err error) {
	if _, shelf, changed := a.pending.concerns(subjectOf(q)); shelf != "" {
		return a.shelfReader(shelf, changed)
	}
	return a.reader()
}

// shelfReader returns a reader of the applied catalog and all that waits of one study, which last changed in that generation.
func (a *Archive) shelfReader(study string, changed uint64) (r *catalog.Reader, done func(), err error) {
	applied := a.catalog.Applied()
	c := &a.overlay
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropShelves(func(o *overlay) bool { return o.study == study && !o.covers(changed, applied) })
	var shelf *overlay
	if i := slices.IndexFunc(c.shelves, func(o *overlay) bool { return o.study == study }); i >= 0 {
		shelf = c.shelves[i]
		c.shelves = slices.Delete(c.shelves, i, i+1)
	} else if shelf, err = a.readShelf(study); err != nil {
		return nil, nil, err
	}
	c.shelves = append(c.shelves, shelf)
	count, items := len(c.shelves), 0
	for _, o := range c.shelves {
		items += o.items
	}
	c.dropShelves(func(o *overlay) bool {
		over := o != shelf && (count > shelvesMax || items > shelfItemsKept)
		if over {
			count, items = count-1, items-o.items
		}
		return over
	})
	return c.use(shelf)
}

// readShelf makes the overlay of one study. As in rebuildOverlay, the items are taken before the snapshot.
func (a *Archive) readShelf(study string) (*overlay, error) {
	applied := a.catalog.Applied()
	waiting, generation, fits := a.pending.studyItems(study, shelfItemsMax)
	if !fits {
		return nil, fmt.Errorf("%w: more than %d instances of the study wait for the catalog; ask again when the ring has a quorum", ErrUnavailable, shelfItemsMax)
	}
	items := waiting[:0]
	for _, item := range waiting {
		var err error
		if item.Instance.SOPInstanceUID == "" {
			item, err = a.journalItem(item.Instance.Version)
		}
		switch {
		case errors.Is(err, journal.ErrNotFound): // sealed or deleted, as the catalog says
		case err != nil:
			return nil, fmt.Errorf("%w: an instance of the study cannot be read from the journal here; ask another node: %w", ErrUnavailable, err)
		default:
			items = append(items, item)
		}
	}
	reader, err := a.catalog.With(items)
	if err != nil {
		return nil, err
	}
	return &overlay{reader: reader, generation: generation, applied: applied, users: 1, study: study, items: len(items)}, nil
}

// rebuildOverlay makes an overlay of the present; overlay.mu is held, so that all who came meanwhile share
// it. The items are taken before the snapshot: one that is applied between the two is in both, never in
// neither. While nothing was applied, as without a quorum, the overlay there is grows by what is new.
func (a *Archive) rebuildOverlay() error {
	applied := a.catalog.Applied()
	var reader *catalog.Reader
	var generation uint64
	var err error
	if o := a.overlay.current; o != nil && o.applied == applied {
		var more []catalog.AddItem
		more, generation = a.pending.items(o.generation)
		reader, err = o.reader.Extend(more)
	} else {
		var items []catalog.AddItem
		items, generation = a.pending.items(0)
		reader, err = a.catalog.With(items)
	}
	if err != nil {
		return err
	}
	a.overlay.replace(&overlay{reader: reader, generation: generation, applied: applied, users: 1})
	return nil
}

// expireOverlay drops overlays that hold an old snapshot of the database. One that only lacks items stays: it grows by them for a hundredth of what a new one costs.
func (a *Archive) expireOverlay() {
	_, waiting, _ := a.pending.listing()
	c := &a.overlay
	c.mu.Lock()
	defer c.mu.Unlock()
	applied := a.catalog.Applied()
	if o := c.current; o != nil && (waiting == 0 || o.applied != applied) {
		c.replace(nil)
	}
	c.dropShelves(func(o *overlay) bool { return o.applied != applied })
}

// use returns the reader of o, and what ends that use; mu is held.
func (c *overlayCache) use(o *overlay) (r *catalog.Reader, done func(), err error) {
	o.users++
	if c.closed {
		c.dropAll()
	}
	return o.reader, func() { c.leave(o) }, nil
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

func (c *overlayCache) dropAll() {
	c.replace(nil)
	c.dropShelves(func(*overlay) bool { return true })
}

// replace makes o the current overlay; mu is held. The cache itself counts as a user.
func (c *overlayCache) replace(o *overlay) {
	if c.current != nil {
		c.unuse(c.current)
	}
	c.current = o
}

func (c *overlayCache) unuse(o *overlay) {
	if o.users--; o.users == 0 {
		o.reader.Close()
	}
}

func (c *overlayCache) leave(o *overlay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unuse(o)
}

func (c *overlayCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.dropAll()
}

func located(list []catalog.Located, err error) ([]catalog.Located, error) {
	switch {
	case errors.Is(err, catalog.ErrNotFound) || err == nil && len(list) == 0:
		return nil, ErrNotFound
	default:
		return list, err
	}
}
