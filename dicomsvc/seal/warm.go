package seal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// HotStatus describes what a node can read by itself: the hot copies, which are sealed instances
// that are still in its journal, and the read cache.
type HotStatus struct {
	Instances int `json:"instances"`
	// Bytes is the size of both. CachedBytes is the part of the read cache.
	Bytes       int64 `json:"bytes"`
	CachedBytes int64 `json:"cached_bytes,omitempty"`
	// Allowed is how many bytes may be there now: less than the configuration says where the disk is filling.
	Allowed int64 `json:"allowed_bytes"`
	// Waiting studies are to be brought here; Brought counts the instances that were since the node started.
	Waiting int   `json:"waiting_studies"`
	Brought int64 `json:"brought"`
	// Why is why the last study was not brought whole, empty when it was.
	Why string `json:"why,omitempty"`
}

// WarmerConfig is what a Warmer needs. All fields are required.
type WarmerConfig struct {
	Catalog *catalog.Catalog
	Store   *erasure.Store
	Source  *retrieve.Source
	Backlog *backlog.Queue
	Meter   *load.Meter
	Now     func() time.Time
	Log     *slog.Logger
}

// A Warmer brings whole studies into this node's read cache: those that an admin asked for, and
// those that clients read here. It also clears the cache of packs that the ring has given up.
// Its queue does not survive a restart. It is safe for concurrent use.
type Warmer struct {
	cfg  WarmerConfig
	pace *flow.Pace
	wake chan struct{}
	// filled holds the study of each pack that was seen to be whole in the cache, by place.PackID.
	filled sync.Map

	mu      sync.Mutex
	asked   []string             // studies, in order
	reads   map[string]time.Time // studies that were read from packs, and when last
	brought int64
	why     string
}

// NewWarmer returns a Warmer.
func NewWarmer(cfg WarmerConfig) *Warmer {
	return &Warmer{cfg: cfg, pace: cfg.Meter.Scheduler().Pace(cfg.Now), wake: make(chan struct{}, 1), reads: map[string]time.Time{}}
}

// Warm queues a study to be brought into this node's cache, so that it can be read without any
// other node. It does not wait, and reports whether the whole study is here already. It returns
// status.ErrNotFound for an unknown study, status.ErrFull if the cache has no space for it, and
// status.ErrLimit if the queue is full.
func (w *Warmer) Warm(ctx context.Context, study string) (here bool, err error) {
	_, err = w.cfg.Catalog.Study(ctx, study)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, fmt.Errorf("%w: %w", status.ErrNotFound, err)
	}
	if err != nil {
		return false, err
	}
	cold, size, err := w.cold(ctx, study)
	if err != nil || len(cold) == 0 {
		return err == nil, err
	}
	if allowed := w.cfg.Store.Cache().Allowed(); size > allowed {
		return false, fmt.Errorf("%w: the study has %d bytes, and the read cache may take %d here: see journal.hot_bytes", status.ErrFull, size, allowed)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case slices.Contains(w.asked, study):
		return false, nil
	case len(w.asked) >= warmStudiesMax:
		return false, fmt.Errorf("%w: %d studies are already queued for this node's cache", status.ErrLimit, len(w.asked))
	}
	w.asked = append(w.asked, study)
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return false, nil
}

// cold counts, by pack, the instances of a study that are neither in this node's journal nor in its
// cache. Unsealed ones count under the zero ID. The others count as used now. size is the space that
// the study takes in the cache.
func (w *Warmer) cold(ctx context.Context, study string) (cold map[place.PackID]int, size int64, err error) {
	cold = map[place.PackID]int{}
	for l, err := range w.cfg.Catalog.Served(ctx, study, "") {
		if err != nil {
			return nil, 0, err
		}
		if w.cfg.Store.Journal().Touch(journal.Key(l.Instance.Version)) {
			continue
		}
		if cold[l.Pack]++; l.State != catalog.VersionSealed {
			size += l.Instance.Size
		}
	}
	for id := range cold {
		p, err := w.cfg.Catalog.Pack(ctx, id)
		if status.IsNotFound(err) { // unsealed, or resealed meanwhile
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		if size += p.StreamBytes; w.cfg.Store.Cache().Touch(retrieve.ShardsOf(p)) {
			delete(cold, id)
		}
	}
	return cold, size, nil
}

// Status returns the size of the hot copies and the state of the queue.
func (w *Warmer) Status() HotStatus {
	j, cached := w.cfg.Store.Journal().Stats(), w.cfg.Store.Cache().Bytes()
	w.mu.Lock()
	defer w.mu.Unlock()
	return HotStatus{
		Instances: j.Released, Bytes: j.HotBytes + cached, CachedBytes: cached, Allowed: w.cfg.Store.HotAllowed(),
		Waiting: len(w.asked), Brought: w.brought, Why: w.why,
	}
}

// NoteRead records that an instance of a study was read from its pack. It ignores reads by the ring
// itself, which do not predict further reads.
func (w *Warmer) NoteRead(p catalog.Principal, study string) {
	if p.Kind == catalog.PrincipalSystem || p.Kind == catalog.PrincipalNode {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.reads[study]; known || len(w.reads) < warmStudiesMax {
		w.reads[study] = w.cfg.Now()
	}
}

// Run copies the queued studies until ctx ends.
func (w *Warmer) Run(ctx context.Context) {
	ctx = flow.InBackground(ctx)
	var sifting sync.WaitGroup
	defer sifting.Wait()
	sifting.Go(func() { w.keepSifting(ctx) }) // ends with ctx
	tick := time.NewTicker(warmRest)
	defer tick.Stop()
	var warned time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-tick.C:
		}
		for study := w.next(); study != "" && ctx.Err() == nil; study = w.next() {
			err := w.bring(ctx, study)
			w.ended(study, err)
			if now := w.cfg.Now(); err != nil && ctx.Err() == nil && now.Sub(warned).Abs() >= warmWarnEvery {
				w.cfg.Log.Warn("study only partly cached; further ones are not logged for a minute", "err", err)
				warned = now
			}
		}
	}
}

// next returns a study to bring, "" when there is none.
func (w *Warmer) next() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) > 0 {
		return w.asked[0]
	}
	now := w.cfg.Now()
	for study, at := range w.reads {
		if now.Sub(at) >= warmRest {
			return study
		}
	}
	return ""
}

func (w *Warmer) ended(study string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) > 0 && w.asked[0] == study {
		w.asked = w.asked[1:]
		w.why = ""
		if err != nil {
			w.why = err.Error()
		}
	}
	delete(w.reads, study)
}

// bring fills the cache with the packs of a study that are not here.
func (w *Warmer) bring(ctx context.Context, study string) error {
	cold, size, err := w.cold(ctx, study)
	if status.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if w.isRead(study) { // all of these count as one reader, so that a crawler cannot flush the cache
		ctx = flow.InBackground(w.cfg.Meter.Scheduler().ForReader(ctx, "warmer", w.cfg.Now))
		if size > w.cfg.Store.HotAllowed()/warmPart || w.cfg.Store.Cache().Floods(ctx) {
			return nil
		}
	}
	pace := func(n int64) error {
		return w.pace.Wait(ctx, n, func() flow.Rates { return flow.Yielding(warmRate) })
	}
	for id, instances := range cold {
		p, err := w.cfg.Catalog.Pack(ctx, id)
		if status.IsNotFound(err) { // its turn comes when it is asked for again
			continue
		}
		if err != nil {
			return err
		}
		ref, err := w.cfg.Source.PackRef(p)
		if err != nil {
			return err
		}
		if err := w.cfg.Store.Cache().Fill(ctx, ref, pace); err != nil {
			return status.FromStore(err)
		}
		w.filled.Store(id, study)
		w.mu.Lock()
		w.brought += int64(instances)
		w.mu.Unlock()
	}
	return w.cfg.Store.Evict()
}

func (w *Warmer) isRead(study string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.asked) == 0 || w.asked[0] != study
}

// keepSifting sifts soon after a deletion, and more slowly after other changes of the catalog.
func (w *Warmer) keepSifting(ctx context.Context) {
	var applied, deletions uint64
	for pause, rests := siftEvery, siftRest; load.Pause(ctx, pause) == nil; rests++ {
		if w.cfg.Store.Cache().Bytes() == 0 || applied == w.cfg.Catalog.Applied() {
			continue
		}
		at, began := w.cfg.Catalog.Applied(), w.cfg.Now()
		now, err := w.cfg.Catalog.Deletions(ctx)
		if err == nil && now == deletions && rests < siftRest {
			continue
		}
		if err == nil {
			err = w.sift(ctx)
		}
		if err == nil {
			applied, deletions, rests = at, now, 0
		} else if ctx.Err() == nil {
			w.cfg.Log.Warn("read cache not compared with the catalog; retrying", "err", err)
		}
		pause = min(load.IdlePause(w.cfg.Now().Sub(began), siftEvery), evictEvery)
	}
}

// sift removes the cached packs that the catalog does not list. A study that was resealed is brought again.
func (w *Warmer) sift(ctx context.Context) error {
	cached := map[place.PackID]bool{}
	err := w.cfg.Store.Cache().Sift(func(id place.PackID, encode place.EncodeID) (bool, error) {
		p, err := w.cfg.Catalog.Pack(ctx, id)
		if status.IsNotFound(err) {
			if study, ok := w.filled.Load(id); ok {
				_, _ = w.Warm(ctx, study.(string)) // it may be deleted, or no longer fit
			}
			return false, nil
		}
		if err == nil && w.cfg.Store.Cache().Has(retrieve.ShardsOf(p), 0, p.ManifestOffset) {
			cached[id] = true
			w.filled.Store(id, p.Study)
		}
		return err == nil && p.Encode == encode, err
	})
	for id := range w.filled.Range {
		if err == nil && !cached[id.(place.PackID)] {
			w.filled.Delete(id)
		}
	}
	return err
}
