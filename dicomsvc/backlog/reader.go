package backlog

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// overlayCache keeps one reader that sees the applied catalog and, as if applied, what waits in the
// pending set. It is rebuilt when a reader comes that may know of more. While the pending set overflows, draftView takes its place.
type overlayCache struct {
	moved atomic.Pointer[logMark] // outside mu, which a rebuild holds

	mu sync.Mutex

	current *overlay
	closed  bool // keeps none: nobody would drop it, and the catalog does not close before its last reader
}

// overlay is a shared reader; the last user closes it.
type overlay struct {
	reader     *catalog.Reader
	generation uint64
	applied    uint64
	users      int
}

// covers reports whether the overlay has all that happened up to a generation of the pending set and an index of the log.
func (o *overlay) covers(generation, applied uint64) bool {
	return o != nil && o.generation >= generation && o.applied >= applied
}

// Reader returns the local catalog plus the items that wait in memory. It leaves out the items that
// wait on disk; ReaderFor includes them. The caller calls done after its last read.
func (q *Queue) Reader() (r *catalog.Reader, done func(), err error) {
	generation, waiting := q.pending.listing()
	if waiting == 0 {
		return q.catalog.Reader, func() {}, nil
	}
	applied := q.catalog.Applied()
	c := &q.overlay
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.current.covers(generation, applied) {
		if err := q.rebuildOverlay(); err != nil {
			return nil, nil, err
		}
	}
	return c.use(c.current)
}

// ReaderOf returns a reader that has everything this node knows about a subject. If no waiting item
// affects the subject, that is the plain catalog. The caller calls done after its last read. If the
// items on disk cannot be read, the error is ErrUnavailable.
func (q *Queue) ReaderOf(ctx context.Context, about Subject) (r *catalog.Reader, done func(), err error) {
	waits, err := q.affects(ctx, about)
	if err != nil {
		return nil, nil, err
	}
	if !waits {
		return q.catalog.Reader, func() {}, nil
	}
	return q.ReaderFor(ctx, about)
}

// affects reports whether a waiting item can change what a read of a subject returns.
func (q *Queue) affects(ctx context.Context, about Subject) (bool, error) {
	if waits := q.pending.concerns(about); waits || q.pending.size() == 0 {
		return waits, nil
	}
	if len(about.Instances) == 0 {
		sources, err := catalog.SourcesOf(ctx, q.catalog.Reader, about.Studies...)
		return q.pending.concerns(Subject{Studies: sources}), err
	}
	for _, uid := range about.Studies {
		if !q.pending.concerns(AboutStudy(uid)) {
			continue
		}
		if study, err := q.catalog.Study(ctx, uid); err != nil && !status.IsNotFound(err) {
			return false, err
		} else if err != nil || study.Instances == 0 {
			return true, nil
		}
	}
	unsettled, err := catalog.UnsettledAround(ctx, q.catalog.Reader, nil, about.Instances)
	return q.pending.concerns(Subject{Studies: unsettled}), err
}

// SnapshotOf is ReaderOf for several reads that must see the same state of the catalog.
func (q *Queue) SnapshotOf(ctx context.Context, about Subject) (r *catalog.Reader, done func(), err error) {
	if r, done, err = q.ReaderOf(ctx, about); r != q.catalog.Reader {
		return r, done, err
	}
	done()
	r, err = q.catalog.With(nil)
	return r, func() { r.Close() }, err
}

// ReaderFor is ReaderOf for a search, which may have no subject. A caller that looks beyond the
// subject and its patients must name none.
func (q *Queue) ReaderFor(ctx context.Context, about Subject) (r *catalog.Reader, done func(), err error) {
	if q.pending.overflows() {
		r, err = q.drafts.reader(ctx, about)
	} else if about.isNamed() && q.isDraining() {
		r, err = q.drafts.ofSubject(ctx, about, q.pending.size()/subjectShare)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case r == nil:
		return q.Reader()
	}
	return r, func() { r.Close() }, nil
}

// A logMark says when a read first saw the catalog at an index of the log.
type logMark struct {
	applied uint64
	at      time.Time
}

// isDraining reports whether many items wait while the catalog moves. An overlay of them all would
// take seconds to make, and be outdated at once.
func (q *Queue) isDraining() bool {
	if q.pending.size() <= overlayItemsMax {
		return false
	}
	now := logMark{q.catalog.Applied(), q.cfg.Now()}
	if last := q.overlay.moved.Load(); last != nil && last.applied == now.applied {
		return now.at.Sub(last.at).Abs() < standsStillAfter
	}
	q.overlay.moved.Store(&now)
	return true
}

// rebuildOverlay makes an overlay of the present; overlay.mu is held, so that all who came meanwhile share
// it. The items are taken before the snapshot: one that is applied between the two is in both, never in
// neither. While nothing was applied, as without a quorum, the overlay there is grows by what is new.
func (q *Queue) rebuildOverlay() error {
	applied := q.catalog.Applied()
	var reader *catalog.Reader
	var generation uint64
	var err error
	if o := q.overlay.current; o != nil && o.applied == applied {
		var more []catalog.AddItem
		more, generation = q.pending.items(o.generation)
		reader, err = o.reader.Extend(more)
	} else {
		var items []catalog.AddItem
		items, generation = q.pending.items(0)
		reader, err = q.catalog.With(items)
	}
	if err != nil {
		return err
	}
	q.overlay.replace(&overlay{reader: reader, generation: generation, applied: applied, users: 1})
	return nil
}

// expireOverlay drops overlays that hold an old snapshot of the database. One that only lacks items stays: it grows by them for a hundredth of what a new one costs.
func (q *Queue) expireOverlay() {
	q.drafts.expire()
	_, waiting := q.pending.listing()
	overflows := q.pending.overflows()
	c := &q.overlay
	c.mu.Lock()
	defer c.mu.Unlock()
	applied := q.catalog.Applied()
	if o := c.current; o != nil && (waiting == 0 || overflows || o.applied != applied) {
		c.replace(nil)
	}
}

// use returns the reader of o, and what ends that use; mu is held.
func (c *overlayCache) use(o *overlay) (r *catalog.Reader, done func(), err error) {
	o.users++
	if c.closed {
		c.replace(nil)
	}
	return o.reader, func() { c.leave(o) }, nil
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
	c.replace(nil)
}

// Located takes the result of a catalog look-up and turns an empty one into status.ErrNotFound.
func Located(list []catalog.Located, err error) ([]catalog.Located, error) {
	switch {
	case errors.Is(err, catalog.ErrNotFound) || err == nil && len(list) == 0:
		return nil, status.ErrNotFound
	default:
		return list, err
	}
}

// Study returns the study that a subject names, with its waiting instances. The subject must name
// exactly one study. The error wraps status.ErrNotFound if the study is unknown.
func (q *Queue) Study(ctx context.Context, about Subject) (*catalog.Study, error) {
	r, done, err := q.ReaderOf(ctx, about)
	if err != nil {
		return nil, err
	}
	defer done()
	s, err := r.Study(ctx, about.Studies[0])
	if status.IsNotFound(err) {
		return nil, status.ErrNoStudy
	}
	return s, err
}

// Versions yields every version of a study's instances, served or not, wherever its bytes are.
func (q *Queue) Versions(ctx context.Context, study string) iter.Seq2[catalog.Located, error] {
	return func(yield func(catalog.Located, error) bool) {
		r, done, err := q.ReaderOf(ctx, AboutStudy(study))
		if err != nil {
			yield(catalog.Located{}, err)
			return
		}
		defer done()
		for l, err := range r.Versions(ctx, study, "") {
			if !yield(l, err) || err != nil {
				return
			}
		}
	}
}
