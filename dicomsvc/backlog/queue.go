package backlog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// Config is what a Queue is made with. All fields are required.
type Config struct {
	Ring      *cluster.View
	Catalog   *catalog.Catalog
	Directory access.Directory
	Stats     *load.Stats
	Now       func() time.Time
	Log       *slog.Logger
}

// A Queue tracks what this node has journalled until the catalog has applied it. It is safe
// for concurrent use.
type Queue struct {
	cfg     Config
	catalog *catalog.Catalog

	// Replay sets these three.
	store   *erasure.Store
	source  *retrieve.Source
	release ReleaseFunc

	pending  pendingSet
	messages messageSet
	overlay  overlayCache
	drafts   draftView
	draining atomic.Bool
	retired  atomic.Bool
	awaited  atomic.Bool // a sender has waited for the catalog since the last offer

	alone     aloneSpell // of offerLoop
	copyOutAt time.Time  // before then no other site takes what is spooled; of offerLoop

	deletions struct {
		sync.Mutex
		settled   uint64              // as many of the catalog's are out of the journal
		unsettled []catalog.VersionID // but for these
	}
	unreplayed []catalog.VersionID // what Replay could not read; its own, then the Upkeep's

	unreadItems    readFailure // belongs to offerLoop
	unreadMessages readFailure // belongs to messageLoop

	refused map[catalog.VersionID]error // why the catalog cannot take an item; belongs to offerLoop
}

// A ReleaseFunc looks versions up in the catalog and calls see for each one that it finds. It
// releases the journal records that a sealed pack has made superfluous.
type ReleaseFunc func(ctx context.Context, versions []catalog.VersionID, see func(*catalog.Located)) error

// New returns an empty queue. Until Replay has returned, only HeldForPeer and Close may be called.
func New(cfg Config) *Queue {
	q := &Queue{cfg: cfg, catalog: cfg.Catalog, refused: map[catalog.VersionID]error{}}
	q.pending.init()
	q.pending.overflow.init(q.catalog.NewQueue, cfg.Log)
	q.drafts.init(&q.pending, q.catalog, cfg.Now)
	q.messages.init()
	return q
}

// Run offers instances and messages to the ring. It returns once ctx and its loops have ended.
func (q *Queue) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { q.drafts.run(ctx, q.cfg.Ring.Jobs()) })
	for _, loop := range []func(context.Context){q.offerLoop, q.messageLoop} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
}

// Close drops the cached readers and the queue's files. The journal still has everything that waits.
func (q *Queue) Close() {
	q.overlay.close()
	q.drafts.close()
	q.pending.close()
}

// Add queues the entry of an instance that was just journalled. It returns the versions that were
// already waiting under the same SOP Instance UID, oldest first. The item's own version is among
// them if it has arrived before.
func (q *Queue) Add(item catalog.AddItem) (prior []catalog.VersionID) {
	return q.pending.add(item, q.cfg.Now())
}

// MarkUnknown notes that the local catalog has nothing under the UID of a version that was just
// added. The first offer then skips its look-up.
func (q *Queue) MarkUnknown(v catalog.VersionID) { q.pending.markUnknown(v) }

// Has reports whether a version waits for the catalog.
func (q *Queue) Has(v catalog.VersionID) bool { return q.pending.has(v) }

// Waiting returns the number of instances that wait for the catalog.
func (q *Queue) Waiting() int { return q.pending.size() }

// HoldBack delays a sender while the catalog takes offers more slowly than instances arrive. It
// returns at once when there is no quorum. It reports whether it waited.
func (q *Queue) HoldBack(ctx context.Context) bool { return q.pending.holdBack(ctx, q.cfg.Now()) }

// WhenApplied returns a channel that is closed once a version no longer waits. The caller needs a
// time limit: deep in a very long backlog, the channel is nil.
func (q *Queue) WhenApplied(v catalog.VersionID) <-chan struct{} {
	q.awaited.Store(true)
	return q.pending.applied(v)
}

// AwaitStudy blocks until the local catalog has applied every instance of a study that was waiting
// at the call. It also waits for the studies from which series were moved into this one. Its only
// error is that of ctx.
func (q *Queue) AwaitStudy(ctx context.Context, study string) error {
	for _, source := range q.sourcesOf(ctx, study) {
		for _, applied := range q.pending.ofStudy(source) {
			select {
			case <-applied:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
